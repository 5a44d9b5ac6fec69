package replica

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"hash"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// verify compares the payloads of rows with the bytes of their chunks, which are
// in the draft or in the database.
func (t *Draft) verify(ctx context.Context, rows *Pages) error {
	earlier := &chunkFinder{db: t.db}
	return rows.Each(func(page *Rows) error {
		for i := range page.Payloads {
			if err := t.verifyPayload(ctx, &page.Payloads[i], rows, earlier); err != nil {
				return err
			}
		}
		return nil
	})
}

func (t *Draft) verifyPayload(ctx context.Context, p *Payload, rows *Pages, earlier *chunkFinder) error {
	sum := sha256.New()
	for _, e := range p.Entries {
		c, ok := rows.Chunk(e.Chunk)
		if !ok {
			var err error
			if c, err = earlier.find(ctx, e.Chunk); err != nil {
				return err
			}
		}
		if c.Size != e.Size {
			return fmt.Errorf("payload %v: chunk %v has %d bytes, its list says %d: %w", p.Digest, c.Digest, c.Size, e.Size, ErrMismatch)
		}
		if len(p.Entries) == 1 { // as most have: its digest is the chunk's
			if c.Digest != p.Digest {
				return fmt.Errorf("payload %v: its only chunk is %v: %w", p.Digest, c.Digest, ErrMismatch)
			}
			return nil
		}
		if t.partial {
			continue
		}
		if err := t.hash(ctx, sum, c); err != nil {
			return err
		}
	}
	if got := digest.Digest(sum.Sum(nil)); got != p.Digest && !t.partial {
		return fmt.Errorf("payload %v: its chunks hash to %v: %w", p.Digest, got, ErrMismatch)
	}
	return nil
}

// hash writes a chunk's verified bytes to a hash.
func (t *Draft) hash(ctx context.Context, sum hash.Hash, c Chunk) error {
	data, release, err := t.buffer(ctx, c.Size)
	if err != nil {
		return err
	}
	defer release()
	t.mu.Lock()
	location, added := t.records[c.Row]
	t.mu.Unlock()
	if added {
		err = t.db.readRecord(ctx, location, c.Digest, data)
	} else {
		err = t.db.ReadChunk(ctx, c.Row, data)
	}
	if err == nil {
		sum.Write(data)
	}
	return err
}

func (t *Draft) buffer(ctx context.Context, size int64) (data []byte, release func(), err error) {
	if t.ofUpstream {
		return make([]byte, size), func() {}, nil
	}
	buffer, err := t.db.Buffer(ctx, size)
	if err != nil {
		return nil, nil, err
	}
	return buffer.Data, buffer.Release, nil
}

func (d *DB) readRecord(ctx context.Context, location heap.Location, name digest.Digest, data []byte) error {
	_, end, err := d.parts.Begin(ctx)
	if err != nil {
		return err
	}
	return end(d.parts.Heap.Read(location, name, data))
}

// chunkFinder finds the rows of a database's chunks. Payloads mostly list them in ascending order, so
// it reads ahead, but never goes back.
type chunkFinder struct {
	db      *DB
	ahead   []Chunk
	lookups int
}

func (f *chunkFinder) find(ctx context.Context, row int64) (c Chunk, err error) {
	const before, after = 128, 512
	if f.lookups++; f.lookups > before && (len(f.ahead) == 0 || row > f.ahead[len(f.ahead)-1].Row) {
		if f.ahead, err = f.db.Chunks(ctx, max(0, row-before), row+after, before+after); err != nil {
			return c, err
		}
	}
	if i, found := slices.BinarySearchFunc(f.ahead, row, func(c Chunk, row int64) int { return cmp.Compare(c.Row, row) }); found {
		return f.ahead[i], nil
	}
	return f.db.chunk(ctx, row)
}

func (d *DB) chunk(ctx context.Context, row int64) (c Chunk, err error) {
	err = d.read(ctx, func(v *catalog.View) error {
		got, err := v.Chunk(row)
		c = Chunk{got.ID, got.Digest, got.Size}
		return err
	})
	return c, err
}
