package bucketdb

import (
	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/internal/batch"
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

// packPath returns the object in which a pack lies: its own, or that of a batch.
func packPath(name batch.Name) objectstore.Path {
	if n, ok := name.LogNumber(); ok {
		return batchlog.Path(n)
	}
	return objectstore.Path(packPrefix + ulid.ULID(name).String())
}
