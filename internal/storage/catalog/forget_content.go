package catalog

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// findContent lists those of some payloads that nothing references any more, and those of their
// chunks that no other payload has.
func (v *View) findContent(f *Forgetting, going map[int64]bool, except Exceptions) error {
	for _, id := range except.Release {
		going[id] = true
	}
	if except.Unnamed {
		if err := v.findUnnamed(going); err != nil {
			return err
		}
	}
	for _, id := range slices.Sorted(maps.Keys(going)) {
		named, err := v.namedStill(f, id)
		if err != nil {
			return err
		}
		switch {
		case named && f.ofPurged[id]:
			f.Shared++
			delete(going, id)
		case named:
			delete(going, id)
		case !f.ofPurged[id] && except.Spare != nil && except.Spare(id):
			f.Spared = append(f.Spared, id)
			delete(going, id)
		}
	}
	if err := v.findPayloads(f, going); err != nil {
		return err
	}
	if err := v.findChunks(f, going, except.Loose); err != nil {
		return err
	}
	return v.findKeepers(f, going)
}

// findUnnamed adds the payloads that neither a node nor a version references.
func (v *View) findUnnamed(payloads map[int64]bool) error {
	return v.conn.query(`SELECT id FROM payload
		EXCEPT SELECT payload FROM node NOT INDEXED EXCEPT SELECT payload FROM version NOT INDEXED`,
		func(s *sqlite3.Stmt) (bool, error) {
			payloads[s.ColumnInt64(0)] = true
			return true, nil
		})
}

// Unnamed returns the payloads that nothing references, after all that a file got up to a revision. Each is
// true unless it is temporary.
func (v *View) Unnamed(revision int64) (map[digest.Digest]bool, error) {
	rows := make(map[int64]bool)
	last, err := v.conn.number(`SELECT max(payload) FROM
		(SELECT payload, revision FROM node UNION ALL SELECT payload, revision FROM version) WHERE revision <= ?`, revision)
	if err := cmp.Or(err, v.findUnnamed(rows)); err != nil {
		return nil, err
	}
	maps.DeleteFunc(rows, func(row int64, _ bool) bool { return row <= last })
	unnamed := make(map[digest.Digest]bool)
	for row := range rows {
		p, _, errFind := v.FindPayload(row)
		temporary, err := v.IsTemporary(p.Digest)
		if err := cmp.Or(errFind, err); err != nil {
			return nil, err
		}
		unnamed[p.Digest] = !temporary
	}
	return unnamed, nil
}

