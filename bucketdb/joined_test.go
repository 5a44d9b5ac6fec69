package bucketdb

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// uploadParts publishes data in parts of a size.
func uploadParts(t *testing.T, db *stardust.DB, data []byte, size int) (parts []stardust.Digest) {
	t.Helper()
	for part := range slices.Chunk(data, size) {
		parts = append(parts, put(t, db, "part", part).Digest)
	}
	return parts
}

func mustJoin(t *testing.T, db *stardust.DB, parts []stardust.Digest) {
	t.Helper()
	if _, err := db.Tree().PutJoined("joined", parts, nil); err != nil {
		t.Fatal(err)
	}
}

func TestALazyCloneJoinsWithoutStoringAnythingTwice(t *testing.T) {
	store, data := newStore(), noise.Bytes(1, 3<<20)
	whole := openLive(t, store, nil)
	parts, others := uploadParts(t, whole.DB, data, 256<<10), uploadParts(t, whole.DB, data, 1<<20)
	path := filepath.Join(need.FastDir(t), "lazy")
	lazy := openLiveAt(t, store, path, &LiveOptions{Keep: KeepRead})
	mustJoin(t, lazy.DB, parts)
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if info.Size() >= 2*int64(len(data)) {
		t.Errorf("the file has %d bytes after joining %d", info.Size(), len(data))
	}
	mustJoin(t, lazy.DB, others) // equal bytes, in chunks that the tables do not have here yet
	if mustSync(t, whole); !bytes.Equal(content(t, whole.DB, "joined"), data) {
		t.Error("another machine reads other bytes")
	}
}

// Salvage keeps a joined manifest, even if a single chunk has all of its bytes.
func TestASalvagedJoinedPayloadIsThatOfTheBucket(t *testing.T) {
	store, path := newStore(), filepath.Join(need.FastDir(t), "db")
	db, data := openDB(t, path), noise.Bytes(1, 2<<20)
	m, err := db.Tree().Manifest(put(t, db, "large", data).Digest)
	if err != nil {
		t.Fatal(err)
	}
	mustJoin(t, db, uploadParts(t, db, data[:m.Chunks[0].Size], 200<<10))
	mustPush(t, db, store)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := stardust.Salvage(t.Context(), path, path+".new", nil); err != nil {
		t.Fatal(err)
	}
	mustEqual(t, mustClone(t, store), openDB(t, path+".new"))
}
