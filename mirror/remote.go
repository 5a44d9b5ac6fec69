package mirror

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

// requireListOffset is a listing extension. It makes Mirror.list fail if the remote rejects the start offset, instead
// of listing from the beginning of the prefix.
type requireListOffset struct{}

// list lists the remote, and resumes after the last listed object following a transient error. A remote that
// rejects start offsets, as S3's directory buckets do, may list in any order. Such a remote is listed from the
// beginning on each retry, so an object may be yielded twice.
func (m *Mirror) list(ctx context.Context, retry *source.Retrier, options objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		rest, retries, whole := options, 0, m.remoteRejectsListOffsets.Load()
		visit := func(object objectstore.ObjectMeta) bool {
			if !whole {
				rest.Offset, retries = string(object.Path), 0
			}
			return whole && string(object.Path) <= options.Offset || yield(object, nil)
		}
		for {
			if whole {
				rest.Offset = ""
			}
			err := m.listOnce(ctx, rest, visit)
			if err == nil {
				m.remoteRejectsListOffsets.CompareAndSwap(false, whole)
				return
			}
			_, needed := objectstore.ExtensionOf[requireListOffset](options.Extensions)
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

// listOnce lists the remote without retries, and calls visit for each object until visit returns false.
func (m *Mirror) listOnce(ctx context.Context, options objectstore.ListOptions, visit func(objectstore.ObjectMeta) bool) error {
	call := source.WithStallTimeout(ctx, m.options.StallTimeout)
	defer call.Stop()
	for object, err := range m.remote.List(call, &options) {
		if err != nil {
			return source.WrapStallError(call, err)
		}
		call.Pause()
		m.etagFormats.add(object.ETag)
		if !visit(object) {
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

// headOnce requests an object's metadata and attributes from the remote, without retries.
func (m *Mirror) headOnce(ctx context.Context, path objectstore.Path, extensions objectstore.Extensions) (*objectstore.GetResult, error) {
	return source.Head(ctx, m.remote, path, extensions, m.options.StallTimeout)
}

// A proxy may answer a GET instead of the remote, with a maintenance page and the status 200. No checksum reveals
// that, and a second GET or a HEAD gets the same page. But such a page does not parse as a listing. So a listing
// must confirm a response whose ETag looks unlike the remote's ETags, or whose size differs from an earlier
// listing.

// etagFormatSet is the set of forms that the remote's ETags are known to have. The form of an ETag is its length up
// to the first dash, so a missing ETag has a form too. The zero value is empty. The set may be used concurrently.
type etagFormatSet struct{ bits atomic.Uint64 }

// etagFormatBit returns the bit that represents the form of etag in an etagFormatSet.
func etagFormatBit(etag string) uint64 {
	first, _, _ := strings.Cut(etag, "-")
	return 1 << min(len(first), 63)
}

func (f *etagFormatSet) add(etag string) { f.bits.Or(etagFormatBit(etag)) }

func (f *etagFormatSet) isEmpty() bool { return f.bits.Load() == 0 }

// isPlausible reports whether etag has a known form, or no form is known yet.
func (f *etagFormatSet) isPlausible(etag string) bool {
	return f.isEmpty() || f.bits.Load()&etagFormatBit(etag) != 0
}

// recordETagFormatOfCopy records the ETag form of the local copy of path as the remote's form, if no form is known
// yet.
func (m *Mirror) recordETagFormatOfCopy(path objectstore.Path) {
	if !m.etagFormats.isEmpty() {
		return
	}
	e := m.local.Index.Get(path)
	if e != nil {
		m.etagFormats.add(e.ETag())
	}
}

// verifyResponseByListing returns a transient error if the response to a GET may be a proxy's page. It checks a
// response with an unusual ETag or an unexpected size against a listing.
func (m *Mirror) verifyResponseByListing(ctx context.Context, response objectstore.ObjectMeta) error {
	if m.etagFormats.isPlausible(response.ETag) && !m.retention.wasListedWithOtherSize(response) {
		return nil
	}
	confirmed := false
	options := objectstore.ListOptions{Prefix: string(response.Path), Extensions: objectstore.WithExtension(objectstore.Extensions{}, retry.Once{})}
	err := m.listOnce(ctx, options, func(listed objectstore.ObjectMeta) bool {
		// A match of either size or ETag is enough, since some stores format the ETag or count the size differently
		// in listings.
		same := listed.Size == response.Size || listed.ETag != "" && listed.ETag == response.ETag
		confirmed = listed.Path == response.Path && same
		return listed.Path != response.Path
	})
	switch {
	case confirmed:
		return nil
	case isDefiniteRefusal(err) && !objectstore.IsTransient(err), errors.Is(err, objectstore.ErrNotFound):
		m.etagFormats.add(response.ETag) // the remote does not allow listing, so trust the response
		return nil
	case err == nil:
		err = errors.New("the listing has no such object")
	}
	const message = "an answer of %d bytes with the ETag %q may be a proxy's page, since no listing confirms it: %s"
	return objectstore.Transient(fmt.Errorf(message, response.Size, response.ETag, err.Error()), objectstore.RetryAfter(err))
}
