package faults

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// Before they think of salvage, people go on using a damaged file. Whichever page is hit,
// and whether their work fails or not, it must not cost them any content.
func TestWorkOnADamagedCatalogDestroysNoContent(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	a := newArchive(t, 150)
	work := map[string]func(*stardust.DB){
		"put":     func(db *stardust.DB) { _, _ = db.Tree().Put("/new", bytes.NewReader(noise.Bytes(0, 5000)), nil) },
		"compact": func(db *stardust.DB) { _, _ = db.Compact(t.Context(), nil) },
		"forget and compact": func(db *stardust.DB) {
			_, _ = db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1, Unnamed: true})
			_, _ = db.Compact(t.Context(), nil)
		},
	}
	path := filepath.Join(need.FastDir(t), "db")
	for page := firstPage; page < pagesEnd(a.file); page += container.PageSize {
		for name, do := range work {
			damaged := bytes.Clone(a.file)
			damaged[page+2000] ^= 1
			if err := os.WriteFile(path, damaged, 0o600); err != nil {
				t.Fatal(err)
			}
			if db, err := stardust.Open(path, withObjects()); err == nil {
				do(db)
				_ = db.Close()
			}
			after, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for file, d := range a.files {
				for _, s := range a.spans[d] {
					if s.End() > int64(len(after)) || !bytes.Equal(after[s.Offset:s.End()], a.file[s.Offset:s.End()]) {
						t.Fatalf("with the page at %d damaged, %s destroyed the content of %s", page, name, file)
					}
				}
			}
		}
	}
}

func TestADamagedPageOfPayloadsLeavesOtherFilesReadableAfterACrash(t *testing.T) {
	need.Also32Bit(t)
	u := newUser(t, nil)
	for i := range 100 {
		u.must(store(u.DB, []byte{byte(i)}))
	}
	file, first := append(u.atRest(), "the rest of a killed upload"...), digestOf([]byte{0})
	file[bytes.LastIndex(file, first[:])] ^= 1
	u.must(nil, os.WriteFile(u.path, file, 0o600))
	db, err := stardust.Open(u.path, &stardust.Options{ReadOnly: true, Plugins: withObjects().Plugins})
	u.must(nil, err)
	defer db.Close()
	u.must(load(db, digestOf([]byte{99})))
}

func TestARefusalBesideLeftOverSharedMemoryNamesTheDamageAndKeepsThat(t *testing.T) {
	need.NotOnWindows(t, "there a refused open does not put shared memory back, since a reader may have locked it")
	u := newUser(t, nil)
	u.put("file", nil)
	u.must(nil, errors.Join(os.WriteFile(u.path, zeroed(u.atRest(), "log"), 0o600), os.WriteFile(u.path+"-shm", nil, 0o600)))
	if _, err := stardust.Open(u.path, nil); !errors.Is(err, stardust.StatusEvaluationFailed) || errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
	u.read(u.path + "-shm")
}
