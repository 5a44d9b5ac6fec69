package bucketdb

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func TestAShuffledEpochFetchesWholePacks(t *testing.T) {
	const samples, size = 100, 20_000
	synctest.Test(t, func(t *testing.T) {
		store, db := memory.New(nil), newDB(t)
		for i := range samples {
			put(t, db, fmt.Sprint(i), noise.Bytes(uint64(i), size))
		}
		must(t, errOf(Push(t.Context(), db, store, nil)))
		m := (&slotMachine{T: t, store: &talliedStore{Store: store}}).another()
		m.size = 1 << 30
		r := m.open(true)
		for reads, i := range rand.New(rand.NewPCG(1, 2)).Perm(samples) {
			if !bytes.Equal(content(t, r.DB, fmt.Sprint(i)), noise.Bytes(uint64(i), size)) {
				t.Fatalf("sample %d has other content", i)
			}
			if synctest.Wait(); reads == 1 && m.store.downloads.Load() != 2 {
				t.Errorf("two samples took %d requests", m.store.downloads.Load())
			}
		}
		if got := m.store.downloads.Load(); got > samples/10 {
			t.Errorf("%d samples took %d requests", samples, got)
		}
	})
}

func TestWeightsTakeLessRoomInABucket(t *testing.T) {
	random, weights := rand.New(rand.NewPCG(1, 2)), []byte(nil)
	for range 1 << 20 {
		bits := math.Float32bits(float32(random.NormFloat64() / 50))
		weights = append(weights, byte(bits>>16), byte(bits>>24)) // bf16
	}
	store, db := memory.New(nil), newDB(t)
	put(t, db, "model", weights)
	mustPush(t, db, store)
	var stored int64
	for object, err := range store.List(t.Context(), &objectstore.ListOptions{Prefix: bucket.PackPrefix}) {
		must(t, err)
		stored += object.Size
	}
	if stored == 0 || stored > int64(len(weights))*85/100 || !bytes.Equal(content(t, mustClone(t, store), "model"), weights) {
		t.Errorf("%d bytes of weights take %d, or do not come back", len(weights), stored)
	}
}
