package catalog

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ncruces/go-sqlite3"
)

// Counts are how many rows of each kind a check saw.
type Counts struct {
	Payloads, Nodes, Versions, Transactions int64
}

// Check verifies every row's checksum, and the rows against each other. It
// calls problem for everything that is wrong and goes on if it can; the error
// says what ended the check itself, such as the end of ctx.
func (v *View) Check(ctx context.Context, problem func(error)) (Counts, error) {
	if err := v.CheckPages(ctx, problem); err != nil {
		return Counts{}, err
	}
	return v.CheckRows(ctx, problem)
}

// CheckPages is the half of Check that SQLite does: its trees of pages, and each index against its table.
func (v *View) CheckPages(ctx context.Context, problem func(error)) error {
	c := checker{view: v, problem: problem}
	return c.run(ctx, c.integrity)
}

// CheckRows is the other half of Check.
func (v *View) CheckRows(ctx context.Context, problem func(error)) (Counts, error) {
	sound := true
	c := checker{view: v, problem: func(err error) {
		sound = false
		problem(err)
	}}
	err := c.run(ctx, c.payloads, c.nodes, c.tree, c.versions, c.attributes, c.log, c.forgotten, c.journal, c.settings, c.places)
	if err == nil && sound { // or these would only tell of the same damage again
		err = c.run(ctx, c.totals, c.logged)
	}
	return c.counts, err
}

// CheckHistory is the part of Check that transactions can fail although each was applied: whether
// they make a tree, and versions that end after they begin.
func (v *View) CheckHistory(ctx context.Context, problem func(error)) error {
	c := checker{view: v, problem: problem}
	return c.run(ctx, c.tree, c.versions, c.forgotten)
}

// CheckNoChunkIsMissing compares the table of chunks with what leads to it. A disk that lost
// a write leaves an older page with a right checksum, and the records of the rows that it lacks
// would pass for free space. The error wraps ErrCorrupt.
func (v *View) CheckNoChunkIsMissing() error {
	const (
		// The count and the sum of the ids in one number: an older page may have as many rows,
		// but then with smaller ids.
		tally   = `SELECT coalesce(sum(id + (1 << 32)), 0) FROM `
		rows    = tally + `chunk NOT INDEXED`
		entries = tally + `chunk INDEXED BY chunk_digest`
		singles = tally + `(SELECT chunk AS id FROM payload)`
		own     = ` WHERE ` + ownDigest
	)
	version, err := v.conn.version()
	if err != nil {
		return err
	}
	query := `SELECT (` + rows + `) = (` + entries + `)`
	if version >= denseVersion { // the first case is quick, and holds where every chunk borrows that can
		query = `SELECT CASE WHEN (` + rows + `) = (` + entries + own + `) + (` + singles + `) THEN 1
			ELSE (` + rows + own + `) = (` + entries + own + `)
			AND (SELECT count(p.chunk) = count(c.id) FROM payload p LEFT JOIN chunk c ON c.id = p.chunk) END`
	}
	complete, err := v.conn.number(query)
	if err == nil && complete == 0 {
		return corrupt("rows of chunks are missing")
	}
	return err
}

// FirstProblem is Check for a caller that needs sound tables.
func (v *View) FirstProblem(ctx context.Context) (first error) {
	_, err := v.Check(ctx, func(problem error) { first = cmp.Or(first, problem) })
	return errors.Join(first, err)
}

// Sound is FirstProblem of the latest state.
func (c *Catalog) Sound(ctx context.Context) error {
	return c.Read(ctx, Live, func(v *View) error { return v.FirstProblem(ctx) })
}

func (c *checker) run(ctx context.Context, steps ...func() error) error {
	for _, step := range steps {
		err := c.view.conn.until(ctx, step) // a check of large tables is long
		if errors.Is(err, ErrCorrupt) {
			c.problem(err)
			continue
		}
		if err != nil {
			return err
		}
	}
	return nil
}

type checker struct {
	view    *View
	problem func(error)
	counts  Counts
}

// note reports an error of one row and lets the scan go on.
func (c *checker) note(err error) (bool, error) {
	if err != nil {
		c.problem(err)
	}
	return true, nil
}

