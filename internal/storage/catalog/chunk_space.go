package catalog

import (
	"context"
	"errors"

	"github.com/ncruces/go-sqlite3"
)

// HasMoreChunks reports whether there are more than n chunks. It reads at most n+1 rows, and
// takes damage among them for more.
func (v *View) HasMoreChunks(n int64) (more bool, err error) {
	newest, err := v.conn.number(`SELECT max(id) FROM chunk`)
	if err != nil || newest <= n {
		return false, err
	}
	err = v.conn.query(`SELECT 1 FROM chunk NOT INDEXED LIMIT 1 OFFSET ?`, func(*sqlite3.Stmt) (bool, error) {
		more = true
		return false, nil
	}, n)
	if errors.Is(err, ErrCorrupt) {
		return true, nil
	}
	return more, err
}

// EveryChunk is [View.Chunks] for a caller that takes all other space for free: it begins with
// [View.CheckNoChunkIsMissing]. It fails soon after ctx ends.
func (v *View) EveryChunk(ctx context.Context, fn func(*Chunk) bool) error {
	return v.conn.until(ctx, func() error {
		if err := v.CheckNoChunkIsMissing(); err != nil {
			return err
		}
		return v.Chunks(0, fn)
	})
}

// LastChunk returns the chunk whose record has the highest offset in the file. No index has the
// offsets, so it reads them all.
func (v *View) LastChunk() (c Chunk, found bool, err error) {
	// To pass over a row is several times quicker than to sort it, and one of the newest is mostly far back.
	const (
		bound = `SELECT max(offset) FROM (SELECT offset FROM chunk ORDER BY id DESC LIMIT 64)`
		last  = `SELECT id FROM chunk WHERE offset >= (` + bound + `) ORDER BY offset DESC LIMIT 1`
	)
	var id int64
	err = v.conn.query(last, func(s *sqlite3.Stmt) (bool, error) {
		id, found = s.ColumnInt64(0), true
		return false, nil
	})
	if err == nil && found {
		c, err = v.Chunk(id)
	}
	return c, found, err
}
