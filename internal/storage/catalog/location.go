package catalog

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/ncruces/go-sqlite3"
)

// A file may hold only some of its chunks; the others are stored in packs in the bucket
// that it replicates. To find them, it records the location of every chunk in the
// bucket.

// SettingKeep is the setting of how much of the content a partial file keeps.
const SettingKeep = "keep"

// PackEntry says where in a pack a chunk's bytes are stored.
type PackEntry struct {
	Chunk  int64 // row id
	Offset int64 // in the pack
	Stored int64 // size as stored in the pack
	Codec  byte
}

// PackLocations are the locations of some chunks in one pack.
type PackLocations struct {
	Pack   [16]byte    // its name
	Size   int64       // of the pack
	Chunks []PackEntry // ascending by row
}

// Find returns the place of a chunk, and whether it is among them.
func (p *PackLocations) Find(chunk int64) (at PackEntry, found bool) {
	i, found := slices.BinarySearchFunc(p.Chunks, chunk, func(at PackEntry, row int64) int { return cmp.Compare(at.Chunk, row) })
	if found {
		at = p.Chunks[i]
	}
	return at, found
}

// placesTogether is how many places one row has at most.
const placesTogether = 1024

const placeTable = `
CREATE TABLE IF NOT EXISTS place(
	first  INTEGER PRIMARY KEY,
	pack   BLOB NOT NULL,
	size   INTEGER NOT NULL,
	chunks BLOB NOT NULL,
	crc    INTEGER NOT NULL
) STRICT;
`

func placeSum(first, size int64, pack, chunks []byte) *rowsum {
	return newRowsum('k').ints(first, size).bytes(pack).bytes(chunks)
}

func encodePlaces(places []PackEntry) (b []byte) {
	last := places[0].Chunk
	for _, p := range places {
		b = binary.AppendUvarint(b, uint64(p.Chunk-last))
		b = binary.AppendUvarint(b, uint64(p.Offset))
		b = binary.AppendUvarint(b, uint64(p.Stored))
		b = append(b, p.Codec)
		last = p.Chunk
	}
	return b
}

// decodePlaces decodes the column chunks of a row. Each place lies within the pack.
func decodePlaces(b []byte, first, size int64) ([]PackEntry, error) {
	places := make([]PackEntry, 0, min(placesTogether, len(b)/4))
	d := recordDecoder{b: b}
	for last := first; len(d.b) > 0; {
		step, offset, stored, codec := d.uvarint(), d.uvarint(), d.uvarint(), d.byte()
		if d.bad || len(places) == placesTogether || (step == 0) != (len(places) == 0) || step >= uint64(forever-last) ||
			stored == 0 || stored > uint64(size) || offset > uint64(size)-stored {
			return nil, corrupt("malformed place of a chunk")
		}
		last += int64(step)
		places = append(places, PackEntry{last, int64(offset), int64(stored), codec})
	}
	if len(places) == 0 {
		return nil, corrupt("empty list of chunk places")
	}
	return places, nil
}

// MakePartial turns the tables into those of a file that may lack chunks, and
// sets how many it keeps. Earlier software refuses it from then on.
func (t *Tx) MakePartial(keep string) error {
	if err := t.shorten(); err != nil {
		return err
	}
	if err := translate(t.conn.sq.Exec(placeTable)); err != nil {
		return err
	}
	if err := t.SetSetting(SettingKeep, keep); err != nil {
		return err
	}
	return t.raise(partialVersion, setPartialVersion)
}

// MakeWhole is the reverse of MakePartial, for a file that lacks none.
func (t *Tx) MakeWhole() error {
	if partial, err := t.IsPartial(); err != nil || !partial {
		return err
	}
	totals, err := t.ChunkTotals()
	if err == nil && totals.Missing > 0 {
		err = corrupt("%d chunks are missing from tables that should be complete", totals.Missing)
	}
	if err != nil {
		return err
	}
	if err := t.conn.exec(`DELETE FROM setting WHERE name = ?`, []byte(SettingKeep)); err != nil {
		return err
	}
	if err := cmp.Or(t.conn.execAll(`DROP TABLE place`), t.endLive()); err != nil {
		return err
	}
	if version, err := t.version(); err != nil || version != partialVersion {
		return err
	}
	t.tables = 0
	return t.conn.execAll(setShortVersion)
}

// IsPartial reports whether the file may lack chunks.
func (v *View) IsPartial() (bool, error) { return v.hasTable(`place`) }

// PutLocations records the locations of chunks in a pack, instead of those known so far. The
// file must be partial.
func (t *Tx) PutLocations(p *PackLocations) error {
	for run := range slices.Chunk(p.Chunks, placesTogether) {
		first, chunks := run[0].Chunk, encodePlaces(run)
		if err := t.conn.exec(`DELETE FROM place WHERE first BETWEEN ? AND ?`, first, run[len(run)-1].Chunk); err != nil {
			return err
		}
		err := t.conn.exec(`INSERT INTO place(first, pack, size, chunks, crc) VALUES(?, ?, ?, ?, ?)`,
			first, p.Pack[:], p.Size, chunks, placeSum(first, p.Size, p.Pack[:], chunks).sum())
		if err != nil {
			return err
		}
	}
	return nil
}

const placeColumns = `first, size, pack, chunks, crc`

