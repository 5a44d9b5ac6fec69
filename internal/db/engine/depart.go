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
// a commit keeps copies of the rows that it deletes, called departed rows.
//
// Invariant: a deleted chunk can be found for as long as its record is not reused. The record is not reused while
// any payload with that chunk is pinned.
//
// Steps:
//
//  1. A reader pins its payload within the read transaction that finds the payload. Or the reader finds the payload
//     in the cache, and then checks that nothing was deleted (payload.NewReader, Catalog.WithLookup).
//  2. A commit that deletes payloads keeps departed copies of their rows, on which readers fall back. It copies all
//     of the rows, because an older transaction may yet pin any of the payloads.
//  3. A compaction waits for the older transactions, and so sees all pins. It frees the records and drops the
//     departed rows that no pin needs.
//  4. The next writer likewise frees the records and drops the departed rows that it inherits and no pin needs.

// Depart prepares for transaction tx to delete payloads and chunks. It keeps copies of their rows, so that open
// readers can continue, and retires their records once tx commits. The records are not reused before the next open
// or compaction, since other processes, and copies of the file in progress, may still read them.
func (e *Engine) Depart(tx *catalog.Tx, payloads []catalog.Payload, chunks []catalog.Chunk) error {
	if len(payloads)+len(chunks) == 0 {
		return nil
	}
	if err := e.dropInheritedRows(tx); err != nil {
		return err
	}
	gone := recordsOf(chunks)
	e.Heap.Leave(gone)
	tx.OnCommit(func() {
		e.Heap.Retire(gone)
		e.Payloads.Uncache(chunks)
		e.isCompacted.Store(false)
	})
	return tx.SaveDepartedRows(payloads, chunks)
}

// dropInheritedRows drops the departed rows that earlier writers have left, except those that a reader needs. So the
// rows do not accumulate in a file that is never compacted. Only the first call does anything.
func (e *Engine) dropInheritedRows(tx *catalog.Tx) error {
	if e.hasDroppedInherited.Swap(true) {
		return nil
	}
	needed, err := e.departedInUse(&tx.View)
	if err != nil {
		return err
	}
	return tx.DropDepartedExcept(needed)
}

// dropInheritedRowsInSteps drops the departed rows that earlier writers have left, like dropInheritedRows, but in several
// short commits.
func (e *Engine) dropInheritedRowsInSteps(ctx context.Context) error {
	if e.hasDroppedInherited.Load() {
		return nil
	}
	var names []string
	err := e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) error {
		needed, err := e.departedInUse(v)
		if err == nil {
			names, err = v.DepartedExcept(needed)
		}
		return err
	})
	if err != nil || e.hasDroppedInherited.Swap(true) { // if Depart ran meanwhile, some of the rows may be this writer's own
		return err
	}
	return e.retryWithReserve(func() error { return e.dropDeparted(ctx, names) })
}

// dropDeparted deletes the departed rows with the given names, in commits of limited size.
func (e *Engine) dropDeparted(ctx context.Context, names []string) error {
	const rowsAtOnce = 2000
	for some := range slices.Chunk(names, rowsAtOnce) {
		err := e.Catalog.Write(ctx, func(tx *catalog.Tx) error { return tx.DropDeparted(some) })
		if err != nil {
			return err
		}
	}
	return nil
}

// protectInheritedRecords keeps a new writer from reusing the records of deleted chunks that readers still need.
func (e *Engine) protectInheritedRecords(v *catalog.View) error {
	if e.options.ReadOnly {
		return nil
	}
	needed, err := e.departedInUse(v)
	e.Heap.Withhold(recordsOf(needed.Chunks))
	return err
}

// departedInUse returns the departed rows (retained copies of deleted rows) of the payloads that any process has
// open.
func (e *Engine) departedInUse(v *catalog.View) (catalog.Departed, error) {
	pins, err := e.Container.Pins(container.PinOpen)
	if err != nil {
		return catalog.Departed{}, err
	}
	var open []int64
	for _, pin := range pins {
		for row := pin.First; row <= pin.Last; row++ {
			open = append(open, row)
		}
	}
	return v.DepartedOf(open)
}

// recordsOf returns the record locations of the given chunks, skipping chunks that are not in the database file.
func recordsOf(chunks []catalog.Chunk) (records []heap.Location) {
	for i := range chunks {
		if chunks[i].Local() {
			records = append(records, payload.RecordLocation(&chunks[i]))
		}
	}
	return records
}

// DepartForRemoteForget works like Depart, for a forget that another machine has made. That machine could not know which
// payloads were just uploaded here, and are not linked to a file yet. Those payloads are published again before the
// next write, as if they had been uploaded after the forget.
func (e *Engine) DepartForRemoteForget(tx *catalog.Tx, payloads []catalog.Payload, chunks []catalog.Chunk) error {
	scratched, err := e.scratchPayloads(&tx.View)
	if err != nil {
		return err
	}
	for i := range payloads {
		waits, temporary, err := e.uploads.isAwaitingName(&tx.View, &payloads[i], scratched[payloads[i].Digest])
		if err == nil && waits {
			err = e.republish(tx, &payloads[i], temporary)
		}
		if err != nil {
			return err
		}
	}
	return e.Depart(tx, payloads, chunks)
}

// isAwaitingName reports in waits whether payload p must be retained: because it was recently uploaded and no file
// references it yet, or because a Scratch holds it (held). temporary is true if only the Scratch retains it.
func (u *uploadTracker) isAwaitingName(v *catalog.View, p *catalog.Payload, held bool) (waits, temporary bool, err error) {
	u.mu.Lock()
	since := cmp.Or(u.recent[p.Digest], u.older[p.Digest])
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
		write := commit.Write{Chunks: true, Local: true, Plan: func(p *commit.Plan) error {
			if err := p.Tx().SetTemporary(d.Digest(), temporary); err != nil {
				return err
			}
			return d.Publish(p.Tx())
		}}
		e.Queue.CommitBeforeNextGroup(write, func(err error) { endDraft(d, err) })
	})
	return nil
}
