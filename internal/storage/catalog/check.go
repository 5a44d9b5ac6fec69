package catalog

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"

	"github.com/ncruces/go-sqlite3"
)

// Counts holds the number of rows of each kind that a check has read.
type Counts struct {
	Payloads, Nodes, Versions, Transactions int64
}

// Check verifies every row's checksum, and checks the rows against each other. It calls problem for each defect,
// and continues if it can. It returns an error only if the check itself could not finish, for example because ctx
// ended.
func (v *View) Check(ctx context.Context, problem func(error)) (Counts, error) {
	if err := v.CheckPages(ctx, problem); err != nil {
		return Counts{}, err
	}
	return v.CheckRows(ctx, problem)
}

// CheckPages runs the part of Check that SQLite performs: it verifies the b-trees, and each index against its
// table.
func (v *View) CheckPages(ctx context.Context, problem func(error)) error {
	c := checker{view: v, reportProblem: problem}
	return c.run(ctx, c.checkIntegrity)
}

// CheckRows runs the part of Check that CheckPages omits: it verifies row checksums and the references between
// rows.
func (v *View) CheckRows(ctx context.Context, problem func(error)) (Counts, error) {
	sound := true
	c := checker{view: v, reportProblem: func(err error) {
		sound = false
		problem(err)
	}}
	err := c.run(ctx, c.checkPayloads, c.checkNodes, c.checkTree, c.checkVersions, c.checkAttributes,
		c.checkLog, c.checkGaps, c.checkJournal, c.checkSettings, c.checkLocations)
	if err == nil && sound { // otherwise the remaining checks would only report the same damage again
		err = c.run(ctx, c.checkTotals, c.checkLogIsComplete, c.checkTerms)
	}
	return c.counts, err
}

// CheckHistory runs the checks that can fail even though every transaction was applied without error. It verifies
// that the nodes form a tree, that versions end after they begin, and that the forgotten ranges are valid.
func (v *View) CheckHistory(ctx context.Context, problem func(error)) error {
	c := checker{view: v, reportProblem: problem}
	return c.run(ctx, c.checkTree, c.checkVersions, c.checkGaps)
}

// CheckNoChunkIsMissing compares the chunk table with the index and the payload rows that refer to it. A disk that
// lost a write leaves an older page with a valid checksum. The records of the chunks missing from that page would
// be mistaken for free space. The error wraps ErrCorrupt.
func (v *View) CheckNoChunkIsMissing() error {
	const (
		// tally combines the count and the sum of the ids in one number. An older page may have the same number of
		// rows, but their ids are then smaller.
		tally   = `SELECT coalesce(sum(id + (1 << 32)), 0) FROM `
		rows    = tally + `chunk NOT INDEXED`
		entries = tally + `chunk INDEXED BY chunk_digest`
		singles = tally + `(SELECT chunk AS id FROM payload)`
		own     = ` WHERE ` + hasOwnDigestSQL
	)
	version, err := v.conn.version()
	if err != nil {
		return err
	}
	query := `SELECT (` + rows + `) = (` + entries + `)`
	if version >= sharedDigestVersion { // the first CASE branch is fast, and holds if every single-chunk payload lends its digest
		query = `SELECT CASE WHEN (` + rows + `) = (` + entries + own + `) + (` + singles + `) THEN 1
			ELSE (` + rows + own + `) = (` + entries + own + `)
			AND (SELECT count(p.chunk) = count(c.id) FROM payload p LEFT JOIN chunk c ON c.id = p.chunk) END`
	}
	complete, err := v.conn.queryInt(query)
	if err == nil && complete == 0 {
		return corrupt("rows of chunks are missing")
	}
	return err
}

// FirstProblem runs Check and returns the first defect that it finds, or nil if the tables are intact.
func (v *View) FirstProblem(ctx context.Context) (first error) {
	_, err := v.Check(ctx, func(problem error) { first = cmp.Or(first, problem) })
	return errors.Join(first, err)
}

