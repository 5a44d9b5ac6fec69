package mirror

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"

	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/retry"
)

// needsOffset is the extension of a list that would rather fail than begin at the start of its prefix.
type needsOffset struct{}

// list lists the remote, and resumes where it left off after a transient error. A remote that
// refuses offsets, as S3's directory buckets do, may list in any order. It is listed from its
// start each time, so an object may be yielded again.
func (m *Mirror) list(ctx context.Context, retry *source.Retrier, options objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		rest, retries, whole := options, 0, m.refusesOffsets.Load()
		see := func(object objectstore.ObjectMeta) bool {
			if !whole {
				rest.Offset, retries = string(object.Path), 0
			}
			return whole && string(object.Path) <= options.Offset || yield(object, nil)
		}
		for {
			if whole {
				rest.Offset = ""
			}
			err := m.listOnce(ctx, rest, see)
			if err == nil {
				m.refusesOffsets.CompareAndSwap(false, whole)
				return
			}
			_, needed := objectstore.ExtensionOf[needsOffset](options.Extensions)
			refused := errors.Is(err, objectstore.ErrUnsupported) || errors.Is(err, objectstore.ErrInvalidOption)
			if rest.Offset != "" && refused && !needed {
				whole = true
				continue
			}
			if err := retry.Wait(ctx, &retries, err); err != nil {
				yield(objectstore.ObjectMeta{}, err)
				return
			}
		}
	}
}

// listOnce makes one list call, and shows its objects to see until that returns false.
func (m *Mirror) listOnce(ctx context.Context, options objectstore.ListOptions, see func(objectstore.ObjectMeta) bool) error {
	call := source.Watch(ctx, m.options.StallTimeout)
	defer call.Stop()
	for object, err := range m.remote.List(call, &options) {
		if err != nil {
			return source.ExplainStall(call, err)
		}
		call.Pause()
		m.forms.learn(object.ETag)
		if !see(object) {
			break
		}
		call.Reset()
	}
	return nil
}

// head asks the remote for an object's metadata, and retries transient errors.
func (m *Mirror) head(ctx context.Context, retry *source.Retrier, path objectstore.Path) (objectstore.ObjectMeta, error) {
	for retries := 0; ; {
		result, err := m.headOnce(ctx, path, objectstore.Extensions{})
		if err == nil {
			return result.Meta, nil
		}
		if err := retry.Wait(ctx, &retries, err); err != nil {
			return objectstore.ObjectMeta{}, err
		}
	}
}

// headOnce is one attempt to get an object's metadata and attributes.
func (m *Mirror) headOnce(ctx context.Context, path objectstore.Path, extensions objectstore.Extensions) (*objectstore.GetResult, error) {
	return source.Head(ctx, m.remote, path, extensions, m.options.StallTimeout)
}

// A proxy may answer in the remote's place, with a maintenance page and the status 200. No checksum
// shows that, and a second GET or a HEAD gets the same page. But a page cannot pass for a listing. So a
// listing must confirm an answer that is unlike the remote's, or unlike what was listed of its object.

// etagForms are the forms that the remote's ETags are known to have. A form is the length of an ETag
// up to its first dash, so having none is a form too. The zero value knows none. It may be used
// concurrently.
type etagForms struct{ bits atomic.Uint64 }

func formOf(etag string) uint64 {
	first, _, _ := strings.Cut(etag, "-")
	return 1 << min(len(first), 63)
}

func (f *etagForms) learn(etag string) { f.bits.Or(formOf(etag)) }

func (f *etagForms) isEmpty() bool { return f.bits.Load() == 0 }

func (f *etagForms) allow(etag string) bool { return f.isEmpty() || f.bits.Load()&formOf(etag) != 0 }

// learnFirstForm takes the form of a copy's ETag for the remote's, if no listing has shown one.
func (m *Mirror) learnFirstForm(path objectstore.Path) {
	if !m.forms.isEmpty() {
		return
	}
	e := m.local.Index.Get(path)
	if e != nil {
		m.forms.learn(e.ETag())
	}
}

// vouch returns a transient error if the answer to a GET may not be the remote's.
func (m *Mirror) vouch(ctx context.Context, answer objectstore.ObjectMeta) error {
	if m.forms.allow(answer.ETag) && !m.keeper.expectsOther(answer) {
		return nil
	}
	confirmed := false
	options := objectstore.ListOptions{Prefix: string(answer.Path), Extensions: objectstore.WithExtension(objectstore.Extensions{}, retry.Once{})}
	err := m.listOnce(ctx, options, func(listed objectstore.ObjectMeta) bool {
		// One of the two is enough: some stores spell an ETag differently in listings, or count other bytes.
		same := listed.Size == answer.Size || listed.ETag != "" && listed.ETag == answer.ETag
		confirmed = listed.Path == answer.Path && same
		return listed.Path != answer.Path
	})
	switch {
	case confirmed:
		return nil
	case isRefusal(err) && !objectstore.IsTransient(err), errors.Is(err, objectstore.ErrNotFound):
		m.forms.learn(answer.ETag) // a remote that does not list has only its answers
		return nil
	case err == nil:
		err = errors.New("the listing has no such object")
	}
	const message = "an answer of %d bytes with the ETag %q may be a proxy's page, since no listing confirms it: %s"
	return objectstore.Transient(fmt.Errorf(message, answer.Size, answer.ETag, err.Error()), objectstore.RetryAfter(err))
}
