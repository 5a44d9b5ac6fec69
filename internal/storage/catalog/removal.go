package catalog

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"time"
)

// Removal describes how one or more forgets changed the rows that a replica has. It lists which rows change, but
// not why, so a replica needs no retention rules. The replica rebuilds the tree's tables from the edited
// transaction log.
type Removal struct {
	ID ForgetID // the id of the last forget that the removal covers
	// Purge is true if paths were purged, so that no byte of the deleted data should remain anywhere.
	Purge bool
	// DeletesAllTransactions deletes every transaction, and is used instead of Edits. It is never encoded.
	DeletesAllTransactions bool
	Edits                  []TransactionEdit // ascending by transaction
	// Payloads and Chunks are the row ids to delete, ascending. A replica may never have had some of these rows.
	Payloads, Chunks []int64
	Gaps             Gaps // all forgotten ranges after the removal
}

// Ranges returns the first and the last revision of each gap in which a transaction was edited.
func (r *Removal) Ranges() (ranges [][2]int64) {
	for _, g := range r.Gaps {
		i, _ := slices.BinarySearchFunc(r.Edits, g.first, func(e TransactionEdit, id int64) int { return cmp.Compare(e.Transaction, id) })
		if i < len(r.Edits) && r.Edits[i].Transaction <= g.last {
			ranges = append(ranges, [2]int64{g.first, g.last})
		}
	}
	return ranges
}

// TransactionEdit replaces a transaction's facts about some entities.
type TransactionEdit struct {
	Transaction int64
	IsDeleted   bool    // the whole transaction is deleted
	Entities    []int64 // ascending
	Facts       []Fact  // the transaction's new facts about Entities
}

// Apply returns a transaction's facts after the edit.
func (e *TransactionEdit) Apply(facts []Fact) (out []Fact) {
	now := make(map[int64][]Fact)
	for group := range ByEntity(e.Facts) {
		now[group[0].Entity] = group
	}
	for group := range ByEntity(facts) {
		if _, edited := slices.BinarySearch(e.Entities, group[0].Entity); edited {
			group = now[group[0].Entity]
		}
		out = append(out, group...)
	}
	return out
}

