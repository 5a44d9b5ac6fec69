package bucketdb

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/objectstore"
)

// The names of objects, the same on every store. Package batchlog has those of the log.
const (
	genesisPath    = objectstore.Path("stardust.json")
	packPrefix     = "packs/"
	snapshotPrefix = "snapshots/"
	keyPrefix      = "keys/"  // of an encrypted database
	probePrefix    = "probe-" // of short-lived objects; see objectstore.ProbeCreate
)

// statePath returns the name of a snapshot that the log names by its digest. Several writers may
// make different ones for one number.
func statePath(n int64, sum digest.Digest) objectstore.Path {
	return objectstore.Path(fmt.Sprintf("%s-%x", snapshotPath(n), sum[:16]))
}

// snapshotNumber returns the batch of a snapshot of either kind; ok is false for any other name.
func snapshotNumber(path objectstore.Path) (n int64, ok bool) {
	name, _ := strings.CutPrefix(string(path), snapshotPrefix)
	digits, suffix, _ := strings.Cut(name, "-")
	n, err := strconv.ParseInt(digits, 10, 64)
	var sum digest.Digest
	if len(suffix) == 32 {
		_, _ = hex.Decode(sum[:], []byte(suffix)) // what is not hexadecimal gives another name
	}
	return n, err == nil && n > 0 && (path == snapshotPath(n) || path == statePath(n, sum))
}

// packPath returns the object in which a pack lies: its own, or that of a batch.
func packPath(name batch.Name) objectstore.Path {
	if n, ok := name.LogNumber(); ok {
		return batchlog.Path(n)
	}
	return objectstore.Path(packPrefix + ulid.ULID(name).String())
}

// snapshotPath returns the name of an image snapshot. Nothing reads or writes these; GC removes them.
func snapshotPath(n int64) objectstore.Path {
	return objectstore.Path(fmt.Sprintf("%s%020d", snapshotPrefix, n))
}
