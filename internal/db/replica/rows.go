package replica

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Position marks a point in a database's history.
type Position = catalog.Position

// Origin identifies the database that a replica was made from.
type Origin = catalog.Origin

// Removal is what forgets did to earlier rows.
type Removal = catalog.Removal

// Bookmark is the last state that a file is known to have shared with a place.
type Bookmark = container.Bookmark

// ChunkRef is one chunk of a payload.
type ChunkRef = catalog.ChunkRef

// Chunk is a chunk's row. The zero value stands for none.
type Chunk struct {
	Row    int64
	Digest digest.Digest
	Size   int64 // in bytes
}

// Verify returns an error that wraps ErrMismatch unless data is the chunk's bytes.
//
// Rule 8: whoever takes a chunk out of a pack or another file calls this before using it.
func (c Chunk) Verify(data []byte) error {
	if int64(len(data)) != c.Size || sha256.Sum256(data) != c.Digest {
		return fmt.Errorf("chunk %v of %d bytes: %w", c.Digest, c.Size, ErrMismatch)
	}
	return nil
}

// Payload is a payload's row, with the whole list of its chunks.
type Payload = catalog.Manifest

// Record is an encoded transaction.
type Record struct {
	ID    int64
	Bytes []byte
}

// Rows are some rows of each kind, ascending.
type Rows struct {
	Chunks   []Chunk
	Payloads []Payload
	Records  []Record
	// Removal, if not nil, changes earlier rows before these are added.
	Removal *Removal
}

// Empty reports whether there are no rows.
func (r *Rows) Empty() bool {
	return len(r.Chunks)+len(r.Payloads)+len(r.Records) == 0 && r.Removal == nil
}

// Pages are rows that are applied in one commit, but may be too many to hold at once.
type Pages struct {
	Removal *Removal // as in Rows
	// Each calls fn with one page after the other, until it fails. A row refers only to rows of its
	// own page, of earlier ones, or of the database. Each may be called several times.
	Each func(fn func(*Rows) error) error
	// Chunk returns any of the pages' chunks. It may know those of the database, too.
	Chunk func(row int64) (c Chunk, found bool)
}

// Pages returns the rows as one page.
func (r *Rows) Pages() *Pages {
	return &Pages{
		Removal: r.Removal,
		Each:    func(fn func(*Rows) error) error { return fn(r) },
		Chunk: func(row int64) (Chunk, bool) {
			i, found := slices.BinarySearchFunc(r.Chunks, row, func(c Chunk, row int64) int { return cmp.Compare(c.Row, row) })
			if !found {
				return Chunk{}, false
			}
			return r.Chunks[i], true
		},
	}
}
