package payload

import (
	"context"
	"io"
	"sort"
	"sync"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// NewReader returns a reader of a complete draft. It fails once the draft has ended. It keeps the
// chunk that it read last, which does not count toward the memory budget.
func (d *Draft) NewReader() *Reader {
	content := &draftContent{draft: d, loaded: -1}
	var end int64
	for _, i := range d.order {
		end += d.chunks[i].size
		content.chunks, content.ends = append(content.chunks, d.chunks[i].digest), append(content.ends, end)
	}
	return &Reader{store: d.store, payload: catalog.Payload{Digest: d.Digest(), Size: d.Size()}, waits: true, draft: content}
}

// draftContent is the bytes of a draft. It may be used concurrently.
type draftContent struct {
	draft  *Draft
	chunks []digest.Digest
	ends   []int64 // of each

	mu     sync.Mutex
	loaded int // the chunk that data has
	data   []byte
}

func (c *draftContent) readAt(ctx context.Context, p []byte, offset int64) (n int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for n < len(p) {
		at := offset + int64(n)
		i := sort.Search(len(c.ends), func(i int) bool { return c.ends[i] > at })
		if i == len(c.ends) {
			return n, io.EOF
		}
		if i != c.loaded {
			c.loaded = -1
			c.data, err = c.draft.Chunk(ctx, c.chunks[i])
			if err != nil {
				return n, err
			}
			c.loaded = i
		}
		n += copy(p[n:], c.data[int64(len(c.data))-(c.ends[i]-at):])
	}
	return n, nil
}

// Chunk returns the verified bytes of one of the draft's chunks. It may be called at any time.
func (d *Draft) Chunk(ctx context.Context, name digest.Digest) ([]byte, error) {
	s := d.store
	c, found := d.find(name)
	switch {
	case !found:
		return nil, fail(ErrClosed, "the content was not committed when it was opened, and its batch has ended; open the file again")
	case d.content != nil:
		return d.content, nil
	case s.holder != nil:
		return s.holder.Read(ctx, d.number, name)
	}
	data := make([]byte, c.size)
	if c.fresh() {
		return data, s.heap.Read(c.location, name, data)
	}
	if !c.spilled {
		return data, s.heap.Read(Place(&c.stored.row), name, data) // which the draft relies on
	}
	var row catalog.Chunk
	err := d.commitSpilled(ctx)
	if err == nil {
		err = s.catalog.ReadOne(ctx, catalog.Live, func(v *catalog.View) (err error) {
			row, _, err = v.ChunkByDigest(name)
			return err
		})
	}
	if err != nil {
		return nil, err
	}
	return data, s.ReadChunk(ctx, row.ID, data)
}

// find returns a chunk of a draft that has not ended.
func (d *Draft) find(name digest.Digest) (draftChunk, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ended.Load() {
		return draftChunk{}, false
	}
	if d.known == nil { // a complete draft drops it
		d.known = make(map[digest.Digest]uint32)
		for i := range d.chunks {
			d.known[d.chunks[i].digest] = uint32(i)
		}
	}
	i, found := d.known[name]
	if !found {
		return draftChunk{}, false
	}
	return d.chunks[i], true
}
