package replica

import (
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/digest"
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
