package catalog

import (
	"cmp"
	"slices"
	"time"

	"github.com/ncruces/go-sqlite3"
)

// Forgetting lists what is removed when all revisions but some are forgotten: the
// versions that no kept revision shows, the payloads that only these versions
// referenced, and the chunks that only these payloads had.
type Forgetting struct {
	Versions     int64 // of nodes
	Payloads     []Payload
	PayloadBytes int64
	Chunks       []Chunk
	ChunkBytes   int64
	Transactions int64   // removed entirely
	Shared       int64   // payloads of purged files that other files keep
	Spared       []int64 // rows of the payloads that stay only for Exceptions.Spare

	keep     []int64 // ascending
	gaps     Gaps    // as they will be
	affected map[int64]bool
	also     Also
	ofPurged map[int64]bool // their payloads
	// changes has the attribute facts of the entities with many rows, by transaction.
	changes map[int64]map[int64][]Fact
}

// Exceptions change what a forget does with payloads that no kept version references.
type Exceptions struct {
	Unnamed bool    // those that no file ever referenced go
	Release []int64 // as do these rows
	// Spare, if not nil, selects rows that stay all the same, unless a purged file had them.
	Spare func(payload int64) bool
}

// AttributePurge is written to the root directory by the commit of a purge, which changes the
// tree without a fact about it.
const AttributePurge = "stardust/purge"

// Also is what goes although kept revisions show it.
type Also struct {
	// Entities go from all revisions, the latest included. No other node may ever have been in one.
	Entities map[int64]bool
	// Versions are earlier ones of files. The version before each, if any, has the same place.
	Versions map[VersionID]bool
}

// VersionID names a version of a node.
type VersionID struct{ Entity, Revision int64 }

// rewrites reports whether kept revisions change.
func (a *Also) rewrites() bool { return len(a.Entities)+len(a.Versions) > 0 }

// stays reports whether an entity's version for the range [from, until) is kept.
func (f *Forgetting) stays(entity, from, until int64) bool {
	return !f.also.Entities[entity] && !f.also.Versions[VersionID{entity, from}] && f.keeps(from, until)
}

// keeps reports whether a kept revision is in the range [from, until).
func (f *Forgetting) keeps(from, until int64) bool {
	i, _ := slices.BinarySearch(f.keep, from)
	return i < len(f.keep) && f.keep[i] < until
}

// Forgetting computes what would be removed if only these revisions were kept:
// ascending, each a transaction's and readable, the last one among them. It fails while rows that
// say what is in use are damaged.
func (v *View) Forgetting(keep []int64, except Exceptions, also Also) (*Forgetting, error) {
	f := &Forgetting{keep: keep, affected: make(map[int64]bool), also: also, ofPurged: make(map[int64]bool), changes: make(map[int64]map[int64][]Fact)}
	if err := v.findGaps(f); err != nil {
		return f, err
	}
	candidates := make(map[int64]bool) // payloads
	if f.gaps != nil || also.rewrites() {
		if err := v.findVersions(f, candidates); err != nil {
			return nil, err
		}
	}
	for entity := range also.Entities {
		n, live, err := v.Node(entity)
		if err != nil {
			return nil, err
		}
		if f.affected[entity] = true; live {
			f.Versions++
		}
		if n.File {
			candidates[n.Payload], f.ofPurged[n.Payload] = true, true
		}
	}
	for _, id := range except.Release {
		candidates[id] = true
	}
	if except.Unnamed {
		if err := v.findUnnamed(candidates); err != nil {
			return nil, err
		}
	}
	for id := range candidates {
		named, err := v.namedStill(f, id)
		if err != nil {
			return nil, err
		}
		if named {
			delete(candidates, id)
		}
		if named && f.ofPurged[id] {
			f.Shared++
		}
		if !named && !f.ofPurged[id] && except.Spare != nil && except.Spare(id) {
			delete(candidates, id)
			f.Spared = append(f.Spared, id)
		}
	}
	return f, v.findPayloads(f, candidates, except.Unnamed)
}

// findGaps joins the existing gaps with the transactions that are not kept.
// When nothing is added, f.gaps stays nil.
func (v *View) findGaps(f *Forgetting) error {
	old, err := v.Gaps()
	if err != nil {
		return err
	}
	starts := slices.Clone(old)
	err = v.Times(func(id int64, at time.Time) bool {
		if _, kept := slices.BinarySearch(f.keep, id); !kept {
			starts = append(starts, gap{id, id, at})
		}
		return true
	})
	if err != nil {
		return err
	}
	slices.SortStableFunc(starts, func(a, b gap) int { return cmp.Compare(a.first, b.first) })
	var gaps Gaps
	for _, s := range starts {
		i, _ := slices.BinarySearch(f.keep, s.first)
		if i == len(f.keep) {
			return corrupt("revision %d is later than the last one", s.first)
		}
		s.last = f.keep[i] - 1
		if n := len(gaps); n == 0 || gaps[n-1].last != s.last {
			gaps = append(gaps, s)
		}
	}
	if !slices.Equal(gaps, old) {
		f.gaps = gaps
	}
	return nil
}

