package bucketdb

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestPurgedBytesGoOnceTheirReaderHasEnded(t *testing.T) {
	t.Run("in one process", func(t *testing.T) { purgeBesideAReader(t, false) })
	t.Run("after a restart", func(t *testing.T) { purgeBesideAReader(t, true) })
}

func purgeBesideAReader(t *testing.T, restarts bool) {
	path, secret := filepath.Join(t.TempDir(), "db"), noise.Bytes(1, 200<<10)
	db, files, err := stardust.OpenTree(path, nil)
	kit.Must(t, err)
	defer db.Close()
	isStored := func() bool {
		file, err := os.ReadFile(path)
		kit.Must(t, err)
		return bytes.Contains(file, secret[:64])
	}
	put(t, db, "other", nil)
	r := newReclaimer(db)
	reader, err := files.Open(put(t, db, "secret", secret).Digest)
	kit.Must(t, err, errOf(db.Purge(t.Context(), []string{"/secret"}, nil)), r.afterLook(t.Context(), true))
	if !isStored() {
		t.Fatal("the reader has lost its content")
	}
	if restarts {
		r = newReclaimer(db)
	}
	kit.Must(t, reader.Close(), r.afterLook(t.Context(), false))
	if isStored() || mustWipe(t.Context(), db) {
		t.Error("the purged bytes stay")
	}
}

func TestContentThatWasJustFetchedGoesWithItsPurge(t *testing.T) {
	store, secret := newStore(), noise.Bytes(1, 200<<10)
	writer := newLiveMachine(t, store).hold().worker()
	put(t, writer, "other", nil)
	put(t, writer, "secret", secret)
	m := newLiveMachine(t, store).hold()
	reader := m.worker()
	content(t, reader, "secret")
	put(t, reader, "later", noise.Bytes(2, 10<<10)) // so that cutting the file's end does not remove it
	kit.Must(t, errOf(reader.Erase(t.Context(), "secret", nil)))
	file, err := os.ReadFile(m.path)
	kit.Must(t, err, reader.Close(), m.end())
	if bytes.Contains(file, secret[:64]) {
		t.Error("the erased bytes stay")
	}
}
