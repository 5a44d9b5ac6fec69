package bucketdb

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
)

// pushedAndSalvaged pushes files whose row order differs from their order on disk, except
// for the last. It then damages the database with harm and salvages it.
func pushedAndSalvaged(t *testing.T, store objectstore.Store, harm func(file []byte)) (*stardust.DB, *stardust.SalvageReport) {
	t.Helper()
	path := filepath.Join(need.FastDir(t), "db")
	db := openDB(t, path)
	slow, err := db.Tree().Upload()
	if err == nil {
		_, err = slow.Write(noise.Bytes(1, 20<<20)) // more than its buffers hold
	}
	if err != nil {
		t.Fatal(err)
	}
	put(t, db, "quick", noise.Bytes(2, 1000))
	if _, err := db.Tree().PutUpload("slow", slow, nil); err != nil {
		t.Fatal(err)
	}
	put(t, db, "last", noise.Bytes(3, 1000))
	mustPush(t, db, store)
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	file, err := os.ReadFile(path)
	if err == nil {
		harm(file)
		err = os.WriteFile(path, file, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	report, err := stardust.Salvage(t.Context(), path, path+".saved", nil)
	if err != nil {
		t.Fatal(err)
	}
	return openDB(t, path+".saved"), report
}

func TestAFileSalvagedWholeContinuesItsBucket(t *testing.T) {
	need.SlowUnderWine(t)
	store := newStore()
	saved, report := pushedAndSalvaged(t, store, func([]byte) {})
	if !report.Replica {
		t.Errorf("%+v", report)
	}
	put(t, saved, "slow", noise.Bytes(1, 20<<20)[:5<<20]) // of chunks that the bucket has
	mustPush(t, saved, store)
	mustEqual(t, saved, mustClone(t, store))
}

func TestAFileSalvagedInPartBeginsAnotherBucket(t *testing.T) {
	need.SlowUnderWine(t)
	store, other := newStore(), newStore()
	saved, report := pushedAndSalvaged(t, store, func(file []byte) { file[bytes.Index(file, noise.Bytes(2, 1000))] ^= 1 })
	put(t, saved, "quick", noise.Bytes(2, 1000))
	if _, err := Push(t.Context(), saved, store, nil); report.Replica || !errors.Is(err, ErrDiverged) {
		t.Errorf("%+v: %v", report, err)
	}
	mustPush(t, saved, other)
	clone := mustClone(t, other)
	put(t, clone, "more", []byte("more"))
	mustPush(t, clone, other)
	if _, err := Pull(t.Context(), saved, other, nil); err != nil {
		t.Fatal(err)
	}
	mustEqual(t, saved, clone)
}
