package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// inventory is a hash of the snapshots, and of the packs up to a time. While it stays the same,
// none of them is lost, and the batches that name them need not be read again.
type inventory struct {
	time int64
	sum  uint64
}

// add adds an object. A pack's name has a time.
func (v *inventory) add(path objectstore.Path, size int64) {
	if name, ok := packName(path); ok {
		v.time = max(v.time, timeOf(name))
	}
	v.sum += placeOf(fmt.Appendf(nil, "%s %d", path, size))
}

// addBatch adds the packs of a batch that was just written.
func (v *inventory) addBatch(l *batchlog.Batch) {
	for _, p := range l.Packs {
		if !p.Name.InLog() {
			v.add(packPath(p.Name), p.Size)
		}
	}
}

// audit returns ErrDamaged if an object that a clone would need is missing or has another size.
// It reads listings, and the batches after the bookmark or else after the base.
func (b *bucket) audit(ctx context.Context, head *batchlog.Batch, mark replica.Bookmark) (now inventory, err error) {
	if head == nil {
		return now, nil
	}
	if err := b.log.CheckBetween(ctx, head.Base.Number, head.Number); errors.Is(err, objectstore.ErrNotFound) {
		return now, damage.Errorf("the log has a gap: %s", err.Error())
	} else if err != nil {
		return now, err
	}
	listed, err := b.listObjects(ctx, head)
	if err != nil {
		return now, err
	}
	var then inventory
	for path, size := range listed {
		if name, ok := packName(path); !ok || timeOf(name) <= mark.PackTime {
			then.add(path, size)
		}
		now.add(path, size)
	}
	since := head.Base.Number
	if mark.PackSum == then.sum && mark.PackTime == then.time && mark.PackSum != 0 && since < mark.Batch && mark.Batch <= head.Number {
		since = mark.Batch
	}
	needed, err := b.needed(ctx, head, since)
	if err != nil {
		return now, err
	}
	for _, path := range slices.Sorted(maps.Keys(needed)) {
		if size, there := listed[path]; !there || needed[path] > 0 && size != needed[path] {
			return inventory{}, b.findMissing(ctx, head, listed)
		}
	}
	return now, nil
}

// listObjects returns the sizes of the packs, and of the snapshots that a log may need.
func (b *bucket) listObjects(ctx context.Context, head *batchlog.Batch) (map[objectstore.Path]int64, error) {
	listed, prefixes := make(map[objectstore.Path]int64), []string{packPrefix}
	if head.Expiring {
		prefixes = append(prefixes, snapshotPrefix)
	}
	for _, prefix := range prefixes {
		for meta, err := range b.store.List(ctx, &objectstore.ListOptions{Prefix: prefix}) {
			if err != nil {
				return nil, err
			}
			listed[meta.Path] = meta.Size
		}
	}
	return listed, nil
}

// needed returns the objects that the batches after one name, with their sizes where known. After
// the base, they include the base's.
func (b *bucket) needed(ctx context.Context, head *batchlog.Batch, since int64) (map[objectstore.Path]int64, error) {
	needed, packs := make(map[objectstore.Path]int64), make(map[batch.Name]int64)
	if base := head.Base; base.Number > 0 && since == base.Number {
		var err error
		if packs, err = b.packsOf(ctx, base); err != nil {
			return nil, err
		}
	}
	s := &batch.State{Packs: packs}
	note := func(l *batchlog.Batch) {
		if l.Snapshot != (digest.Digest{}) {
			needed[statePath(l.Number, l.Snapshot)] = 0
		}
		_ = s.ApplyMoves(l.Batch) // it has no chunks that could be wrong
	}
	for l, err := range b.log.Range(ctx, since+1, head.Number-1) {
		if err != nil {
			return nil, err
		}
		note(l)
	}
	if since < head.Number {
		note(head)
	}
	for name, size := range packs {
		if !name.InLog() {
			needed[packPath(name)] = size
		}
	}
	return needed, nil
}

// packsOf reads the list of packs at the beginning of a base's snapshot.
func (b *bucket) packsOf(ctx context.Context, base batch.Base) (map[batch.Name]int64, error) {
	path := statePath(base.Number, base.Snapshot)
	result, err := b.store.Get(ctx, path, &objectstore.GetOptions{Range: objectstore.Bounded(0, batch.PackListSize(base.Packs))})
	if errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, objectstore.ErrInvalidRange) {
		return nil, b.missing(path)
	}
	if err != nil {
		return nil, err
	}
	defer result.Body.Close()
	beginning, err := io.ReadAll(result.Body)
	if err != nil {
		return nil, &objectstore.Error{Op: objectstore.OpGet, Store: b.store.String(), Path: string(path), Err: err}
	}
	packs, err := batch.DecodePackList(beginning, b.identity, base.Number)
	if err != nil {
		return nil, batchlog.DecodeError(b.store, path, err)
	}
	return packs, nil
}

// findMissing settles a doubt: a listing may be stale, and a pack may hold only what is forgotten.
func (b *bucket) findMissing(ctx context.Context, head *batchlog.Batch, listed map[objectstore.Path]int64) error {
	s, err := b.load(ctx, head)
	if err != nil {
		return err
	}
	for _, c := range s.SortedChunks() {
		path, want := packPath(c.Pack), s.Packs[c.Pack]
		if c.Forgotten || c.Pack.InLog() || listed[path] == want {
			continue
		}
		meta, err := objectstore.Head(ctx, b.store, path)
		switch {
		case errors.Is(err, objectstore.ErrNotFound):
			return b.missing(path)
		case err != nil:
			return err
		case meta.Size != want:
			return damage.Errorf("%q in %s has %d bytes, %d were written", path, b.store, meta.Size, want)
		}
		listed[path] = want
	}
	return nil
}