// CheckLatest checks the latest state of the tables, and returns the first defect that it finds, or nil.
func (c *Catalog) CheckLatest(ctx context.Context) error {
	return c.Read(ctx, LatestRevision, func(v *View) error { return v.FirstProblem(ctx) })
}

// run runs the given checks in order. It reports corruption as a problem and continues, and stops at any other
// error.
func (c *checker) run(ctx context.Context, steps ...func() error) error {
	for _, step := range steps {
		err := c.view.conn.interruptible(ctx, step) // checking large tables takes long
		if errors.Is(err, ErrCorrupt) {
			c.reportProblem(err)
			continue
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checker holds the state of one consistency check. Each of its check methods covers one table or one rule.
type checker struct {
	view          *View
	reportProblem func(error)
	counts        Counts
	expectedTerms termSum // what the index of terms should have
}

// reportAndContinue reports err, if it is not nil, as a defect of one row. Its results tell conn.query to continue
// the scan.
func (c *checker) reportAndContinue(err error) (bool, error) {
	if err != nil {
		c.reportProblem(err)
	}
	return true, nil
}

// checkIntegrity runs SQLite's integrity_check, which reads every page.
func (c *checker) checkIntegrity() error {
	// SQLite's check looks up each payload in the digest index, whose order is random, so it needs a large page
	// cache.
	if err := c.view.conn.execAll(setBulkCacheSize); err != nil {
		return err
	}
	defer func() { _ = c.view.conn.execAll(setUsualCacheSize) }() // if this fails, the larger cache does no harm
	return c.view.conn.query(`PRAGMA integrity_check(100)`, func(s *sqlite3.Stmt) (bool, error) {
		if text := s.ColumnText(0); text != "ok" {
			c.reportProblem(corrupt("tables: %s", text))
		}
		return true, nil
	})
}

func (c *checker) checkPayloads() error {
	var all []Payload
	for after := int64(0); ; {
		all = all[:0]
		err := c.view.conn.query(`SELECT `+payloadColumns+` FROM payload WHERE id > ? ORDER BY id LIMIT 1000`,
			func(s *sqlite3.Stmt) (bool, error) {
				p := Payload{ID: s.ColumnInt64(5)}
				after = p.ID
				if err := scanPayload(s, &p, 0); err != nil {
					return c.reportAndContinue(err)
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
		only, err := c.view.SingleChunksOf(rows)
		if err != nil {
			return err
		}
		for i := range all {
			if all[i].ChunkCount == 1 && only[i].ID != 0 && only[i].Size == all[i].Size {
				continue
			}
			if err := c.checkPayload(&all[i]); err != nil {
				if !errors.Is(err, ErrCorrupt) {
					return err
				}
				c.reportProblem(fmt.Errorf("payload %v: %w", all[i].Digest, err))
			}
		}
		if len(all) == 0 {
			return nil
		}
	}
}

// checkPayload checks that the chunks in a payload's manifest exist, and that their sizes and count match the
// payload.
func (c *checker) checkPayload(p *Payload) error {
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
	if chunks != p.ChunkCount {
		return corrupt("%d chunks, not %d", chunks, p.ChunkCount)
	}
	return nil
}

func (c *checker) checkNodes() error {
	return c.view.conn.query(`SELECT `+nodeColumns+nodeJoin+`ORDER BY n.entity`,
		func(s *sqlite3.Stmt) (bool, error) {
			var n Node
			c.counts.Nodes++
			return c.reportAndContinue(scanNode(s, &n))
		})
}

// checkTree checks that every node is connected to the root by directories that
// exist.
func (c *checker) checkTree() error {
	complain := func(format string) func(*sqlite3.Stmt) (bool, error) {
		return func(s *sqlite3.Stmt) (bool, error) {
			return c.reportAndContinue(corrupt(format, s.ColumnInt64(0), s.ColumnInt64(1)))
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
				c.reportProblem(corrupt("of %d nodes, %d are reachable from the root", all, reached))
			}
			return true, nil
		})
}

func (c *checker) checkVersions() error {
	return c.view.conn.query(`SELECT `+versionColumns+versionJoin+`ORDER BY n.entity, n.revision`,
		func(s *sqlite3.Stmt) (bool, error) {
			var old Version
			c.counts.Versions++
			if err := scanVersion(s, &old); err != nil {
				return c.reportAndContinue(err)
			}
			if old.Until <= old.Revision {
				return c.reportAndContinue(corrupt("version %d of node %d ends at %d", old.Revision, old.Entity, old.Until))
			}
			return true, nil
		})
}

func (c *checker) checkAttributes() error {
	c.expectedTerms.seed = maphash.MakeSeed()
	hasIndexes, errState := c.view.HasIndexes()
	err := c.view.conn.query(`SELECT `+attributeColumns+`, entity FROM attribute`,
		func(s *sqlite3.Stmt) (bool, error) {
			entity := s.ColumnInt64(5)
			a, err := scanAttribute(s, entity)
			if hasIndexes && isIndexed(entity, &a) {
				for _, term := range c.view.conn.terms(a.Name, a.Value) {
					c.expectedTerms.add(term, entity)
				}
			}
			return c.reportAndContinue(err)
		})
	return cmp.Or(err, errState)
}

func (c *checker) checkLog() error {
	last := int64(0)
	return c.view.conn.query(`SELECT `+logColumns+` FROM log ORDER BY id`,
		func(s *sqlite3.Stmt) (bool, error) {
			c.counts.Transactions++
			id, record, err := c.view.conn.scanLog(s)
			if err != nil {
				return c.reportAndContinue(err)
			}
			t, err := DecodeRecord(record)
			if err != nil {
				return c.reportAndContinue(fmt.Errorf("transaction %d: %w", id, err))
			}
			if t.ID != id || id <= last {
				return c.reportAndContinue(corrupt("transaction %d: its record says %d, after %d", id, t.ID, last))
			}
			last = id
			err = c.checkAnnotations(t)
			if errors.Is(err, ErrCorrupt) {
				return c.reportAndContinue(err)
			}
			return true, err
		})
}

// checkGaps checks that the ranges of forgotten revisions do not overlap or touch, and that a kept revision follows
// each range.
func (c *checker) checkGaps() error {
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
			c.reportProblem(corrupt("forgotten revisions from %d begin before %d", g.first, last))
		case !found:
			c.reportProblem(corrupt("forgotten revisions from %d: revision %d after them is not in the log (%v)", g.first, g.last+1, record))
		}
		last = g.last + 1
	}
	return nil
}

// A disk that loses a write leaves an older page with a valid checksum. The transaction log and the annotations
// have no index that would reveal such a page, so they are checked against each other. A forget depends on this
// check: it would delete a revision whose tag, run info or policy is missing.

// checkAnnotations checks that the annotation rows hold the values that transaction t wrote.
func (c *checker) checkAnnotations(t *Transaction) error {
	written := make(map[string][]byte)
	for i := range t.Facts {
		if t.Facts[i].Entity == Root {
			written[t.Facts[i].Attribute] = t.Facts[i].Value.Bytes
		}
	}
	for name, value := range written {
		annotation, err := c.view.At(t.ID).Annotation(name)
		if err != nil {
			return err
		}
		if !bytes.Equal(annotation.Value, value) {
			return corrupt("attribute %q of the root is not as transaction %d left it", name, t.ID)
		}
	}
	return nil
}

// checkLogIsComplete checks that the transaction log contains every transaction that began or ended a past version,
// or wrote an annotation.
func (c *checker) checkLogIsComplete() error {
	return c.view.conn.query(`SELECT revision FROM version UNION SELECT until FROM version
		UNION SELECT revision FROM attribute WHERE entity = 0 EXCEPT SELECT id FROM log LIMIT 100`,
		func(s *sqlite3.Stmt) (bool, error) {
			return c.reportAndContinue(corrupt("transaction %d is not in the log", s.ColumnInt64(0)))
		})
}
