package catalog

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"slices"
)

// Removed returns the rows that a removal takes from these tables.
func (v *View) Removed(r *Removal) (payloads []Payload, chunks []Chunk, err error) {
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

// Remove carries out another file's forgets, and takes the tables to a position. add writes the
// rows that came with them; only with those are the tables whole again. A removal that leaves
// them contradicting themselves is an error that wraps ErrCorrupt.
func (t *Tx) Remove(ctx context.Context, r *Removal, to Position, add func() error) error {
	from, err := t.Position()
	if err != nil {
		return err
	}
	entry, err := t.beginForget()
	if err != nil {
		return err
	}
	payloads, chunks, err := t.Removed(r)
	if err != nil {
		return err
	}
	c := &changes{payloads: r.Payloads, chunks: r.Chunks, purge: r.Purge}
	entry.last, entry.id, entry.through = to.Forgets, r.ID, from.Transaction
	for _, step := range []func() error{
		func() error { return t.SetSetting(settingForgot, "yes") },
		func() error { return t.AllowEqualNames(true) },
		func() error { return t.editLog(r, c) },
		func() error { return t.dropRows(&Forgetting{Payloads: payloads, Chunks: chunks}) },
		func() error { return t.rewindChunks(to.Chunk) },
		add,
		func() error { return t.uniqueNames() },
		func() error { return t.SetGaps(r.Gaps) },
		func() error { return t.noteRemoval(r, entry, c) },
		func() error { return t.Relocate(nil) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	pending, err := t.PendingWipe()
	isNew := from.Transaction == 0 && len(chunks) == 0 // so it has never had what was purged
	if err == nil && isNew && pending.Revision != 0 {
		err = t.EndWipe(pending)
	}
	if err != nil {
		return err
	}
	return t.checkReferences(ctx, len(chunks) > 0)
}

// editLog changes the transactions, and makes the rows of the entities concerned again.
func (t *Tx) editLog(r *Removal, c *changes) error {
	t.last = 0 // rows are made again for entities that are not new
	if r.All {
		t.conn.uncommitted.Files, t.conn.uncommitted.Directories = -t.totals.Files, -t.totals.Directories
		return t.conn.execAll(`DELETE FROM log`, `DELETE FROM node`, `DELETE FROM version`, `DELETE FROM attribute`)
	}
	affected, edits := make(map[int64]bool), r.Edits
	for i := range edits {
		for _, entity := range edits[i].Entities {
			if !affected[entity] {
				if err := t.purge(entity); err != nil {
					return err
				}
			}
			affected[entity] = true
		}
	}
	if len(edits) == 0 {
		return nil
	}
	return t.eachTransaction(func(tr *Transaction) error {
		if i, found := slices.BinarySearchFunc(edits, tr.ID, func(e Edit, id int64) int { return cmp.Compare(e.Transaction, id) }); found {
			c.records = append(c.records, changedRecord{tr.ID, ShortSum(sha256.Sum256(AppendRecord(nil, tr))), edits[i].Entities})
			tr.Facts = edits[i].Apply(tr.Facts)
			if edits[i].Gone && len(tr.Facts) > 0 {
				return corrupt("transaction %d is to be removed, but still has facts", tr.ID)
			}
			if err := t.replaceRecord(tr, edits[i].Gone); err != nil {
				return err
			}
		}
		for facts := range ByEntity(tr.Facts) {
			if entity := facts[0].Entity; affected[entity] {
				if err := t.applyEntity(tr.ID, entity, facts); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// rewindChunks lets the ids after a chunk be used again. Only the rows of an abandoned push
// have had them, which no payload referenced and so nobody has read.
func (t *Tx) rewindChunks(last int64) error {
	removed, err := t.removedRow(kindChunk)
	if err != nil || removed <= last {
		return err
	}
	t.rows[kindChunk] = 0
	return t.conn.exec(`DELETE FROM removed WHERE kind = ?`, int64(kindChunk))
}

func (t *Tx) uniqueNames() error {
	twice, err := t.conn.number(`SELECT 1 FROM node GROUP BY parent, name HAVING count(*) > 1`)
	if err == nil && twice != 0 {
		err = corrupt("two nodes have the same name")
	}
	if err != nil {
		return err
	}
	return t.AllowEqualNames(false)
}

// noteRemoval adds a removal to the journal, so that it can be passed on.
func (t *Tx) noteRemoval(r *Removal, e *journalEntry, c *changes) error {
	if !r.All && e.first != e.last {
		return t.endForget(e, c)
	}
	if err := t.conn.execAll(`DROP TABLE IF EXISTS journal`); err != nil {
		return err
	}
	e.first = e.last
	return t.endForget(e, new(changes))
}

// checkReferences returns an error if a row refers to one that is missing. The payloads are read
// only if chunks were removed.
func (t *Tx) checkReferences(ctx context.Context, chunksWent bool) (first error) {
	missing, err := t.conn.number(`SELECT payload FROM (SELECT payload FROM node UNION ALL SELECT payload FROM version)
		WHERE payload IS NOT NULL AND payload NOT IN (SELECT id FROM payload)`)
	if err != nil || missing != 0 {
		return cmp.Or(err, corrupt("payload row %d is removed, but a file has it", missing))
	}
	c := checker{view: &t.View, problem: func(problem error) { first = cmp.Or(first, problem) }}
	steps := []func() error{c.tree, c.forgotten}
	if chunksWent {
		steps = append(steps, c.payloads)
	}
	err = c.run(ctx, steps...)
	return errors.Join(first, err)
}
