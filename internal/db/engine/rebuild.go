package engine

import (
	"context"
	"errors"
	"runtime"
	"slices"

	"github.com/stardustdb/stardust/internal/db/salvage"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// How much of a new file becomes durable together.
const (
	rebuildPayloads     = 1024
	rebuildBytes        = 64 << 20
	rebuildTransactions = 256
)

// rebuild writes a plan to a new file.
type rebuild struct {
	found *salvage.Found
	plan  *salvage.Plan
	old   *salvage.Content
	// pushes are the places of the old file, if the new one continues it there.
	pushes []string

	copied map[digest.Digest]bool // chunks that are in the new file
	buffer []byte

	progress SalvageProgress
	report   func(SalvageProgress) // may be nil
}

func (b *rebuild) step() {
	if b.report != nil {
		b.report(b.progress)
	}
}

// fill makes the tables of a new file, and writes the plan to it.
func (b *rebuild) fill(ctx context.Context, target *File) error {
	if err := target.Container.SetPushes(b.pushes); err != nil {
		return err
	}
	c, err := catalog.Open(target.Container.DSN(), catalog.Options{Pragmas: container.Pragmas(), Made: setCompression(defaultCompression)})
	if err != nil {
		return err
	}
	if err = target.Heap.Compress(runtime.GOMAXPROCS(0), chunk.Max); err == nil {
		err = b.write(ctx, target, c)
	}
	if err == nil && b.found.FastCommits {
		err = c.Write(ctx, func(tx *catalog.Tx) error { return c.SetFastCommits(tx, true) })
	}
	return errors.Join(err, c.Close())
}

func (b *rebuild) write(ctx context.Context, target *File, to *catalog.Catalog) error {
	b.copied = make(map[digest.Digest]bool)
	for rest := b.plan.Payloads; len(rest) > 0; {
		n, bytes := 0, int64(0)
		for n < len(rest) && n < rebuildPayloads && bytes < rebuildBytes {
			bytes += rest[n].Size
			n++
		}
		if err := b.payloads(ctx, target, to, rest[:n]); err != nil {
			return err
		}
		rest = rest[n:]
		b.progress.Saved += bytes
		b.step()
	}
	if err := to.Write(ctx, func(tx *catalog.Tx) error { return tx.AllowEqualNames(true) }); err != nil {
		return err
	}
	for batch := range slices.Chunk(b.plan.Transactions, rebuildTransactions) {
		err := to.Write(ctx, func(tx *catalog.Tx) error {
			for _, t := range batch {
				if err := tx.Apply(t); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return to.Write(ctx, func(tx *catalog.Tx) error {
		if err := tx.AllowEqualNames(false); err != nil || len(b.plan.Gaps) == 0 {
			return err
		}
		return tx.SetGaps(b.plan.Gaps)
	})
}

// payloads copies payloads, then publishes them.
func (b *rebuild) payloads(ctx context.Context, target *File, to *catalog.Catalog, list []*salvage.Payload) error {
	var fresh []catalog.Chunk
	for _, p := range list {
		for _, d := range p.Chunks {
			if b.copied[d] {
				continue
			}
			c, err := b.copy(ctx, target, d)
			if err != nil {
				return err
			}
			b.copied[d] = true
			fresh = append(fresh, c)
		}
	}
	if err := target.Heap.Sync(); err != nil {
		return err
	}
	manifests := make([]catalog.Manifest, len(list))
	for i, p := range list {
		entries := make([]catalog.ChunkRef, len(p.Chunks))
		for j, d := range p.Chunks {
			entries[j] = catalog.ChunkRef{Chunk: b.plan.Rows.Chunks[d], Size: b.found.Stored[d].Size}
		}
		manifests[i] = catalog.Manifest{Row: b.plan.Rows.Payloads[p.Digest], Digest: p.Digest, Size: p.Size, Entries: entries}
	}
	return to.Write(ctx, func(tx *catalog.Tx) error { return tx.Replay(fresh, manifests) })
}

// copy copies a chunk, which is verified once more.
func (b *rebuild) copy(ctx context.Context, target *File, d digest.Digest) (c catalog.Chunk, err error) {
	if err := ctx.Err(); err != nil {
		return c, err
	}
	loc := b.found.Stored[d]
	if int64(cap(b.buffer)) < loc.Size {
		b.buffer = make([]byte, loc.Size)
	}
	data := b.buffer[:loc.Size]
	if err := b.old.Read(loc, d, data); err != nil {
		return c, err
	}
	at, err := target.Heap.Append(d, data)
	return catalog.Chunk{ID: b.plan.Rows.Chunks[d], Digest: d, Offset: at.Offset, Size: at.Size, Stored: at.Stored}, err
}
