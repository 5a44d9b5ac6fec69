package bucketdb

import (
	"context"
	"errors"
	"io"
	"slices"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/packcache"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/objectstore"
)

// It takes many connections to fill a line, and their packs would not fit in memory. So the writer of a URL builds a large pack
// in the cache, where it belongs anyway, and uploads it from there.

// packBuilderMemory holds one chunk, as it is and as it is stored.
type packBuilderMemory struct{ plain, stored []byte }

// errNotStaged means that the cache has not taken a pack.
var errNotStaged = errors.New("the pack is not in the cache")

// sendStaged is like send, through the cache's disk.
func (u *uploader) sendStaged(ctx context.Context, to *uploadedPack, chunks []payload.NewChunk) error {
	file := u.live.options.content().NewWriter(to.Name)
	defer file.Close()
	pack, err := u.stage(ctx, file, to, chunks)
	if errors.Is(err, errNotStaged) {
		if err := u.unbudgetedPacks.Acquire(ctx, 1); err != nil {
			return err
		}
		defer u.unbudgetedPacks.Release(1)
		return u.send(ctx, to, chunks, false)
	}
	if err != nil {
		return err
	}
	size := pack.footerOffset + int64(len(pack.footer))
	return u.put(ctx, to, size, func(ctx context.Context) error {
		return u.live.bucket.PutPackBody(ctx, to.Name, objectstore.ReaderAt(pack, size))
	})
}

// stage compresses the chunks into file.
func (u *uploader) stage(ctx context.Context, file *packcache.Writer, to *uploadedPack, chunks []payload.NewChunk) (*stagedPack, error) {
	var memory *packBuilderMemory
	select {
	case memory = <-u.builders:
		defer func() { u.builders <- memory }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	builder, pack := bucketformat.NewPackBuilder(memory.stored), &stagedPack{chunks: file}
	for _, c := range chunks {
		memory.plain = slices.Grow(memory.plain[:0], int(c.Size))[:c.Size]
		if err := c.Read(memory.plain); err != nil {
			return nil, err
		}
		at := builder.Add(c.Digest, memory.plain, u.live.pushOptions.compressor)
		memory.stored = builder.Take()
		before := int64(len(memory.stored)) - at.StoredSize
		pack.header = append(pack.header, memory.stored[:before]...)
		if !file.Put(&bucketformat.Chunk{Pack: to.Name, Offset: at.Offset}, memory.stored[before:]) {
			return nil, errNotStaged
		}
		to.add(c.Digest, at)
		pack.footerOffset = at.Offset + at.StoredSize
	}
	pack.footer = slices.Clone(builder.Finish())
	return pack, nil
}

// stagedPack is a pack whose chunks are in the cache.
type stagedPack struct {
	header, footer []byte
	chunks         io.ReaderAt
	footerOffset   int64
}

// ReadAt implements io.ReaderAt.
func (s *stagedPack) ReadAt(p []byte, offset int64) (n int, err error) {
	if offset < int64(len(s.header)) {
		n = copy(p, s.header[offset:])
	}
	if at := offset + int64(n); n < len(p) && at < s.footerOffset {
		read, err := s.chunks.ReadAt(p[n:][:min(int64(len(p)-n), s.footerOffset-at)], at)
		if n += read; err != nil {
			return n, err
		}
	}
	if at := offset + int64(n) - s.footerOffset; n < len(p) && at < int64(len(s.footer)) {
		n += copy(p[n:], s.footer[at:])
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}
