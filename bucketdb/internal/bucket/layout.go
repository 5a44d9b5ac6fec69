package bucket

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// The paths and path prefixes of a database's objects, the same on every store. Package batchlog defines those of
// the log.
const (
	GenesisPath      = objectstore.Path("stardust.json")
	SpareGenesisPath = objectstore.Path("stardust.spare.json")
	PackPrefix       = "packs/"
	SnapshotPrefix   = "snapshots/"
	KeyPrefix        = "keys/"  // key slots of an encrypted database
	ProbePrefix      = "probe-" // short-lived objects, such as those that test for create-only writes
)

// SnapshotKind says what an object under SnapshotPrefix is for.
type SnapshotKind int

// The kinds of snapshots.
const (
	SnapshotRegular SnapshotKind = iota // a batch refers to this snapshot, or is about to
	SnapshotSpare                       // the spare copy that GC writes in case another object is lost
	SnapshotImage                       // the pages of a replica's tables; see image.go
)

const spareSuffix = ".spare"

// Snapshot identifies an object that holds the database's whole state after batch Number. Several writers may make
// different snapshots for one batch, so the object's name includes a part of its digest.
type Snapshot struct {
	Kind   SnapshotKind
	Number int64
	Sum    digest.Digest // the snapshot's digest; from a listing, only the part in the name is known
	Size   int64         // in bytes; known only if the snapshot was listed or just encoded
}

// SnapshotOf returns the snapshot that a base names.
func SnapshotOf(base bucketformat.Base) Snapshot {
	return Snapshot{Number: base.Number, Sum: base.Snapshot}
}

// Path returns the snapshot's object path.
func (s Snapshot) Path() objectstore.Path {
	name := fmt.Sprintf("%s%020d", SnapshotPrefix, s.Number)
	if s.Kind != SnapshotImage {
		name += "-" + hex.EncodeToString(s.Sum[:bucketformat.DigestBytesInName])
	}
	if s.Kind == SnapshotSpare {
		name += spareSuffix
	}
	return objectstore.Path(name)
}

// ParseSnapshot parses a snapshot's object path. ok is false if path is not a snapshot's path.
func ParseSnapshot(path objectstore.Path) (s Snapshot, ok bool) {
	name, isSpare := strings.CutSuffix(strings.TrimPrefix(string(path), SnapshotPrefix), spareSuffix)
	digits, sum, hasSum := strings.Cut(name, "-")
	if isSpare {
		s.Kind = SnapshotSpare
	} else if !hasSum {
		s.Kind = SnapshotImage
	}
	// Parse errors can be ignored: the final comparison with path fails after any of them.
	s.Number, _ = strconv.ParseInt(digits, 10, 64)
	decoded, _ := hex.DecodeString(sum)
	copy(s.Sum[:], decoded)
	return s, s.Number > 0 && s.Path() == path
}

// PackPath returns the path of the object that holds a pack. For an embedded pack, that is its batch's path.
func PackPath(name bucketformat.PackName) objectstore.Path {
	if n, ok := name.EmbeddingBatch(); ok {
		return batchlog.Path(n)
	}
	return objectstore.Path(PackPrefix + ulid.ULID(name).String())
}

// ParsePackPath returns the name of the pack at path p. ok is false if p is not a pack's path.
func ParsePackPath(p objectstore.Path) (name bucketformat.PackName, ok bool) {
	text, found := strings.CutPrefix(string(p), PackPrefix)
	id, err := ulid.ParseStrict(text)
	name = bucketformat.PackName(id)
	return name, found && err == nil && PackPath(name) == p
}

// PackTimestamp returns the timestamp in a pack's name, in Unix milliseconds. It is only compared with the log's
// horizon.
func PackTimestamp(name bucketformat.PackName) int64 { return int64(ulid.ULID(name).Time()) }
