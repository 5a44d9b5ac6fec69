package payload

import (
	"bytes"
	"context"
	"io"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// chunkSpan identifies one chunk of a payload, and the byte range that the chunk covers.
type chunkSpan struct {
	row           int64 // the chunk's row id
	start         int64 // the chunk's offset in the payload
	size          int64
	next          []catalog.ChunkRef // the following chunks, up to the end of the manifest segment
	cachedRow     *catalog.Chunk     // an earlier, possibly outdated, copy of the chunk's row; or nil
	checksumsOnly bool               // readChunk checks only block checksums; see Reader.SetChecksumsOnly
}

// RecordLocation returns the location of a chunk's record.
func RecordLocation(c *catalog.Chunk) heap.Location {
	return heap.Location{Offset: c.Offset, Size: c.Size, Stored: c.StoredSize}
}

func (at chunkSpan) end() int64 { return at.start + at.size }

func (at chunkSpan) wrongSizeError(size int64) error {
	return newError(ErrDamaged, "chunk row %d has %d bytes, its manifest says %d", at.row, size, at.size)
}

// checkSize rejects a chunk that exceeds the maximum size.
func (at chunkSpan) checkSize() error {
	if at.size > chunk.Max {
		return newError(ErrDamaged, "chunk row %d has %d bytes, more than a chunk can have", at.row, at.size)
	}
	return nil
}

// chunkRow returns a chunk's row. It returns ErrDamaged if the row's size differs from the size in the manifest.
func (s *Store) chunkRow(ctx context.Context, at chunkSpan) (c catalog.Chunk, err error) {
	err = s.catalog.ReadFewRows(ctx, catalog.LatestRevision, func(v *catalog.View) (err error) {
		c, err = findChunk(v, at.row)
		return err
	})
	if err == nil && c.Size != at.size {
		err = at.wrongSizeError(c.Size)
	}
	return c, err
}

// ReadChunk fills data with the verified bytes of the chunk with a row id. data must have the chunk's size.
func (s *Store) ReadChunk(ctx context.Context, row int64, data []byte) error {
	_, err := s.readChunk(ctx, chunkSpan{row: row, size: int64(len(data))}, data)
	return err
}

// CheckSize rejects the row of a chunk that exceeds the maximum size.
func CheckSize(c *catalog.Chunk) error { return chunkSpan{row: c.ID, size: c.Size}.checkSize() }

// ReadStored fills data with the verified bytes of a chunk from the database file. c is the chunk's row, and may be
// outdated. If the row has been deleted, the record is read at its old location. gone means that the record is not
// there either, which is not damage.
func (s *Store) ReadStored(ctx context.Context, c *catalog.Chunk, data []byte) (gone bool, err error) {
	// Never fall back on the upstream: a check would then report a damaged file as intact.
	return s.withStoredChunk(ctx, c, func(h *heap.Heap, c *catalog.Chunk) error { return h.Read(RecordLocation(c), c.Digest, data) })
}

// Verify reads a chunk into data and checks its digest, like ReadStored. A chunk that a forget has deleted
// meanwhile is not an error. Most chunks are still at the location in c, so Verify looks the row up again only if
// that read fails.
func (s *Store) Verify(ctx context.Context, c *catalog.Chunk, data []byte) error {
	if c.IsLocal() && ctx.Err() == nil && s.heap.Read(RecordLocation(c), c.Digest, data) == nil {
		return nil
	}
	gone, err := s.ReadStored(ctx, c, data)
	if gone {
		return nil
	}
	return err
}

// WriteSmallChunk is a fast path that writes the verified bytes of a chunk of at most one block. It uses no lookup,
// goroutine or cache. c is the chunk's row, and may be outdated. If the chunk is larger, or not at the location in
// c, WriteSmallChunk writes nothing and reports false. The caller then uses a Reader, which finds the chunk or reports
// the error.
func (s *Store) WriteSmallChunk(c *catalog.Chunk, to io.Writer) (bool, error) {
	if !c.IsLocal() || c.Size > blockSize {
		return false, nil
	}
	scratch := s.blockBuffers.Get().(*[blockSize]byte)
	defer s.blockBuffers.Put(scratch)
	data := scratch[:c.Size]
	if intact := s.heap.Read(RecordLocation(c), c.Digest, data) == nil; !intact {
		return false, nil
	}
	s.reportUse(c.ID)
	_, err := to.Write(data)
	return true, err
}

// CopyStored verifies a chunk and appends it, in its stored form, to another heap. c and gone are as in ReadStored,
// but CopyStored also falls back on the upstream. buffer must have the chunk's size. planned is the chunk's
// prefetched read from the upstream, or nil.
func (s *Store) CopyStored(ctx context.Context, c *catalog.Chunk, planned *PlannedRead, buffer []byte, to *heap.Heap) (copied heap.Location, gone bool, err error) {
	if planned != nil {
		data := bytes.NewBuffer(buffer[:0])
		n, _ := planned.WriteTo(data) // on an error, the fallbacks below read the chunk again
		if n == c.Size {
			copied, err = to.Append(c.Digest, data.Bytes())
			return copied, false, err
		}
	}
	if c.IsLocal() { // most chunks are still at the location in c
		copied, err = s.heap.Copy(RecordLocation(c), c.Digest, buffer[:c.StoredSize], to)
		if err == nil {
			return copied, false, nil
		}
	}
	gone, err = s.withStoredChunk(ctx, c, func(h *heap.Heap, c *catalog.Chunk) (err error) {
		copied, err = h.Copy(RecordLocation(c), c.Digest, buffer[:c.StoredSize], to)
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

// withStoredChunk calls read with the current row of chunk c, or with c itself if the row has been deleted. gone means
// that the deleted chunk's record is no longer intact.
func (s *Store) withStoredChunk(ctx context.Context, c *catalog.Chunk, read recordReader) (gone bool, err error) {
	if _, err = s.withChunk(ctx, chunkSpan{row: c.ID, size: c.Size}, read); !IsDamage(err) {
		return false, err
	}
	found := true
	lookupErr := s.catalog.ReadSingleQuery(ctx, catalog.LatestRevision, func(v *catalog.View) (err error) {
		_, found, err = v.FindChunk(c.ID)
		return err
	})
	if lookupErr != nil || found {
		return false, err
	}
	err = read(s.heap, c)
	return IsDamage(err), err
}

// readChunk fills data, which must have the chunk's size, with the chunk's verified bytes, and returns the chunk's
// row. If the bytes came from the upstream, the returned row's Local method reports false.
func (s *Store) readChunk(ctx context.Context, at chunkSpan, data []byte) (catalog.Chunk, error) {
	c, err := s.withChunk(ctx, at, func(h *heap.Heap, c *catalog.Chunk) error {
		if at.checksumsOnly {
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

// readRecord calls read on the store's heap. If the record is damaged, readRecord falls back on the copy that a
// fast commit may have stored in the tables.
func (s *Store) readRecord(ctx context.Context, c *catalog.Chunk, read recordReader) error {
	damage := read(s.heap, c)
	if !IsDamage(damage) {
		return damage
	}
	var copies []catalog.RecordCopy
	err := s.catalog.Read(ctx, catalog.LatestRevision, func(v *catalog.View) (err error) {
		copies, err = v.RecordCopies(c.ID, c.ID)
		return err
	})
	switch {
	case err != nil:
		return err
	case copies == nil:
		return read(s.heap, c) // a writer may just have restored the record from its copy
	}
	return read(s.heap.InCopy(copies[0].Offset, copies[0].Record), c)
}

// withChunk calls read with a chunk's row, and returns the row, or the zero value if there is none. A damaged chunk
// is looked up a second time, since an upload may have healed the chunk, or the chunk may have been evicted from
// the database file.
func (s *Store) withChunk(ctx context.Context, at chunkSpan, read recordReader) (c catalog.Chunk, err error) {
	if err := ctx.Err(); err != nil {
		return c, err
	}
	if at.cachedRow != nil && at.cachedRow.IsLocal() && read(s.heap, at.cachedRow) == nil {
		s.reportUse(at.row)
		return *at.cachedRow, nil
	}
	for try := range 2 {
		last := c.Offset
		if c, err = s.chunkRow(ctx, at); err != nil {
			return catalog.Chunk{}, err
		}
		if !c.IsLocal() {
			return c, notLocalError(&c)
		}
		if try > 0 && c.Offset == last {
			break
		}
		err = s.readRecord(ctx, &c, read)
		if err == nil {
			s.reportUse(c.ID)
		}
		if err == nil || !IsDamage(err) {
			return c, err
		}
	}
	return c, newError(ErrDamaged, "chunk %v at offset %d of the file does not match its digest; heal it from a copy (stardust heal --from BACKUP|DIR), or upload the same bytes again",
		c.Digest, c.Offset)
}
