package mirror

import (
	"context"
	"errors"
	"iter"

	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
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
