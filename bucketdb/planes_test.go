package bucketdb

import (
	"bytes"
	"testing"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func TestOnlyANewBucketGetsBytePlanes(t *testing.T) {
	weights, db := noise.Weights(1, 2, 3<<20), newDB(t)
	put(t, db, "weights", weights)
	old, plain, sealed := memory.New(nil), memory.New(nil), memory.New(nil)
	must(t, bucket.Create(t.Context(), old, bucket.GenesisPath, objectstore.Bytes(bucketformat.Genesis{Identity: bucketformat.Identity{1}}.Encode())))
	for name, c := range map[string]struct {
		store, beneath objectstore.Store
		least, most    int // percent of the weights' size
	}{"old": {old, old, 74, 82}, "new": {plain, plain, 64, 69}, "encrypted": {mustEncrypt(t, sealed, newIdentity(t)), sealed, 64, 69}} {
		source := db
		if name != "old" {
			source = newDB(t) // a file has one origin
			put(t, source, "weights", weights)
		}
		mustPush(t, source, c.store)
		size := 0
		for _, pack := range objectsOf(t, c.beneath, bucket.PackPrefix) {
			size += len(pack)
		}
		if percent := 100 * size / len(weights); percent < c.least || percent > c.most {
			t.Errorf("%s: the packs take %d %%", name, percent)
		}
		m := (&slotMachine{T: t, store: &talliedStore{Store: c.store}}).another()
		for range 2 { // the second reads from the cache
			r := m.open(true)
			info, err := r.Info()
			if must(t, err); !bytes.Equal(content(t, r.DB, "weights"), weights) || 100*info.StoredBytes/int64(size) < 98 || info.StoredBytes > int64(size) {
				t.Errorf("%s: the weights differ, or the %d bytes are given as %d", name, size, info.StoredBytes)
			}
		}
		mustBeSound(t, c.store)
	}
}
