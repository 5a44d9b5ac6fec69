package mirror

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"

	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/mirror/internal/order"
	"github.com/stardustdb/stardust/objectstore"
)

// maxBulk is how many paths a bulk delete takes turns on at a time.
const maxBulk = 1000

// Delete implements objectstore.Store. It waits for the path's turn, so that
// it doesn't overtake an earlier write, and then deletes the remote object and
// the local copy in parallel. A failure of one does not affect the other; the
// remote's error is returned before a [Local]. With Options.MaxCopyDelay it takes no turn, and
// waits no longer than that for the disk.
func (m *Mirror) Delete(ctx context.Context, path objectstore.Path) error {
	leave, err := m.enter(objectstore.OpDelete, path)
	if err != nil {
		return err
	}
	defer leave()
	if m.local.Disk.Trails() {
		err := m.remote.Delete(ctx, path)
		m.afterDelete(ctx, path, err)
		return err
	}
	release, err := m.takeTurn(ctx, order.Delete, path)
	if err != nil {
		return m.fail(objectstore.OpDelete, path, err)
	}
	defer release()
	removed := make(chan error, 1)
	go func() { removed <- m.discard(path, reason{cause: outdated}).err }()
	err = m.remote.Delete(ctx, path)
	localErr := <-removed
	m.afterDelete(ctx, path, err)
	switch {
	case err != nil:
		return err
	case localErr != nil:
		return m.fail(objectstore.OpDelete, path, localErr)
	}
	return nil
}

// afterDelete follows the remote's delete. If that took no turn, it drops the copy.
func (m *Mirror) afterDelete(ctx context.Context, path objectstore.Path, err error) {
	m.noteUnsettled(path, err)
	if m.local.Disk.Trails() && m.mayHaveCopy(path) {
		m.dropped.remove(path)
		m.evictions.supersede(ctx, path, "")
	}
	if isGone(err) {
		m.keeper.deleted(path)
	}
}

// DeleteAll implements objectstore.BulkDeleter, in bulk where the remote does.
func (m *Mirror) DeleteAll(ctx context.Context, paths iter.Seq[objectstore.Path]) iter.Seq2[objectstore.Path, error] {
	return func(yield func(objectstore.Path, error) bool) {
		var batch []objectstore.Path
		seen := map[objectstore.Path]bool{}
		flush := func() bool {
			defer func() { batch = nil; clear(seen) }()
			return m.deleteBatch(ctx, batch, yield)
		}
		for path := range paths {
			if seen[path] || len(batch) == maxBulk {
				if !flush() {
					return
				}
			}
			batch = append(batch, path)
			seen[path] = true
		}
		if len(batch) > 0 {
			flush()
		}
	}
}

// deleteBatch deletes different paths. It returns false when the consumer
// stops.
func (m *Mirror) deleteBatch(ctx context.Context, paths []objectstore.Path, yield func(objectstore.Path, error) bool) bool {
	errs := m.deleteTogether(ctx, paths)
	for _, path := range paths {
		if !yield(path, errs[path]) {
			return false
		}
	}
	return true
}

// deleteTogether deletes different paths and returns their errors. It holds the
// turns of all, so it does not call the consumer meanwhile.
func (m *Mirror) deleteTogether(ctx context.Context, paths []objectstore.Path) map[objectstore.Path]error {
	errs := map[objectstore.Path]error{}
	failAll := func(err error) map[objectstore.Path]error {
		for _, path := range paths {
			errs[path] = m.fail(objectstore.OpDelete, path, err)
		}
		return errs
	}
	leave, err := m.enter(objectstore.OpDelete, "")
	if err != nil {
		return failAll(objectstore.ErrClosed)
	}
	defer leave()
	if !m.local.Disk.Trails() {
		release, err := m.takeTurn(ctx, order.Delete, paths...)
		if err != nil {
			return failAll(err)
		}
		defer release()
		for _, path := range paths {
			if err := m.discard(path, reason{cause: outdated}).err; err != nil {
				errs[path] = m.fail(objectstore.OpDelete, path, err)
			}
		}
	}
	ctx = clock.WithSharedWait(ctx)
	left := map[objectstore.Path]bool{}
	for _, path := range paths {
		left[path] = true
	}
	for path, err := range objectstore.DeleteAll(ctx, m.remote, slices.Values(paths)) {
		delete(left, path)
		m.afterDelete(ctx, path, err)
		errs[path] = cmp.Or(err, errs[path])
	}
	for path := range left {
		errs[path] = m.fail(objectstore.OpDelete, path, errors.New("the remote did not say whether it deleted it"))
		m.afterDelete(ctx, path, cmp.Or(ctx.Err(), errs[path]))
	}
	return errs
}