// integrity is SQLite's own check, which reads every page.
func (c *checker) integrity() error {
	// It looks each payload up in the index of digests, whose order is random.
	if err := c.view.conn.execAll(bulkCache); err != nil {
		return err
	}
	defer func() { _ = c.view.conn.execAll(usualCache) }() // a larger one does no harm
	return c.view.conn.query(`PRAGMA integrity_check(100)`, func(s *sqlite3.Stmt) (bool, error) {
		if text := s.ColumnText(0); text != "ok" {
			c.problem(corrupt("tables: %s", text))
		}
		return true, nil
	})
}

func (c *checker) payloads() error {
	var all []Payload
	for after := int64(0); ; {
		all = all[:0]
		err := c.view.conn.query(`SELECT `+payloadColumns+` FROM payload WHERE id > ? ORDER BY id LIMIT 1000`,
			func(s *sqlite3.Stmt) (bool, error) {
				p := Payload{ID: s.ColumnInt64(5)}
				after = p.ID
				if err := scanPayload(s, &p, 0); err != nil {
					return c.note(err)
				}
				all = append(all, p)
				c.counts.Payloads++
				return true, nil
			}, after)
		if err != nil {
			return err
		}
		rows := make([]int64, len(all))
		for i := range all {
			rows[i] = all[i].ID
		}
		only, err := c.view.OnlyChunks(rows)
		if err != nil {
			return err
		}
		for i := range all {
			if all[i].Chunks == 1 && only[i].ID != 0 && only[i].Size == all[i].Size {
				continue
			}
			if err := c.payload(&all[i]); err != nil {
				if !errors.Is(err, ErrCorrupt) {
					return err
				}
				c.problem(fmt.Errorf("payload %v: %w", all[i].Digest, err))
			}
		}
		if len(all) == 0 {
			return nil
		}
	}
}

// payload checks that a manifest's chunks exist and add up.
func (c *checker) payload(p *Payload) error {
	chunks := int64(0)
	for at := int64(0); at < p.Size; {
		segment, err := c.view.Segment(p, at)
		if err != nil {
			return err
		}
		if segment.Start != at {
			return corrupt("manifest runs overlap at byte %d", at)
		}
		for _, e := range segment.Entries {
			chunk, err := c.view.Chunk(e.Chunk)
			if err != nil {
				return err
			}
			if chunk.Size != e.Size {
				return corrupt("chunk row %d has %d bytes, the manifest says %d", e.Chunk, chunk.Size, e.Size)
			}
		}
		chunks += int64(len(segment.Entries))
		at = segment.End()
	}
	if chunks != p.Chunks {
		return corrupt("%d chunks, not %d", chunks, p.Chunks)
	}
	return nil
}

func (c *checker) nodes() error {
	return c.view.conn.query(`SELECT `+nodeColumns+nodeJoin+`ORDER BY n.entity`,
		func(s *sqlite3.Stmt) (bool, error) {
			var n Node
			c.counts.Nodes++
			return c.note(scanNode(s, &n))
		})
}

// tree checks that every node is connected to the root by directories that
// exist.
func (c *checker) tree() error {
	complain := func(format string) func(*sqlite3.Stmt) (bool, error) {
		return func(s *sqlite3.Stmt) (bool, error) {
			return c.note(corrupt(format, s.ColumnInt64(0), s.ColumnInt64(1)))
		}
	}
	err := c.view.conn.query(`SELECT n.entity, n.parent FROM node n LEFT JOIN node d ON d.entity = n.parent
		WHERE n.parent <> 0 AND (d.entity IS NULL OR d.payload IS NOT NULL) LIMIT 100`,
		complain("node %d: its parent %d is not a directory"))
	if err != nil {
		return err
	}
	err = c.view.conn.query(`SELECT n.entity, n.revision FROM node n LEFT JOIN log l ON l.id = n.revision
		WHERE l.id IS NULL LIMIT 100`, complain("node %d: its revision %d is not in the log"))
	if err != nil {
		return err
	}
	return c.view.conn.query(`WITH RECURSIVE reached(entity) AS (
			SELECT entity FROM node WHERE parent = 0
			UNION ALL SELECT n.entity FROM reached r JOIN node n ON n.parent = r.entity)
		SELECT (SELECT count(*) FROM node), count(*) FROM reached`,
		func(s *sqlite3.Stmt) (bool, error) {
			if all, reached := s.ColumnInt64(0), s.ColumnInt64(1); all != reached {
				c.problem(corrupt("of %d nodes, %d are reachable from the root", all, reached))
			}
			return true, nil
		})
}

