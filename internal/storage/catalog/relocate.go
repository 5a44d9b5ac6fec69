package catalog

import "github.com/ncruces/go-sqlite3"

// Location is where a bucket has a chunk.
type Location struct {
	Pack [16]byte
	Size int64 // of the pack
	Place
}

// Relocate writes the places of a partial file's chunks anew: what find returns, or else what
// was known. Places of chunks that are gone are dropped. find may be nil. A file that is not
// partial stays as it is.
func (t *Tx) Relocate(find func(*Chunk) (Location, bool)) error {
	if partial, err := t.IsPartial(); err != nil || !partial {
		return err
	}
	var old, runs []*Places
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
			at.Place, found = old[0].Find(c.ID)
		}
		if !found {
			return true
		}
		if n := len(runs); n == 0 || runs[n-1].Pack != at.Pack {
			runs = append(runs, &Places{Pack: at.Pack, Size: at.Size})
		}
		run := runs[len(runs)-1]
		run.Chunks = append(run.Chunks, at.Place)
		return true
	})
	if err == nil {
		err = t.conn.exec(`DELETE FROM place`)
	}
	for _, run := range runs {
		if err == nil {
			err = t.PutPlaces(run)
		}
	}
	return err
}