// findVersions finds the versions to remove, their nodes, and the payloads they
// reference.
func (v *View) findVersions(f *Forgetting, payloads map[int64]bool) error {
	err := v.conn.query(`SELECT `+versionColumns+versionJoin+`ORDER BY n.entity, n.revision`,
		func(s *sqlite3.Stmt) (bool, error) {
			var old Version
			if err := scanVersion(s, &old); err != nil {
				return false, err
			}
			if f.stays(old.Entity, old.Revision, old.Until) {
				return true, nil
			}
			f.Versions++
			f.affected[old.Entity] = true
			if old.File {
				payloads[old.Payload] = true
			}
			if old.File && f.also.Entities[old.Entity] {
				f.ofPurged[old.Payload] = true
			}
			return true, nil
		})
	if err != nil {
		return err
	}
	return v.conn.query(`SELECT revision, until FROM attribute WHERE entity = 0`, func(s *sqlite3.Stmt) (bool, error) {
		if !f.keeps(s.ColumnInt64(0), longUntil(s.ColumnInt64(1))) {
			f.affected[Root] = true
			return false, nil
		}
		return true, nil
	})
}

// findUnnamed adds the payloads that neither a node nor a version references. It reads
// the tables themselves, and namedStill reads their indexes: content is removed only if
// both agree.
func (v *View) findUnnamed(payloads map[int64]bool) error {
	return v.conn.query(`SELECT id FROM payload
		EXCEPT SELECT payload FROM node NOT INDEXED EXCEPT SELECT payload FROM version NOT INDEXED`,
		func(s *sqlite3.Stmt) (bool, error) {
			payloads[s.ColumnInt64(0)] = true
			return true, nil
		})
}

// namedStill reports whether a node or a kept version references a payload.
func (v *View) namedStill(f *Forgetting, payload int64) (named bool, err error) {
	err = v.conn.query(`SELECT entity FROM node WHERE payload = ?`, func(s *sqlite3.Stmt) (bool, error) {
		named = !f.also.Entities[s.ColumnInt64(0)]
		return !named, nil
	}, payload)
	if err != nil || named {
		return named, err
	}
	err = v.conn.query(`SELECT entity, revision, until FROM version WHERE payload = ?`, func(s *sqlite3.Stmt) (bool, error) {
		named = f.stays(s.ColumnInt64(0), s.ColumnInt64(1), s.ColumnInt64(2))
		return !named, nil
	}, payload)
	return named, err
}

// findPayloads lists the payloads to remove, and those of their chunks that no other
// payload has. With loose, the chunks of unfinished uploads and pushes, which none has, go too.
func (v *View) findPayloads(f *Forgetting, going map[int64]bool, loose bool) error {
	if len(going) == 0 && !loose {
		return nil
	}
	chunks := make(map[int64]bool)
	if loose {
		if err := v.Chunks(0, func(c *Chunk) bool { chunks[c.ID] = true; return true }); err != nil {
			return err
		}
	}
	var staying []Payload
	err := v.Payloads(0, func(p *Payload) bool {
		if going[p.ID] {
			f.Payloads = append(f.Payloads, *p)
			f.PayloadBytes += p.Size
		} else {
			staying = append(staying, *p)
		}
		return true
	})
	for i := range f.Payloads {
		if err == nil {
			err = v.eachEntry(&f.Payloads[i], func(chunk int64) { chunks[chunk] = true })
		}
	}
	for i := range staying {
		if err == nil {
			err = v.eachEntry(&staying[i], func(chunk int64) { delete(chunks, chunk) })
		}
	}
	if err != nil {
		return err
	}
	for id := range chunks {
		c, err := v.Chunk(id)
		if err != nil {
			return err
		}
		f.Chunks = append(f.Chunks, c)
		f.ChunkBytes += c.Kept()
	}
	slices.SortFunc(f.Chunks, func(a, b Chunk) int { return cmp.Compare(a.ID, b.ID) })
	return nil
}

// eachEntry calls fn with the row of every chunk of a payload.
func (v *View) eachEntry(p *Payload, fn func(chunk int64)) error {
	if p.Chunks == 1 && p.Chunk != 0 {
		fn(p.Chunk)
		return nil
	}
	for at := int64(0); at < p.Size; {
		segment, err := v.Segment(p, at)
		if err != nil {
			return err
		}
		for _, e := range segment.Entries {
			fn(e.Chunk)
		}
		at = segment.End()
	}
	return nil
}
