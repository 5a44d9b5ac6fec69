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

// The names of objects, the same on every store. Package batchlog has those of the log.
const (
	GenesisPath      = objectstore.Path("stardust.json")
	SpareGenesisPath = objectstore.Path("stardust.spare.json")
	PackPrefix       = "packs/"
	SnapshotPrefix   = "snapshots/"
	KeyPrefix        = "keys/"  // of an encrypted database
	ProbePrefix      = "probe-" // of short-lived objects; see objectstore.ProbeCreate
)

// SnapshotKind says what an object under SnapshotPrefix is for.
type SnapshotKind int

// The kinds of snapshots.
const (
	Named SnapshotKind = iota // a batch names it, or is about to
	Spare                     // GC keeps it in case that something else is lost
	Image                     // an earlier release wrote it, and nothing reads it
)

const spareSuffix = ".spare"

// Snapshot identifies the object with the state after a batch. Several writers may make different
// ones for one batch, so its name has a part of its digest.
type Snapshot struct {
	Kind   SnapshotKind
	Number int64
	Sum    digest.Digest // of one that was listed, only the part in its name
	Size   int64         // in bytes, if it was listed
}

// SnapshotOf returns the snapshot that a base names.
func SnapshotOf(base bucketformat.Base) Snapshot {
	return Snapshot{Number: base.Number, Sum: base.Snapshot}
}

// Path returns the snapshot's name.
func (s Snapshot) Path() objectstore.Path {
	name := fmt.Sprintf("%s%020d", SnapshotPrefix, s.Number)
	if s.Kind != Image {
		name += "-" + hex.EncodeToString(s.Sum[:bucketformat.NameDigest])
	}
	if s.Kind == Spare {
		name += spareSuffix
	}
	return objectstore.Path(name)
}

// ParseSnapshot is the reverse of Path; ok is false for any other name.
func ParseSnapshot(path objectstore.Path) (s Snapshot, ok bool) {
	name, isSpare := strings.CutSuffix(strings.TrimPrefix(string(path), SnapshotPrefix), spareSuffix)
	digits, sum, hasSum := strings.Cut(name, "-")
	if isSpare {
		s.Kind = Spare
	} else if !hasSum {
		s.Kind = Image
	}
	// What does not parse gives another name.
	s.Number, _ = strconv.ParseInt(digits, 10, 64)
	decoded, _ := hex.DecodeString(sum)
	copy(s.Sum[:], decoded)
	return s, s.Number > 0 && s.Path() == path
}

// PackPath returns the object in which a pack lies: its own, or that of a batch.
func PackPath(name bucketformat.Name) objectstore.Path {
	if n, ok := name.LogNumber(); ok {
		return batchlog.Path(n)
	}
	return objectstore.Path(PackPrefix + ulid.ULID(name).String())
}

// PackName returns the name of the pack at a path; ok is false for any other object.
func PackName(p objectstore.Path) (name bucketformat.Name, ok bool) {
	text, found := strings.CutPrefix(string(p), PackPrefix)
	id, err := ulid.ParseStrict(text)
	name = bucketformat.Name(id)
	return name, found && err == nil && PackPath(name) == p
}

// TimeOf returns the time that is in a name, in milliseconds. Only the horizon depends on it.
func TimeOf(name bucketformat.Name) int64 { return int64(ulid.ULID(name).Time()) }
