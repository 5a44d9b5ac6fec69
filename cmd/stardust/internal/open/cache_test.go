package open

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func TestADamagedCacheIsMadeAgain(t *testing.T) {
	o := &Opener{Terminal: ui.Terminal{Err: io.Discard, Quiet: true}}
	c := cachedReplica{opener: o, store: memory.New(nil), dir: t.TempDir()}
	origin, err := stardust.Open(filepath.Join(t.TempDir(), "db"), o.Options(false))
	if err != nil {
		t.Fatal(err)
	}
	defer origin.Close()
	if _, err = origin.Tree().Put("a-name-to-damage", strings.NewReader("x"), nil); err == nil {
		_, err = bucketdb.Push(t.Context(), origin, c.store, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	read := func() os.FileInfo {
		t.Helper()
		db, err := c.open(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		_, err = db.Tree().Resolve("a-name-to-damage")
		info, failed := os.Stat(c.file())
		if err := errors.Join(err, failed, db.Close()); err != nil {
			t.Fatal(err)
		}
		return info
	}
	first := read()
	if err := os.Link(c.file(), filepath.Join(c.dir, "keeps the inode")); err != nil {
		t.Fatal(err)
	}
	if !os.SameFile(first, read()) {
		t.Error("a whole replica was made again")
	}
	whole, err := os.ReadFile(c.file())
	err = errors.Join(err,
		os.WriteFile(c.file(), bytes.ReplaceAll(whole, []byte("to-damage"), []byte("is-broken")), 0o600),
		os.WriteFile(filepath.Join(c.dir, "lock"), []byte("no database"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	read()
}
