package faults

import (
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func TestCachedRowsTakeFromTheBudgetAndGiveWayToAnUpload(t *testing.T) {
	need.SlowUnderWine(t)
	const files = 4000 // more than fit
	db, tree, err := stardust.OpenTree(filepath.Join(t.TempDir(), "db"), &stardust.Options{MemoryBudget: chunk.Max})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	batch := tree.NewBatch(nil)
	for i := range files {
		_ = batch.WriteFile(strconv.Itoa(i), nil, nil) // the commit returns its error
	}
	if _, err := batch.Commit(); err != nil {
		t.Fatal(err)
	}
	readAll := func() {
		for i := range files {
			r, err := tree.Resolve(strconv.Itoa(i))
			if err != nil || r.Name != strconv.Itoa(i) {
				t.Fatalf("file %d is %+v: %v", i, r, err)
			}
		}
	}
	readAll()
	if !access.Engine(db).Catalog.DropCache() {
		t.Fatal("the cache took no memory")
	}
	readAll()
	upload, err := tree.Upload()
	if err == nil {
		_, err = upload.Write(make([]byte, 1<<20)) // which takes the whole budget
	}
	readAll()
	kept := access.Engine(db).Catalog.DropCache()
	if err != nil || kept {
		t.Errorf("the upload: %v; the cache kept memory beside it: %v", err, kept)
	}
}
