package payload

import (
	"context"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// An append to a file, and a write after a seek, both upload the whole file again. Neither should store the content
// twice. So an append cuts the end of the file into chunks that the next append can reuse. After a seek, the new
// upload takes over the records of the uncommitted upload that it replaces.

type (
	appendKey  struct{}
	rewriteKey struct{}
)

// WithAppend returns a context for an upload that consists of a file's old content followed by appended bytes. Such
// an upload is cut by [chunk.CutAppended].
func WithAppend(ctx context.Context) context.Context {
	return context.WithValue(ctx, appendKey{}, true)
}

// IsAppend reports whether a context comes from WithAppend.
func IsAppend(ctx context.Context) bool { return ctx.Value(appendKey{}) != nil }

// cutFuncFor returns the function that finds the chunk boundaries for an upload with context ctx.
func cutFuncFor(ctx context.Context) func(window []byte, final bool) int {
	if IsAppend(ctx) {
		return chunk.CutAppended
	}
	return chunk.Cut
}

// WithRewrite returns a context for a batch that is never committed, and only stages content that is being edited.
// Such a batch calls [Draft.ShareRecords] on its drafts.
func WithRewrite(ctx context.Context) context.Context {
	return context.WithValue(ctx, rewriteKey{}, true)
}

// IsRewrite reports whether a context comes from WithRewrite.
func IsRewrite(ctx context.Context) bool { return ctx.Value(rewriteKey{}) != nil }

// sharedRecord is a heap record with a reference count. Its owners are the draft that offers the record, and at
// most one draft that takes it. If the taking draft is published, it never releases its reference, so the record is
// not freed.
type sharedRecord struct {
	digest   digest.Digest
	location heap.Location
	owners   atomic.Int32
}

// ShareRecords lets other drafts take over the records of this complete draft, instead of writing the same chunks
// again. This draft must then never be published, but can still be read.
func (d *Draft) ShareRecords(ctx context.Context) {
	if d.inlineData != nil {
		return
	}
	if d.store.holder != nil {
		d.store.holder.ShareRecords(ctx, d.number)
		return
	}
	for _, c := range d.chunks {
		if c.hasOwnRecord() && d.sharedRecords[c.location.Offset] == nil {
			r := &sharedRecord{digest: c.digest, location: c.location}
			r.owners.Store(1)
			d.addSharedRecord(r)
			// A forget may delete the taker's payload while this draft is still read.
			d.retainRecord(&catalog.Chunk{Offset: c.location.Offset})
			d.store.sharedRecords.Store(c.digest, r)
		}
	}
}

func (d *Draft) addSharedRecord(r *sharedRecord) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.sharedRecords == nil {
		d.sharedRecords = make(map[int64]*sharedRecord)
	}
	d.sharedRecords[r.location.Offset] = r
}

// newRecord returns a record for a chunk. It takes over a record that another draft has offered, or else appends
// one to the heap.
func (d *Draft) newRecord(name digest.Digest, data []byte) (heap.Location, error) {
	found, _ := d.store.sharedRecords.LoadAndDelete(name)
	r, offered := found.(*sharedRecord)
	if !offered || !r.owners.CompareAndSwap(1, 2) {
		return d.store.heap.Append(name, data)
	}
	d.addSharedRecord(r)
	return r.location, nil
}

// releaseRecord frees one of the draft's records, unless another draft shares the record.
func (d *Draft) releaseRecord(record heap.Location) {
	r := d.sharedRecords[record.Offset]
	if r != nil {
		d.store.sharedRecords.CompareAndDelete(r.digest, r)
	}
	if r == nil || r.owners.Add(-1) == 0 {
		d.store.heap.Free(record)
	}
}