// namedStill reports whether a node or a kept version references a payload.
func (v *View) namedStill(f *Forgetting, payload int64) (named bool, err error) {
	err = v.conn.query(`SELECT entity, revision FROM node WHERE payload = ?`, func(s *sqlite3.Stmt) (bool, error) {
		named = !f.also.Purges(VersionID{s.ColumnInt64(0), s.ColumnInt64(1)})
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

// findPayloads lists the rows of the payloads that go.
func (v *View) findPayloads(f *Forgetting, going map[int64]bool) error {
	for _, id := range slices.Sorted(maps.Keys(going)) {
		p, found, err := v.FindPayload(id)
		if err != nil || !found {
			return cmp.Or(err, corrupt("payload row %d is missing", id))
		}
		f.Payloads = append(f.Payloads, p)
		f.PayloadBytes += p.Size
	}
	return nil
}

// findChunks lists the chunks that only the payloads that go have. With loose, the chunks that no
// payload has go too.
func (v *View) findChunks(f *Forgetting, going map[int64]bool, loose bool) error {
	chunks := make(map[int64]bool)
	if loose {
		// Most chunks are a payload's only one.
		err := v.conn.query(`SELECT id FROM chunk EXCEPT SELECT chunk FROM payload`, func(s *sqlite3.Stmt) (bool, error) {
			chunks[s.ColumnInt64(0)] = true
			return true, nil
		})
		if err != nil {
			return err
		}
	}
	// Two payloads that are the same one chunk would be one payload. So the chunk of a small
	// file can be shared only with a manifest.
	withSingles := false
	for i := range f.Payloads {
		p := &f.Payloads[i]
		withSingles = withSingles || p.Chunk == 0 && p.Size > 0
		if err := v.eachEntry(p, func(chunk int64) { chunks[chunk] = true }); err != nil {
			return err
		}
	}
	err := v.eachUse(chunks, withSingles, func(payload, chunk int64) {
		if !going[payload] {
			delete(chunks, chunk)
		}
	})
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(chunks)) {
		c, err := v.Chunk(id)
		if err != nil {
			return err
		}
		f.Chunks = append(f.Chunks, c)
		f.ChunkBytes += c.Kept()
	}
	return nil
}

// LooseBytes returns the size of the chunks that no payload has.
func (v *View) LooseBytes() (size int64, _ error) {
	var f Forgetting
	err := v.findChunks(&f, nil, true)
	for i := range f.Chunks {
		size += f.Chunks[i].Size
	}
	return size, err
}

// findKeepers finds the payloads that stay and have chunks of purged files.
func (v *View) findKeepers(f *Forgetting, going map[int64]bool) error {
	chunks := make(map[int64]bool)
	for id := range f.ofPurged {
		p, found, err := v.FindPayload(id)
		if err != nil || !found {
			return cmp.Or(err, corrupt("payload row %d is missing", id))
		}
		if err := v.eachEntry(&p, func(chunk int64) { chunks[chunk] = true }); err != nil {
			return err
		}
	}
	f.Keepers = make(map[int64]map[int64]bool)
	return v.eachUse(chunks, true, func(payload, chunk int64) {
		if !going[payload] {
			addTo(f.Keepers, payload, chunk)
		}
	})
}

// addTo adds a member to one of several sets.
func addTo(sets map[int64]map[int64]bool, key, member int64) {
	if sets[key] == nil {
		sets[key] = make(map[int64]bool)
	}
	sets[key][member] = true
}

// eachUse calls fn with each of some chunks and each manifest's payload that has it. With singles
// it also finds the payloads that are just that chunk. fn may delete from chunks.
func (v *View) eachUse(chunks map[int64]bool, singles bool, fn func(payload, chunk int64)) error {
	if len(chunks) == 0 {
		return nil
	}
	err := v.eachSharer(chunks, fn)
	if err != nil || !singles {
		return err
	}
	for id := range chunks {
		c, err := v.Chunk(id)
		if err != nil {
			return err
		}
		// Such a payload has its chunk's digest.
		err = v.conn.query(`SELECT id FROM payload `+byDigest+` AND chunk = ?2`, func(s *sqlite3.Stmt) (bool, error) {
			fn(s.ColumnInt64(0), id)
			return true, nil
		}, c.Digest[:], id)
		if err != nil {
			return err
		}
	}
	return nil
}

// eachEntry calls fn with the row of every chunk of a payload.
func (v *View) eachEntry(p *Payload, fn func(chunk int64)) error {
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

// KeptFrom is [View.KeptFrom] after the forgetting.
func (f *Forgetting) KeptFrom(revision int64) int64 { return f.gaps.KeptFrom(revision) }

// Namer returns a version that references a payload and that a forgetting keeps, and whether there
// is one. It prefers a present file.
func (v *View) Namer(f *Forgetting, payload int64) (id VersionID, found bool, err error) {
	err = v.conn.query(`SELECT entity, revision, ?2 FROM node WHERE payload = ?1
		UNION ALL SELECT entity, revision, until FROM version WHERE payload = ?1`,
		func(s *sqlite3.Stmt) (bool, error) {
			id = VersionID{s.ColumnInt64(0), s.ColumnInt64(1)}
			found = f.stays(id.Entity, id.Revision, s.ColumnInt64(2))
			return !found, nil
		}, payload, Live)
	return id, found, err
}
