package slatedb

import "github.com/stardustdb/stardust/internal/slatedb/slateformat"

// Manifest is one version of a database's state, as [PolicyOptions.SegmentPredicate] gets it. It is shared, so it must
// not be changed. Its fields follow those of SlateDB's own manifest. A predicate mostly needs these:
//
//	ID               uint64 // the number in the manifest's file name
//	SegmentExtractor string // empty when the database has no segments
//	Segments         []struct{ Prefix []byte; ... } // ascending by prefix
type Manifest = slateformat.Manifest

// SSTType says what an SST holds.
type SSTType = slateformat.SSTType

const (
	// TypeCompacted SSTs hold L0 and sorted runs. They are what a mirror keeps.
	TypeCompacted = slateformat.TypeCompacted
	// TypeWAL SSTs hold the write-ahead log, under wal/.
	TypeWAL = slateformat.TypeWAL
)

// ErrNoDatabase means that a path has no manifest.
var ErrNoDatabase = slateformat.ErrNoDatabase
