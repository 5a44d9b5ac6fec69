package mirror

import (
	"context"
	"iter"

	"github.com/stardustdb/stardust/objectstore"
)

// list lists the remote, and resumes where it left off after a transient error.
func (m *Mirror) list(ctx context.Context, retry *retrier, options objectstore.ListOptions) iter.Seq2[objectstore.ObjectMeta, error] {
	return func(yield func(objectstore.ObjectMeta, error) bool) {
		options := options // the list may be ranged over again
		for retries := 0; ; {
			more, err := m.listOnce(ctx, &options, &retries, yield)
			if !more || err == nil {
				return
			}
			if err := retry.wait(ctx, &retries, err); err != nil {
				yield(objectstore.ObjectMeta{}, err)
				return
			}
		}
	}
}

// listOnce makes one list call, and notes in the options and retries how far it
// got. It returns false when the consumer stops.
func (m *Mirror) listOnce(ctx context.Context, options *objectstore.ListOptions, retries *int, yield func(objectstore.ObjectMeta, error) bool) (more bool, err error) {
	call := watch(ctx, m.options.StallTimeout)
	defer call.Stop()
	for object, err := range m.remote.List(call, options) {
		if err != nil {
			return true, explainStall(call, err)
		}
		call.Pause()
		*retries = 0
		options.Offset = string(object.Path)
		if !yield(object, nil) {
			return false, nil
		}
		call.Reset()
	}
	return true, nil
}

// head asks the remote for an object's metadata, and retries transient errors.
func (m *Mirror) head(ctx context.Context, retry *retrier, path objectstore.Path) (objectstore.ObjectMeta, error) {
	for retries := 0; ; {
		result, err := m.headOnce(ctx, path, objectstore.Extensions{})
		if err == nil {
			return result.Meta, nil
		}
		if err := retry.wait(ctx, &retries, err); err != nil {
			return objectstore.ObjectMeta{}, err
		}
	}
}

// headOnce is one attempt to get an object's metadata and attributes.
func (m *Mirror) headOnce(ctx context.Context, path objectstore.Path, extensions objectstore.Extensions) (*objectstore.GetResult, error) {
	call := watch(ctx, m.options.StallTimeout)
	defer call.Stop()
	result, err := m.remote.Get(call, path, &objectstore.GetOptions{Head: true, Extensions: extensions})
	return result, explainStall(call, err)
}