func scanPlaces(s *sqlite3.Stmt) (*PackLocations, error) {
	first, size := s.ColumnInt64(0), s.ColumnInt64(1)
	pack, chunks := s.ColumnRawBlob(2), s.ColumnRawBlob(3)
	p := &PackLocations{Size: size}
	if len(pack) != len(p.Pack) || size < 0 || placeSum(first, size, pack, chunks).sum() != s.ColumnInt64(4) {
		return nil, corrupt("places of chunks from row %d on: row checksum differs", first)
	}
	copy(p.Pack[:], pack)
	var err error
	p.Chunks, err = decodePlaces(chunks, first, size)
	return p, err
}

// LocationsOf returns the location of a chunk, along with others in the same pack, or nil
// if it is unknown. The file must be partial.
func (v *View) LocationsOf(chunk int64) (p *PackLocations, err error) {
	err = v.conn.query(`SELECT `+placeColumns+` FROM place WHERE first <= ? ORDER BY first DESC LIMIT 1`,
		func(s *sqlite3.Stmt) (bool, error) {
			p, err = scanPlaces(s)
			return false, err
		}, chunk)
	if err != nil || p == nil {
		return nil, err
	}
	if _, found := p.Find(chunk); !found {
		return nil, nil
	}
	return p, nil
}

// LastLocated returns the last chunk whose place is known, or 0. The file must be
// partial.
func (v *View) LastLocated() (chunk int64, err error) {
	err = v.conn.query(`SELECT `+placeColumns+` FROM place ORDER BY first DESC LIMIT 1`,
		func(s *sqlite3.Stmt) (bool, error) {
			p, err := scanPlaces(s)
			if err == nil {
				chunk = p.Chunks[len(p.Chunks)-1].Chunk
			}
			return false, err
		})
	return chunk, err
}

// LocalChunks is Chunks restricted to the chunks that the file has.
func (v *View) LocalChunks(after int64, fn func(*Chunk) bool) error {
	return v.someChunks(selectChunks+`WHERE id > ? AND offset > 0 ORDER BY id`, after, fn)
}

// MissingChunks is Chunks restricted to the chunks that the file lacks.
func (v *View) MissingChunks(after int64, fn func(*Chunk) bool) error {
	return v.someChunks(selectChunks+`WHERE id > ? AND offset = 0 ORDER BY id`, after, fn)
}

func (v *View) someChunks(query string, after int64, fn func(*Chunk) bool) error {
	var c Chunk
	return v.conn.query(query, func(s *sqlite3.Stmt) (bool, error) {
		if err := scanChunk(s, &c); err != nil {
			return false, err
		}
		return fn(&c), nil
	}, after)
}

// Evict notes that the file no longer has a chunk, if its record is still the
// one at an offset and its place is known, and reports whether it did.
func (t *Tx) Evict(id, offset int64) (bool, error) {
	c, found, err := t.FindChunk(id)
	if err != nil || !found || c.Offset != offset {
		return false, err
	}
	places, err := t.LocationsOf(id)
	if err != nil || places == nil {
		return false, err
	}
	return true, t.MoveChunk(id, 0, c.Size)
}

// places checks the rows of places, and that everything that the file lacks has one.
func (c *checker) places() error {
	if partial, err := c.view.IsPartial(); err != nil || !partial {
		return err
	}
	err := c.view.conn.query(`SELECT `+placeColumns+` FROM place`, func(s *sqlite3.Stmt) (bool, error) {
		_, err := scanPlaces(s)
		return c.note(err)
	})
	if err != nil {
		return err
	}
	known := new(PackLocations)
	var inner error
	err = c.view.MissingChunks(0, func(chunk *Chunk) bool {
		if _, found := known.Find(chunk.ID); found {
			return true
		}
		if known, inner = c.view.LocationsOf(chunk.ID); inner != nil {
			return false
		}
		if known == nil {
			known = new(PackLocations)
			c.problem(corrupt("chunk %v is neither in the file nor known to be in a bucket", chunk.Digest))
		}
		return true
	})
	if inner != nil {
		return inner
	}
	return err
}

// Location is where a bucket has a chunk.
type Location struct {
	Pack [16]byte
	Size int64 // of the pack
	PackEntry
}

// Relocate writes the places of a partial file's chunks anew: what find returns, or else what
// was known. Places of chunks that are gone are dropped. find may be nil. A file that is not
// partial stays as it is.
func (t *Tx) Relocate(find func(*Chunk) (Location, bool)) error {
	if partial, err := t.IsPartial(); err != nil || !partial {
		return err
	}
	var old, runs []*PackLocations
	err := t.conn.query(`SELECT `+placeColumns+` FROM place ORDER BY first`, func(s *sqlite3.Stmt) (bool, error) {
		p, err := scanPlaces(s)
		old = append(old, p)
		return true, err
	})
	if err != nil {
		return err
	}
	err = t.Chunks(0, func(c *Chunk) bool {
		var at Location
		found := false
		if find != nil {
			at, found = find(c)
		}
		for len(old) > 1 && old[1].Chunks[0].Chunk <= c.ID {
			old = old[1:]
		}
		if !found && len(old) > 0 {
			at.Pack, at.Size = old[0].Pack, old[0].Size
			at.PackEntry, found = old[0].Find(c.ID)
		}
		if !found {
			return true
		}
		if n := len(runs); n == 0 || runs[n-1].Pack != at.Pack {
			runs = append(runs, &PackLocations{Pack: at.Pack, Size: at.Size})
		}
		run := runs[len(runs)-1]
		run.Chunks = append(run.Chunks, at.PackEntry)
		return true
	})
	if err == nil {
		err = t.conn.exec(`DELETE FROM place`)
	}
	for _, run := range runs {
		if err == nil {
			err = t.PutLocations(run)
		}
	}
	return err
}
