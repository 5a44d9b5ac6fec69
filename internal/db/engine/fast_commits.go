package engine

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// SetFastCommits turns fast commits on or off, in whichever process holds the file. It does not wait for another
// transaction's turn.
func (e *Engine) SetFastCommits(ctx context.Context, on bool) error {
	var was bool
	err := e.Catalog.ReadSingleQuery(ctx, catalog.LatestRevision, func(v *catalog.View) (err error) {
		was, err = v.FastCommits()
		return err
	})
	switch {
	case err != nil || was == on:
	case e.guest != nil:
		err = e.guest.setFastCommits(ctx, on)
	default:
		err = e.switchFastCommits(ctx, on)
	}
	if errors.Is(err, container.ErrEarlierRelease) {
		return &status.Error{Status: status.Conflict, Code: status.CodeInUse, Err: err}
	}
	return err
}

func (e *Engine) switchFastCommits(ctx context.Context, on bool) error {
	e.fastCommitsMu.Lock()
	defer e.fastCommitsMu.Unlock()
	defer e.Container.AdmitEarlierReleases()
	return e.Queue.WriteLocal(ctx, false, func(tx *catalog.Tx) error {
		err := e.Catalog.SetFastCommits(tx, on)
		if err == nil && on {
			err = e.Container.ExcludeEarlierReleases()
		}
		return err
	})
}

func (g *guest) setFastCommits(ctx context.Context, on bool) error {
	return g.link.withHolder(ctx, func(to *holderConn) error {
		if !to.hello.KnowsFastCommits {
			return container.ErrEarlierRelease
		}
		_, err := to.ask(ctx, &message{Op: opSetFastCommits, On: on})
		return err
	})
}

// dropFastCommitCopies makes the records of fast commits durable, and deletes their copies from the tables. A writer calls it
// when it opens or closes the file. After an error the copies remain, and no data is lost.
func (e *Engine) dropFastCommitCopies() {
	if !e.Catalog.HasFastCommits() {
		return
	}
	if err := e.Catalog.WriteBackRecordCopies(context.Background()); err != nil {
		e.options.Logger.Warn("recent content stays in the tables for now", "path", e.Container.Path(), "error", err)
	}
}

// loadFastCommitRecordEnds fills f.fastCommitRecordEnds from the table of fast-commit copies. Damage to that table is
// not an error: checkNotTruncated then requires the records themselves.
func (f *File) loadFastCommitRecordEnds(v *catalog.View) error {
	copies, err := v.RecordCopies(0, math.MaxInt64)
	f.fastCommitRecordEnds = make(map[int64]int64)
	for _, c := range copies {
		f.fastCommitRecordEnds[c.Offset] = c.Offset + int64(len(c.Record))
	}
	if payload.IsDamage(err) {
		return nil
	}
	return err
}

// checkNotTruncated refuses a truncated file, unless each missing record has a fast-commit copy in the tables. end is
// the offset at which the last record ends.
func (f *File) checkNotTruncated(v *catalog.View, end int64) error {
	short := f.Container.CheckMinSize(end)
	if short == nil || len(f.fastCommitRecordEnds) == 0 {
		return short
	}
	end = 0
	err := v.Chunks(0, func(c *catalog.Chunk) bool {
		if c.IsLocal() && f.fastCommitRecordEnds[c.Offset] == 0 {
			end = max(end, f.Heap.End(payload.RecordLocation(c)))
		}
		return true
	})
	return errors.Join(err, f.Container.CheckMinSize(end))
}

// heapRecords implements catalog.ChunkRecordStore, through which fast commits read and restore the heap's records.
type heapRecords struct{ heap *heap.Heap }

func (r heapRecords) Read(c *catalog.Chunk) ([]byte, error) {
	return r.heap.Record(payload.RecordLocation(c), c.Digest)
}

func (r heapRecords) OnCopyCommitted(c *catalog.Chunk) { r.heap.Copied(payload.RecordLocation(c)) }

func (r heapRecords) Flush(copies []catalog.RecordCopy) error {
	byOffset := make(map[int64][]byte)
	for _, c := range copies {
		byOffset[c.Offset] = c.Record
	}
	err := r.heap.Restore(byOffset)
	if system.IsFull(err) { // ErrFull lets a write that frees space retry with the disk reserve
		return fmt.Errorf("%w: %w", catalog.ErrFull, err)
	}
	return err
}
