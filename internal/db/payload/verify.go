package payload

import (
	"bytes"
	"context"
	"io"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// span is the place of one chunk within a payload.
type span struct {
	row        int64 // of the chunk
	start      int64 // in the payload
	size       int64
	next       []catalog.ChunkRef // some of those that follow it in the payload
	hint       *catalog.Chunk     // its row as it was some time ago, or nil
	byChecksum bool               // readChunk need not hash it; see reader.go
}

// RecordLocation returns the location of a chunk's record.
func RecordLocation(c *catalog.Chunk) heap.Location {
	return heap.Location{Offset: c.Offset, Size: c.Size, Stored: c.Stored}
}

func (at span) end() int64 { return at.start + at.size }

func (at span) wrongSize(size int64) error {
	return fail(ErrDamaged, "chunk row %d has %d bytes, its manifest says %d", at.row, size, at.size)
}

// check rejects a chunk that exceeds the maximum size.
func (at span) check() error {
	if at.size > chunk.Max {
		return fail(ErrDamaged, "chunk row %d has %d bytes, more than a chunk can have", at.row, at.size)
	}
	return nil
}

// chunkRow returns a chunk's row, whose size must be what the manifest says.
func (s *Store) chunkRow(ctx context.Context, at span) (c catalog.Chunk, err error) {
	err = s.catalog.ReadFew(ctx, catalog.Live, func(v *catalog.View) (err error) {
		c, err = findChunk(v, at.row)
		return err
	})
	if err == nil && c.Size != at.size {
		err = at.wrongSize(c.Size)
	}
	return c, err
}

// ReadChunk fills data, of the chunk's size, with the verified bytes of the chunk
// of a row.
func (s *Store) ReadChunk(ctx context.Context, row int64, data []byte) error {
	_, err := s.readChunk(ctx, span{row: row, size: int64(len(data))}, data)
	return err
}

// CheckSize rejects the row of a chunk that exceeds the maximum size.
func CheckSize(c *catalog.Chunk) error { return span{row: c.ID, size: c.Size}.check() }

// ReadStored fills data with the verified bytes of a chunk, given its row as it was
// some time ago. If the row no longer exists, the record is read where it was. gone
// says that it is not there, either, which is not damage.
func (s *Store) ReadStored(ctx context.Context, c *catalog.Chunk, data []byte) (gone bool, err error) {
	// Never from the upstream: a check would call a damaged file whole.
	return s.withStored(ctx, c, func(h *heap.Heap, c *catalog.Chunk) error { return h.Read(RecordLocation(c), c.Digest, data) })
}

// Verify is ReadStored for a check, to which a chunk that was forgotten meanwhile is not
// damaged. Most chunks are where their row said, so it looks the row up only if they are not.
func (s *Store) Verify(ctx context.Context, c *catalog.Chunk, data []byte) error {
	if c.Local() && ctx.Err() == nil && s.heap.Read(RecordLocation(c), c.Digest, data) == nil {
		return nil
	}
	gone, err := s.ReadStored(ctx, c, data)
	if gone {
		return nil
	}
	return err
}

// WriteSmall writes the verified bytes of a chunk of one block, given its row as it was some time ago,
// without a look-up, a goroutine or the cache. If the chunk is larger or not where the row says, it
// writes nothing and reports false; a Reader then finds it, or tells what is wrong.
func (s *Store) WriteSmall(c *catalog.Chunk, to io.Writer) (bool, error) {
	if !c.Local() || c.Size > blockSize {
		return false, nil
	}
	scratch := s.scratch.Get().(*[blockSize]byte)
	defer s.scratch.Put(scratch)
	data := scratch[:c.Size]
	if intact := s.heap.Read(RecordLocation(c), c.Digest, data) == nil; !intact {
		return false, nil
	}
	s.used(c.ID)
	_, err := to.Write(data)
	return true, err
}

// CopyStored is ReadStored, and appends the chunk, as it is stored, to another heap.
// The buffer must be of its size. planned is its read from the upstream, or nil.
func (s *Store) CopyStored(ctx context.Context, c *catalog.Chunk, planned *PlannedRead, buffer []byte, to *heap.Heap) (copied heap.Location, gone bool, err error) {
	if planned != nil {
		data := bytes.NewBuffer(buffer[:0])
		n, _ := planned.WriteTo(data) // the ordinary read comes across the error
		if n == c.Size {
			copied, err = to.Append(c.Digest, data.Bytes())
			return copied, false, err
		}
	}
	if c.Local() { // most chunks are where their row said
		copied, err = s.heap.Copy(RecordLocation(c), c.Digest, buffer[:c.Stored], to)
		if err == nil {
			return copied, false, nil
		}
	}
	gone, err = s.withStored(ctx, c, func(h *heap.Heap, c *catalog.Chunk) (err error) {
		copied, err = h.Copy(RecordLocation(c), c.Digest, buffer[:c.Stored], to)
		return err
	})
	if err == nil || gone {
		return copied, gone, err
	}
	if err = s.readUpstream(ctx, c, buffer[:c.Size], err); err == nil {
		copied, err = to.Append(c.Digest, buffer[:c.Size])
	}
	return copied, false, err
}

func (s *Store) withStored(ctx context.Context, c *catalog.Chunk, read recordReader) (gone bool, err error) {
	if _, err = s.withChunk(ctx, span{row: c.ID, size: c.Size}, read); !IsDamage(err) {
		return false, err
	}
	found := true
	look := s.catalog.ReadOne(ctx, catalog.Live, func(v *catalog.View) (err error) {
		_, found, err = v.FindChunk(c.ID)
		return err
	})
	if look != nil || found {
		return false, err
	}
	err = read(s.heap, c)
	return IsDamage(err), err
}

// readChunk fills data, of the chunk's size, with its verified bytes, and returns its
// row. The row is not local when the bytes came from elsewhere.
func (s *Store) readChunk(ctx context.Context, at span, data []byte) (catalog.Chunk, error) {
	c, err := s.withChunk(ctx, at, func(h *heap.Heap, c *catalog.Chunk) error {
		if at.byChecksum {
			return h.ReadAt(RecordLocation(c), c.Digest, data, 0)
		}
		return h.Read(RecordLocation(c), c.Digest, data)
	})
	if err == nil || c.ID == 0 {
		return c, err
	}
	err = s.readUpstream(ctx, &c, data, err)
	c.Offset = 0
	return c, err
}

// recordReader reads a chunk's record from a heap.
type recordReader func(*heap.Heap, *catalog.Chunk) error

// readRecord calls read. If the record is damaged, it falls back on the copy that its commit may have carried.
func (s *Store) readRecord(ctx context.Context, c *catalog.Chunk, read recordReader) error {
	damage := read(s.heap, c)
	if !IsDamage(damage) {
		return damage
	}
	var copies []catalog.Copy
	err := s.catalog.Read(ctx, catalog.Live, func(v *catalog.View) (err error) {
		copies, err = v.Copies(c.ID, c.ID)
		return err
	})
	switch {
	case err != nil:
		return err
	case copies == nil:
		return read(s.heap, c) // a writer may just have put the copy in place
	}
	return read(s.heap.InCopy(copies[0].Offset, copies[0].Record), c)
}

// withChunk calls read with a chunk's row, and returns the row, or the zero value when
// there is none. A damaged chunk is looked up a second time, since an upload may have
// healed it, or it may have left the file.
func (s *Store) withChunk(ctx context.Context, at span, read recordReader) (c catalog.Chunk, err error) {
	if err := ctx.Err(); err != nil {
		return c, err
	}
	if at.hint != nil && at.hint.Local() && read(s.heap, at.hint) == nil {
		s.used(at.row)
		return *at.hint, nil
	}
	for try := range 2 {
		last := c.Offset
		if c, err = s.chunkRow(ctx, at); err != nil {
			return catalog.Chunk{}, err
		}
		if !c.Local() {
			return c, notLocal(&c)
		}
		if try > 0 && c.Offset == last {
			break
		}
		err = s.readRecord(ctx, &c, read)
		if err == nil {
			s.used(c.ID)
		}
		if err == nil || !IsDamage(err) {
			return c, err
		}
	}
	return c, fail(ErrDamaged, "chunk %v at offset %d of the file does not match its digest; heal it from a copy (stardust heal --from BACKUP|DIR), or upload the same bytes again",
		c.Digest, c.Offset)
}