func (c *checker) versions() error {
	return c.view.conn.query(`SELECT `+versionColumns+versionJoin+`ORDER BY n.entity, n.revision`,
		func(s *sqlite3.Stmt) (bool, error) {
			var old Version
			c.counts.Versions++
			if err := scanVersion(s, &old); err != nil {
				return c.note(err)
			}
			if old.Until <= old.Revision {
				return c.note(corrupt("version %d of node %d ends at %d", old.Revision, old.Entity, old.Until))
			}
			return true, nil
		})
}

func (c *checker) attributes() error {
	return c.view.conn.query(`SELECT `+attributeColumns+`, entity FROM attribute`,
		func(s *sqlite3.Stmt) (bool, error) {
			_, err := scanAttribute(s, s.ColumnInt64(5))
			return c.note(err)
		})
}

func (c *checker) log() error {
	last := int64(0)
	return c.view.conn.query(`SELECT `+logColumns+` FROM log ORDER BY id`,
		func(s *sqlite3.Stmt) (bool, error) {
			c.counts.Transactions++
			id, record, err := c.view.conn.scanLog(s)
			if err != nil {
				return c.note(err)
			}
			t, err := DecodeRecord(record)
			if err != nil {
				return c.note(fmt.Errorf("transaction %d: %w", id, err))
			}
			if t.ID != id || id <= last {
				return c.note(corrupt("transaction %d: its record says %d, after %d", id, t.ID, last))
			}
			last = id
			err = c.notes(t)
			if errors.Is(err, ErrCorrupt) {
				return c.note(err)
			}
			return true, err
		})
}

// forgotten checks that the ranges of forgotten revisions are separate, each followed
// by a kept revision.
func (c *checker) forgotten() error {
	all, err := c.view.Gaps()
	if err != nil {
		return err
	}
	last := int64(0)
	for _, g := range all {
		record, found, err := c.view.RecordDigest(g.last + 1)
		switch {
		case err != nil:
			return err
		case g.first <= last:
			c.problem(corrupt("forgotten revisions from %d begin before %d", g.first, last))
		case !found:
			c.problem(corrupt("forgotten revisions from %d: revision %d after them is not in the log (%v)", g.first, g.last+1, record))
		}
		last = g.last + 1
	}
	return nil
}

// A disk that loses a write leaves an older page with a right checksum. The log and the notes have no
// index that would tell of it, so they are checked against each other. A forget depends on that: it
// would take a revision whose tag, run or policy is missing.

// notes checks that the rows of notes say what a transaction did.
func (c *checker) notes(t *Transaction) error {
	written := make(map[string][]byte)
	for i := range t.Facts {
		if t.Facts[i].Entity == Root {
			written[t.Facts[i].Attribute] = t.Facts[i].Value.Bytes
		}
	}
	for name, value := range written {
		note, err := c.view.At(t.ID).Annotation(name)
		if err != nil {
			return err
		}
		if !bytes.Equal(note.Value, value) {
			return corrupt("attribute %q of the root is not as transaction %d left it", name, t.ID)
		}
	}
	return nil
}

// logged checks that the log has each transaction that began or ended a version or a note.
func (c *checker) logged() error {
	return c.view.conn.query(`SELECT revision FROM version UNION SELECT until FROM version
		UNION SELECT revision FROM attribute WHERE entity = 0 EXCEPT SELECT id FROM log LIMIT 100`,
		func(s *sqlite3.Stmt) (bool, error) {
			return c.note(corrupt("transaction %d is not in the log", s.ColumnInt64(0)))
		})
}
