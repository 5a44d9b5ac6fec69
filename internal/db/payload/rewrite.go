package payload

import (
	"context"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// An append, and a write after a seek, upload the whole file again. Neither should store it twice.
// So an append cuts the file's end into chunks that the next append can share. After a seek, the new upload
// takes over the records of the uncommitted one that it replaces.

type (
	appendKey  struct{}
	rewriteKey struct{}
)

// Appending returns a context for the upload of a file's content and more. It is cut by [chunk.CutAppended].
func Appending(ctx context.Context) context.Context { return context.WithValue(ctx, appendKey{}, true) }

// IsAppend reports whether a context comes from Appending.
func IsAppend(ctx context.Context) bool { return ctx.Value(appendKey{}) != nil }

func cutOf(ctx context.Context) func(window []byte, final bool) int {
	if IsAppend(ctx) {
		return chunk.CutAppended
	}
	return chunk.Cut
}

// Rewriting returns a context for a batch that is never committed, and only keeps content that is being edited.
// It calls [Draft.OfferRecords].
func Rewriting(ctx context.Context) context.Context {
	return context.WithValue(ctx, rewriteKey{}, true)
}

// IsRewrite reports whether a context comes from Rewriting.
func IsRewrite(ctx context.Context) bool { return ctx.Value(rewriteKey{}) != nil }

// sharedRecord is a record with a reference count. Its owners are the draft that offers it, and at most one
// draft that takes it. A taker that is published keeps its reference, so the record is then not freed.
type sharedRecord struct {
	digest   digest.Digest
	location heap.Location
	owners   atomic.Int32
}

// OfferRecords lets other drafts take the records of a complete draft, which must then never be published.
// It can still be read.
func (d *Draft) OfferRecords(ctx context.Context) {
	if d.content != nil {
		return
	}
	if d.store.holder != nil {
		d.store.holder.OfferRecords(ctx, d.number)
		return
	}
	for _, c := range d.chunks {
		if c.fresh() && d.shared[c.location.Offset] == nil {
			r := &sharedRecord{digest: c.digest, location: c.location}
			r.owners.Store(1)
			d.share(r)
			d.rely(&catalog.Chunk{Offset: c.location.Offset}) // the taker's payload may be forgotten while this draft is read
			d.store.offered.Store(c.digest, r)
		}
	}
}

func (d *Draft) share(r *sharedRecord) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.shared == nil {
		d.shared = make(map[int64]*sharedRecord)
	}
	d.shared[r.location.Offset] = r
}

// newRecord takes a record of a chunk that is offered, or else appends one.
func (d *Draft) newRecord(name digest.Digest, data []byte) (heap.Location, error) {
	found, _ := d.store.offered.LoadAndDelete(name)
	r, offered := found.(*sharedRecord)
	if !offered || !r.owners.CompareAndSwap(1, 2) {
		return d.store.heap.Append(name, data)
	}
	d.share(r)
	return r.location, nil
}

// free gives up one of the draft's records.
func (d *Draft) free(record heap.Location) {
	r := d.shared[record.Offset]
	if r != nil {
		d.store.offered.CompareAndDelete(r.digest, r)
	}
	if r == nil || r.owners.Add(-1) == 0 {
		d.store.heap.Free(record)
	}
}