// ByEntity yields facts in groups: each group is a run of adjacent facts about the same entity.
func ByEntity(facts []Fact) func(yield func([]Fact) bool) {
	return func(yield func([]Fact) bool) {
		for rest := facts; len(rest) > 0; {
			n := 1
			for n < len(rest) && rest[n].Entity == rest[0].Entity {
				n++
			}
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// RemovalSince returns what this file has forgotten since it was at the position at. It returns nil if the journal
// of forgets does not reach back that far.
func (v *View) RemovalSince(at Position) (*Removal, error) {
	last, listed, err := v.lastForget()
	if err != nil || !listed && last.last != at.Forgets {
		return nil, err
	}
	r, edited, reached := &Removal{ID: last.id}, make(map[int64][]int64), last.last
	err = v.eachJournalEntry(func(e *journalEntry) (bool, error) {
		if reached <= at.Forgets || e.last != reached || e.first == e.last || e.lastListedTransaction < at.Transaction {
			return false, nil
		}
		c, err := decodeChanges(e.changes)
		if err != nil {
			return false, err
		}
		for _, record := range c.records {
			if record.id <= at.Transaction {
				edited[record.id] = append(edited[record.id], record.entities...)
			}
		}
		r.Payloads, r.Chunks, r.Purge = append(r.Payloads, c.payloads...), append(r.Chunks, c.chunks...), r.Purge || c.purge
		reached = e.first
		return true, nil
	})
	if err != nil || reached > at.Forgets {
		return nil, err
	}
	r.Payloads, r.Chunks = sortedSet(r.Payloads), sortedSet(r.Chunks)
	for _, id := range slices.Sorted(maps.Keys(edited)) {
		edit, err := v.currentEdit(id, sortedSet(edited[id]))
		if err != nil {
			return nil, err
		}
		r.Edits = append(r.Edits, edit)
	}
	r.Gaps, err = v.Gaps()
	return r, err
}

func sortedSet(ids []int64) []int64 {
	slices.Sort(ids)
	return slices.Compact(ids)
}

// currentEdit returns a TransactionEdit that holds the current facts of transaction id about the given entities.
func (v *View) currentEdit(id int64, entities []int64) (TransactionEdit, error) {
	e := TransactionEdit{Transaction: id, IsDeleted: true, Entities: entities}
	past := View{v.conn, id}
	err := past.Transactions(id, func(t *Transaction) bool {
		e.IsDeleted = false
		for _, f := range t.Facts {
			if _, edited := slices.BinarySearch(entities, f.Entity); edited {
				e.Facts = append(e.Facts, f)
			}
		}
		return false
	})
	return e, err
}

// Before returns the gaps that end before a revision.
func (g Gaps) Before(revision int64) Gaps {
	n, _ := slices.BinarySearchFunc(g, revision, func(g revisionGap, r int64) int { return cmp.Compare(g.last, r) })
	return g[:n:n]
}

// AppendRemoval appends the canonical encoding of a removal to out.
func AppendRemoval(out []byte, r *Removal) []byte {
	out = append(append(out, r.ID[:]...), flagByte(r.Purge))
	out = binary.AppendUvarint(AppendIDs(AppendIDs(out, r.Payloads), r.Chunks), uint64(len(r.Gaps)))
	for _, g := range r.Gaps {
		out = binary.AppendVarint(binary.AppendUvarint(binary.AppendUvarint(out, uint64(g.first)), uint64(g.last)), g.time.UnixNano())
	}
	for i := range r.Edits {
		e := &r.Edits[i]
		out = AppendIDs(append(out, flagByte(e.IsDeleted)), e.Entities)
		out = appendBytes(out, AppendRecord(nil, &Transaction{ID: e.Transaction, Time: time.Unix(0, 0), Facts: e.Facts}))
	}
	return out
}

func flagByte(set bool) byte {
	if set {
		return 1
	}
	return 0
}

func (d *recordDecoder) flag() bool {
	b := d.byte()
	d.failed = d.failed || b > 1
	return b == 1
}

// DecodeRemoval decodes what AppendRemoval has encoded. Its error wraps ErrCorrupt.
func DecodeRemoval(b []byte) (*Removal, error) {
	d, r := recordDecoder{b: b}, new(Removal)
	copy(r.ID[:], d.take(uint64(len(r.ID))))
	r.Purge, r.Payloads, r.Chunks = d.flag(), d.ids(), d.ids()
	for n, last := d.uvarint(), int64(0); n > 0 && !d.failed; n-- {
		g := revisionGap{d.id(), d.id(), time.Unix(0, d.varint()).UTC()}
		d.failed = d.failed || g.first <= last || g.last < g.first
		r.Gaps, last = append(r.Gaps, g), g.last+1
	}
	for last := int64(0); len(d.b) > 0 && !d.failed; {
		e := TransactionEdit{IsDeleted: d.flag(), Entities: d.ids()}
		t, err := DecodeRecord(d.take(d.uvarint()))
		if d.failed = d.failed || err != nil || t.ID <= last || t.Time.UnixNano() != 0 || e.IsDeleted && len(t.Facts) > 0; d.failed {
			break
		}
		if e.Transaction, last = t.ID, t.ID; len(t.Facts) > 0 {
			e.Facts = t.Facts
		}
		r.Edits = append(r.Edits, e)
	}
	if d.failed {
		return nil, corrupt("malformed removal")
	}
	return r, nil
}

// rowsDeletedBy returns the payloads and chunks that r deletes and that exist in these tables.
func (v *View) rowsDeletedBy(r *Removal) (payloads []Payload, chunks []Chunk, err error) {
	payloads, chunks = make([]Payload, 0, len(r.Payloads)), make([]Chunk, 0, len(r.Chunks))
	for _, id := range r.Payloads {
		if p, found, err := v.FindPayload(id); err != nil {
			return nil, nil, err
		} else if found {
			payloads = append(payloads, p)
		}
	}
	for _, id := range r.Chunks {
		if c, found, err := v.FindChunk(id); err != nil {
			return nil, nil, err
		} else if found {
			chunks = append(chunks, c)
		}
	}
	return payloads, chunks, nil
}

// ApplyRemoval applies the forgets of another file, and advances the tables to the position to. It calls beforeDelete with
// the content that it is about to delete, and add to write the new rows that arrived with the removal. The tables are consistent only with those rows. If the tables are
// inconsistent afterwards, the error wraps ErrCorrupt.
func (t *Tx) ApplyRemoval(ctx context.Context, r *Removal, to Position, beforeDelete func([]Payload, []Chunk) error, add func() error) error {
	from, err := t.Position()
	if err != nil {
		return err
	}
	entry, err := t.beginForget()
	if err != nil {
		return err
	}
	payloads, chunks, err := t.rowsDeletedBy(r)
	if err == nil {
		err = beforeDelete(payloads, chunks)
	}
	if err != nil {
		return err
	}
	c := &forgetChanges{payloads: r.Payloads, chunks: r.Chunks, purge: r.Purge}
	entry.last, entry.id, entry.lastListedTransaction = to.Forgets, r.ID, from.Transaction
	allowEqualNames := func() error { return t.AllowEqualNames(true) }
	enforceUniqueNames, dropLocations := t.enforceUniqueNames, func() error { return t.Relocate(nil) }
	check := func() error { return t.checkReferences(ctx, len(chunks) > 0) }
	if !r.DeletesAllTransactions { // removal_check.go has the reasons
		var changed []int64
		allowEqualNames = func() error {
			t.detachedNodes = make(map[int64]*Node)
			return nil
		}
		defer func() { t.detachedNodes = nil }()
		enforceUniqueNames = func() (err error) {
			changed, err = t.attachNodes()
			return err
		}
		dropLocations = func() error { return t.dropLocations(chunks) }
		check = func() error { return t.checkChanges(ctx, changed, payloads, chunks) }
	}
	for _, step := range []func() error{
		func() error { return t.SetSetting(settingHasForgottenBytes, "yes") },
		allowEqualNames,
		func() error { return t.editLog(r, c) },
		func() error { return t.dropContent(&ForgetPlan{Payloads: payloads, Chunks: chunks}) },
		func() error { return t.rewindChunkIDs(to.Chunk) },
		add,
		enforceUniqueNames,
		func() error { return t.SetGaps(r.Gaps) },
		func() error { return t.journalRemoval(r, entry, c) },
		dropLocations,
	} {
		if err := step(); err != nil {
			return err
		}
	}
	pending, err := t.PendingWipe()
	isNew := from.Transaction == 0 && len(chunks) == 0 // a new file has never held the purged data
	if err == nil && isNew && pending.Revision != 0 {
		err = t.EndWipe(pending)
	}
	if err != nil {
		return err
	}
	return check()
}

// editLog applies r's edits to the transaction log, and rebuilds the rows of the affected entities from the log.
func (t *Tx) editLog(r *Removal, c *forgetChanges) error {
	t.lastID = 0 // disable the isNew shortcut, since the rebuilt entities are not new
	if r.DeletesAllTransactions {
		t.conn.uncommittedTotals.Files, t.conn.uncommittedTotals.Directories = -t.totals.Files, -t.totals.Directories
		if err := t.unindexAll(); err != nil {
			return err
		}
		return t.conn.execAll(`DELETE FROM log`, `DELETE FROM node`, `DELETE FROM version`, `DELETE FROM attribute`)
	}
	affected, edits := make(map[int64]bool), r.Edits
	for i := range edits {
		for _, entity := range edits[i].Entities {
			if !affected[entity] {
				if err := t.purgeEntity(entity); err != nil {
					return err
				}
			}
			affected[entity], t.detachedNodes[entity] = true, nil
		}
	}
	if len(edits) == 0 {
		return nil
	}
	return t.eachTransaction(func(tr *Transaction) error {
		if i, found := slices.BinarySearchFunc(edits, tr.ID, func(e TransactionEdit, id int64) int { return cmp.Compare(e.Transaction, id) }); found {
			c.records = append(c.records, changedRecord{tr.ID, ShortHash(sha256.Sum256(AppendRecord(nil, tr))), edits[i].Entities})
			tr.Facts = edits[i].Apply(tr.Facts)
			if edits[i].IsDeleted && len(tr.Facts) > 0 {
				return corrupt("transaction %d is to be removed, but still has facts", tr.ID)
			}
			if err := t.replaceRecord(tr, edits[i].IsDeleted); err != nil {
				return err
			}
		}
		for facts := range ByEntity(tr.Facts) {
			if entity := facts[0].Entity; affected[entity] {
				if err := t.applyEntity(tr, entity, facts); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// rewindChunkIDs allows the chunk ids after last to be reused. Only the rows of an abandoned push have had those
// ids. No payload referenced those rows, so nobody has read them.
func (t *Tx) rewindChunkIDs(last int64) error {
	removed, err := t.maxRemovedID(kindChunk)
	if err != nil || removed <= last {
		return err
	}
	t.maxRowIDs[kindChunk] = 0
	return t.conn.exec(`DELETE FROM removed WHERE kind = ?`, int64(kindChunk))
}

// enforceUniqueNames checks that no two nodes share a name in a directory, and restores the unique index on names.
func (t *Tx) enforceUniqueNames() error {
	twice, err := t.conn.queryInt(`SELECT 1 FROM node GROUP BY parent, name HAVING count(*) > 1`)
	if err == nil && twice != 0 {
		err = errEqualNames()
	}
	if err != nil {
		return err
	}
	return t.AllowEqualNames(false)
}

// journalRemoval adds a removal to the journal of forgets, so that this file can pass the removal on to other
// replicas.
func (t *Tx) journalRemoval(r *Removal, e *journalEntry, c *forgetChanges) error {
	if !r.DeletesAllTransactions && e.first != e.last {
		return t.endForget(e, c)
	}
	if err := t.conn.execAll(`DROP TABLE IF EXISTS journal`); err != nil {
		return err
	}
	e.first = e.last
	return t.endForget(e, new(forgetChanges))
}

// checkReferences returns an error if a row refers to a missing row. It checks the payloads' manifests only if
// chunksDeleted is set.
func (t *Tx) checkReferences(ctx context.Context, chunksDeleted bool) (first error) {
	missing, err := t.conn.queryInt(`SELECT payload FROM (SELECT payload FROM node UNION ALL SELECT payload FROM version)
		WHERE payload IS NOT NULL AND payload NOT IN (SELECT id FROM payload)`)
	if err != nil || missing != 0 {
		return cmp.Or(err, errPayloadInUse(missing))
	}
	c := checker{view: &t.View, reportProblem: func(problem error) { first = cmp.Or(first, problem) }}
	steps := []func() error{c.checkTree, c.checkGaps}
	if chunksDeleted {
		steps = append(steps, c.checkPayloads)
	}
	err = c.run(ctx, steps...)
	return errors.Join(first, err)
}
