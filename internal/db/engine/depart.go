package engine

import (
	"cmp"
	"context"
	"slices"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// An open payload must stay readable in any process, even if a forget, a purge or a pull deletes the payload. A
// pull cannot retain the payload's rows, since replicas must have equal tables. Opening a payload must not wait. So
// a commit keeps copies of the rows that it deletes, called retained rows.
//
// Invariant: a deleted chunk can be found for as long as its record is not reused. The record is not reused while
// any payload with that chunk is pinned.
//
// Steps:
//
//  1. A reader pins its payload within the read transaction that finds the payload. Or the reader finds the payload
//     in the cache, and then checks that nothing was deleted (payload.NewReader, Catalog.WithLookup).
//  2. A commit that deletes payloads keeps retained copies of their rows, on which readers fall back. It copies all
//     of the rows, because an older transaction may yet pin any of the payloads.
//  3. A compaction waits for the older transactions, and so sees all pins. It frees the records and drops the
//     retained rows that no pin needs.
//  4. The next writer likewise frees the records and drops the retained rows that it inherits and no pin needs.

// RetainForOpenReaders prepares for transaction tx to delete payloads and chunks. It keeps copies of their rows, so
// that open readers can continue, and retires their records once tx commits. The records are not reused before the
// next open or compaction, since other processes, and copies of the file in progress, may still read them.
func (e *Engine) RetainForOpenReaders(tx *catalog.Tx, payloads []catalog.Payload, chunks []catalog.Chunk) error {
	if len(payloads)+len(chunks) == 0 {
		return nil
	}
	if err := e.dropLeftoverRowCopies(tx); err != nil {
		return err
	}
	gone := recordLocations(chunks)
	e.Heap.Leave(gone)
	tx.OnCommit(func() {
		e.Heap.Retire(gone)
		e.Payloads.Uncache(chunks)
		e.isCompacted.Store(false)
	})
	return tx.RetainDeletedRows(payloads, chunks)
}

// dropLeftoverRowCopies drops the retained rows that earlier writers have left, except those that a reader needs. So
// the rows do not accumulate in a file that is never compacted. Only the first call does anything.
func (e *Engine) dropLeftoverRowCopies(tx *catalog.Tx) error {
	if e.hasDroppedLeftoverCopies.Swap(true) {
		return nil
	}
	needed, err := e.deletedRowsInUse(&tx.View)
	if err != nil {
		return err
	}
	return tx.DropRetainedRowsExcept(needed)
}

// dropLeftoverRowCopiesInSteps drops the retained rows that earlier writers have left, like dropLeftoverRowCopies, but
// in several short commits.
func (e *Engine) dropLeftoverRowCopiesInSteps(ctx context.Context) error {
	if e.hasDroppedLeftoverCopies.Load() {
		return nil
	}
	var names []string
	err := e.Catalog.Read(ctx, catalog.LatestRevision, func(v *catalog.View) error {
		needed, err := e.deletedRowsInUse(v)
		if err == nil {
			names, err = v.RetainedRowsExcept(needed)
		}
		return err
	})
	// If RetainForOpenReaders ran meanwhile, some of the rows may be this writer's own.
	if err != nil || e.hasDroppedLeftoverCopies.Swap(true) {
		return err
	}
	return e.retryWithDiskReserve(func() error { return e.dropDeletedRowCopies(ctx, names) })
}

// dropDeletedRowCopies deletes the retained rows with the given names, in commits of limited size.
func (e *Engine) dropDeletedRowCopies(ctx context.Context, names []string) error {
	const rowsAtOnce = 2000
	for some := range slices.Chunk(names, rowsAtOnce) {
		err := e.Catalog.Write(ctx, func(tx *catalog.Tx) error { return tx.DropRetainedRows(some) })
		if err != nil {
			return err
		}
	}
	return nil
}

// protectRecordsOfOpenReaders keeps a new writer from reusing the records of deleted chunks that readers still need.
func (e *Engine) protectRecordsOfOpenReaders(v *catalog.View) error {
	if e.options.ReadOnly {
		return nil
	}
	needed, err := e.deletedRowsInUse(v)
	e.Heap.Withhold(recordLocations(needed.Chunks))
	return err
}

// deletedRowsInUse returns the retained rows (copies of deleted rows) of the payloads that any process has
// open. While a backup runs, those are all payloads.
func (e *Engine) deletedRowsInUse(v *catalog.View) (catalog.RetainedRows, error) {
	backups, err := e.Container.Pins(container.PinBackup)
	if err != nil {
		return catalog.RetainedRows{}, err
	}
	if len(backups) > 0 {
		return v.AllRetainedRows()
	}
	pins, err := e.Container.Pins(container.PinOpen)
	if err != nil {
		return catalog.RetainedRows{}, err
	}
	var open []int64
	for _, pin := range pins {
		for row := pin.First; row <= pin.Last; row++ {
			open = append(open, row)
		}
	}
	return v.RetainedRowsOf(open)
}

// recordLocations returns the record locations of the given chunks, skipping chunks that are not in the database file.
func recordLocations(chunks []catalog.Chunk) (records []heap.Location) {
	for i := range chunks {
		if chunks[i].IsLocal() {
			records = append(records, payload.RecordLocation(&chunks[i]))
		}
	}
	return records
}

// RetainDuringRemoteForget works like RetainForOpenReaders, for a forget that another machine has made. That machine
// could not know which payloads were just uploaded here, and are not linked to a file yet. Those payloads are
// published again before the next write, as if they had been uploaded after the forget.
func (e *Engine) RetainDuringRemoteForget(tx *catalog.Tx, payloads []catalog.Payload, chunks []catalog.Chunk) error {
	scratched, err := e.scratchPayloads(&tx.View)
	if err != nil {
		return err
	}
	for i := range payloads {
		waits, temporary, err := e.uploads.isPendingUpload(&tx.View, &payloads[i], scratched[payloads[i].Digest])
		if err == nil && waits {
			err = e.republish(tx, &payloads[i], temporary)
		}
		if err != nil {
			return err
		}
	}
	return e.RetainForOpenReaders(tx, payloads, chunks)
}

// isPendingUpload reports in waits whether payload p must be retained: because it was recently uploaded and no file
// references it yet, or because a Scratch holds it (held). temporary is true if only the Scratch retains it.
func (u *uploadTracker) isPendingUpload(v *catalog.View, p *catalog.Payload, held bool) (waits, temporary bool, err error) {
	u.mu.Lock()
	since := cmp.Or(u.recentGeneration[p.Digest], u.olderGeneration[p.Digest])
	u.mu.Unlock()
	if since == 0 {
		return held, true, nil
	}
	named, err := v.IsReferencedSince(p.ID, since)
	return held || !named, named, err
}

// republish publishes payload p again, in a commit that directly follows tx, which deletes p.
func (e *Engine) republish(tx *catalog.Tx, p *catalog.Payload, temporary bool) error {
	redraft, err := e.Payloads.PrepareRepublish(&tx.View, p)
	if err != nil {
		return err
	}
	tx.OnCommit(func() {
		d := redraft()
		write := commit.Write{PublishesChunks: true, Local: true, Plan: func(p *commit.Plan) error {
			if err := p.Tx().SetTemporary(d.Digest(), temporary); err != nil {
				return err
			}
			return d.Publish(p.Tx())
		}}
		e.Queue.CommitBeforeNextGroup(write, func(err error) { endDraft(d, err) })
	})
	return nil
}
