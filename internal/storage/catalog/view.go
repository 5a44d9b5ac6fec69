package catalog

import (
	"context"
	"math"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// LatestRevision is the revision of a View that shows the latest state.
const LatestRevision int64 = math.MaxInt64

// View reads the tables as of a revision, or as of [LatestRevision]. It must be used by one goroutine, and only within
// the callback that received it.
type View struct {
	conn *conn
	at   int64
}

// At returns a view of another revision, on the same snapshot of the tables. The revision must not have been
// forgotten.
func (v *View) At(revision int64) *View { return &View{v.conn, revision} }

// DropPageCache empties the connection's page cache, so that later queries read their pages from the file again.
func (v *View) DropPageCache() error { return v.conn.execAll(`PRAGMA shrink_memory`) }

// Interruptible calls read, and makes its queries fail with ctx's error soon after ctx has ended, also in the middle of a scan.
func (v *View) Interruptible(ctx context.Context, read func() error) error {
	if ctx.Done() == nil {
		return read()
	}
	return v.conn.interruptible(ctx, read)
}

// Node returns the node of an entity, and whether there is one.
func (v *View) Node(entity int64) (n Node, found bool, err error) {
	scan := func(s *sqlite3.Stmt) (bool, error) {
		found = true
		return false, scanNode(s, &n)
	}
	err = v.conn.query(selectNode, scan, entity)
	if err != nil || v.at == LatestRevision || found && n.Revision <= v.at {
		return n, found, err
	}
	return v.pastNode(entity)
}

// pastNode returns an entity's node at the view's revision from the table of past versions. It does not find a
// version that is still current.
func (v *View) pastNode(entity int64) (n Node, found bool, err error) {
	var old Version
	err = v.conn.query(`SELECT `+versionColumns+versionJoin+
		`WHERE n.entity = ?1 AND n.revision <= ?2 ORDER BY n.revision DESC LIMIT 1`,
		func(s *sqlite3.Stmt) (bool, error) {
			err := scanVersion(s, &old)
			found = old.Until > v.at
			return false, err
		}, entity, v.at)
	return old.Node, found, err
}

// Child returns a directory's child by name, and whether there is one.
func (v *View) Child(parent int64, name string) (n Node, found bool, err error) {
	err = v.conn.query(selectChild,
		func(s *sqlite3.Stmt) (bool, error) {
			found = true
			return false, scanNode(s, &n)
		}, parent, []byte(name))
	if err != nil || v.at == LatestRevision || found && n.Revision <= v.at {
		return n, found, err
	}
	return v.pastChild(parent, name)
}

// pastChild is pastNode for a name. In a kept revision only one node has a name. So the search ends at the newest
// version that a kept revision shows, even if that version has ended: no older one can have outlasted it.
func (v *View) pastChild(parent int64, name string) (n Node, found bool, err error) {
	err = v.pastVersionsOfName(parent, name, func(old *Version) (bool, error) {
		if old.Until > v.at {
			n, found = old.Node, true
			return false, nil
		}
		shownFrom, err := v.FirstKeptAtOrAfter(old.Revision)
		return shownFrom >= old.Until, err
	})
	return n, found, err
}

// pastVersionsOfName calls fn with the ended versions that had a name in a directory and began by the view's revision,
// the newest first, until fn returns false or an error.
func (v *View) pastVersionsOfName(parent int64, name string, fn func(*Version) (bool, error)) error {
	return v.conn.query(`SELECT `+versionColumns+versionJoin+
		`WHERE n.parent = ?1 AND n.name = ?2 AND n.revision <= ?3 ORDER BY n.revision DESC`,
		func(s *sqlite3.Stmt) (bool, error) {
			var old Version
			if err := scanVersion(s, &old); err != nil {
				return false, err
			}
			return fn(&old)
		}, parent, []byte(name), v.at)
}

// FilesWithPayload calls fn with the entity of each file whose content is the payload with the given row id, until fn
// returns false. The entities ascend, and are greater than after.
func (v *View) FilesWithPayload(payload, after int64, fn func(entity int64) bool) error {
	row := func(s *sqlite3.Stmt) (bool, error) { return fn(s.ColumnInt64(0)), nil }
	if v.at == LatestRevision {
		return v.conn.query(`SELECT entity FROM node WHERE payload = ? AND entity > ? ORDER BY entity`,
			row, payload, after)
	}
	return v.conn.query(`SELECT entity FROM node
			WHERE payload = ?1 AND entity > ?2 AND revision <= ?3
		UNION ALL SELECT entity FROM version
			WHERE payload = ?1 AND entity > ?2 AND revision <= ?3 AND until > ?3
		ORDER BY entity`, row, payload, after, v.at)
}

// Payload returns a published payload by digest, and whether there is one. Payloads are not versioned, so a view of
// a past revision also finds payloads that were published later.
func (v *View) Payload(digest digest.Digest) (p Payload, found bool, err error) {
	err = v.conn.query(`SELECT `+payloadColumns+` FROM payload `+whereDigest,
		func(s *sqlite3.Stmt) (bool, error) {
			found = true
			p.ID = s.ColumnInt64(5)
			return false, scanPayload(s, &p, 0)
		}, digest[:])
	if found && err == nil && p.Digest != digest {
		err = corrupt("payload row %d: the index names another digest", p.ID)
	}
	return p, found, err
}

// Payloads calls fn with every payload of a row id greater than after,
// ascending, until fn returns false.
func (v *View) Payloads(after int64, fn func(*Payload) bool) error {
	return v.conn.query(`SELECT `+payloadColumns+` FROM payload WHERE id > ? ORDER BY id`,
		func(s *sqlite3.Stmt) (bool, error) {
			p := Payload{ID: s.ColumnInt64(5)}
			if err := scanPayload(s, &p, 0); err != nil {
				return false, err
			}
			return fn(&p), nil
		}, after)
}

// Segment returns the segment of a payload's manifest that contains the byte at offset. If there is no such
// segment, the error wraps ErrCorrupt.
func (v *View) Segment(p *Payload, offset int64) (*Segment, error) {
	if p.ChunkCount == 1 && p.SingleChunkID != 0 {
		return &Segment{Entries: []ChunkRef{{p.SingleChunkID, p.Size}}}, nil
	}
	var segment *Segment
	err := v.conn.query(`SELECT start, entries, crc FROM manifest
		WHERE payload = ? AND start <= ? ORDER BY start DESC LIMIT 1`,
		func(s *sqlite3.Stmt) (bool, error) {
			start, entries := s.ColumnInt64(0), s.ColumnRawBlob(1)
			if segmentChecksum(p.ID, start, entries).sum() != s.ColumnInt64(2) {
				return false, corrupt("manifest of payload row %d: row checksum differs", p.ID)
			}
			decoded, err := decodeEntries(entries, start)
			segment = &Segment{start, decoded}
			return false, err
		}, p.ID, offset)
	if err != nil {
		return nil, err
	}
	if segment == nil || segment.End() <= offset || segment.End() > p.Size {
		return nil, corrupt("manifest of payload row %d: no chunk holds byte %d of %d", p.ID, offset, p.Size)
	}
	return segment, nil
}

// Chunk returns a chunk by row id. If the chunk is missing, the error wraps ErrCorrupt.
func (v *View) Chunk(id int64) (Chunk, error) {
	var c Chunk
	found := false
	err := v.conn.query(selectChunks+`WHERE id = ?`,
		func(s *sqlite3.Stmt) (bool, error) {
			found = true
			return false, scanChunk(s, &c)
		}, id)
	if err == nil && !found {
		err = corrupt("chunk row %d is missing", id)
	}
	return c, err
}

// ChunkByDigest returns a chunk by digest, and whether it is stored.
func (v *View) ChunkByDigest(digest digest.Digest) (c Chunk, found bool, err error) {
	err = v.conn.query(chunkByDigest,
		func(s *sqlite3.Stmt) (bool, error) {
			found = true
			return false, scanChunk(s, &c)
		}, digest[:])
	if found && err == nil && c.Digest != digest {
		err = corrupt("chunk row %d: the index names another digest", c.ID)
	}
	return c, found, err
}

// Chunks calls fn with every stored chunk of a row id greater than after,
// ascending, until fn returns false.
func (v *View) Chunks(after int64, fn func(*Chunk) bool) error {
	return v.queryChunks(selectChunks+`WHERE id > ? ORDER BY id`, after, fn)
}

// NewestChunks calls fn with the stored chunks in descending order of row id, until fn returns false.
func (v *View) NewestChunks(fn func(*Chunk) bool) error {
	var c Chunk
	return v.conn.query(selectChunks+`ORDER BY id DESC`,
		func(s *sqlite3.Stmt) (bool, error) {
			if err := scanChunk(s, &c); err != nil {
				return false, err
			}
			return fn(&c), nil
		})
}

// CopyTo copies all tables in the view's snapshot to the SQLite database at dsn, replacing that database's content.
func (v *View) CopyTo(dsn string) error {
	return translateError(v.conn.call(func() error { return v.conn.sqlite.Backup("main", dsn) }))
}
