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

// An open payload must stay readable in any process, whatever removes it: a forget, a purge or a
// pull. A pull cannot spare its rows, since replicas have equal tables. Opening must not wait.
//
// Invariant: a removed chunk can be found for as long as its record is not reused, and the record
// is not reused while a payload with that chunk is pinned.
//
// Steps:
//
//  1. A reader pins its payload within the read transaction that finds it, or finds it in the
//     cache and sees afterwards that nothing was removed (payload.NewReader, catalog.Look).
//  2. A commit that removes payloads keeps departed copies of their rows, on which readers fall
//     back. It keeps all of them, because an older transaction may yet pin any.
//  3. A compaction waits for the older transactions, and so sees all pins. It frees the records
//     and drops the departed rows that no pin needs.
//  4. The next writer does the same with what it inherits.

// Depart prepares the removal of payloads and chunks by a transaction: their open readers go on,
// and their records are given up once it is committed. Nothing reuses those before the next open or
// compaction, since file copies and other processes may still read them.
func (e *Engine) Depart(tx *catalog.Tx, payloads []catalog.Payload, chunks []catalog.Chunk) error {
	if len(payloads)+len(chunks) == 0 {
		return nil
	}
	if err := e.dropInherited(tx); err != nil {
		return err
	}
	gone := recordsOf(chunks)
	e.Heap.Leave(gone)
	tx.OnCommit(func() {
		e.Heap.Retire(gone)
		e.Payloads.Uncache(chunks)
		e.compacted.Store(false)
	})
	return tx.Depart(payloads, chunks)
}

// dropInherited drops the departed rows that earlier writers left, unless a reader needs them. So
// they do not pile up in a file that is never compacted.
func (e *Engine) dropInherited(tx *catalog.Tx) error {
	if e.hasDeparted.Swap(true) {
		return nil
	}
	needed, err := e.stillRead(&tx.View)
	if err != nil {
		return err
	}
	return tx.DropDepartedExcept(needed)
}

// dropInheritedAhead does the work of dropInherited in short commits.
func (e *Engine) dropInheritedAhead(ctx context.Context) error {
	if e.hasDeparted.Load() {
		return nil
	}
	var names []string
	err := e.Catalog.Read(ctx, catalog.Live, func(v *catalog.View) error {
		needed, err := e.stillRead(v)
		if err == nil {
			names, err = v.DepartedExcept(needed)
		}
		return err
	})
	if err != nil || e.hasDeparted.Swap(true) { // some of the names may be this writer's own by now
		return err
	}
	return e.withRoom(func() error { return e.dropDeparted(ctx, names) })
}

// dropDeparted removes departed rows, a few in each commit.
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

// withholdInherited keeps a new writer from reusing the records that readers still need.
func (e *Engine) withholdInherited(v *catalog.View) error {
	if e.options.ReadOnly {
		return nil
	}
	needed, err := e.stillRead(v)
	e.Heap.Withhold(recordsOf(needed.Chunks))
	return err
}

// stillRead returns the departed rows of the payloads that any process has open.
func (e *Engine) stillRead(v *catalog.View) (catalog.Departed, error) {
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

// recordsOf returns where the file has chunks.
func recordsOf(chunks []catalog.Chunk) (records []heap.Location) {
	for i := range chunks {
		if chunks[i].Local() {
			records = append(records, payload.RecordLocation(&chunks[i]))
		}
	}
	return records
}

// DepartForOthers is Depart for a forget that another machine has made. That machine could not know
// which content was just uploaded here and still waits for its name. Such content is published again
// ahead of the next write, as if it had been uploaded after the forget.
func (e *Engine) DepartForOthers(tx *catalog.Tx, payloads []catalog.Payload, chunks []catalog.Chunk) error {
	scratched, err := e.scratched(&tx.View)
	if err != nil {
		return err
	}
	for i := range payloads {
		waits, temporary, err := e.inUse.awaits(&tx.View, &payloads[i], scratched[payloads[i].Digest])
		if err == nil && waits {
			err = e.republish(tx, &payloads[i], temporary)
		}
		if err != nil {
			return err
		}
	}
	return e.Depart(tx, payloads, chunks)
}

// awaits reports whether a payload waits for a name or is held by a scratch, and whether only the latter.
func (u *inUse) awaits(v *catalog.View, p *catalog.Payload, held bool) (waits, temporary bool, err error) {
	u.mu.Lock()
	since := cmp.Or(u.fresh[p.Digest], u.older[p.Digest])
	u.mu.Unlock()
	if since == 0 {
		return held, true, nil
	}
	named, err := v.NamedSince(p.ID, since)
	return held || !named, named, err
}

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
		e.Queue.Ahead(write, func(err error) { settle(d, err) })
	})
	return nil
}
