package apitest

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust"
)

// vanishing is a directory whose entries are removed just before they are opened.
type vanishing string

func (dir vanishing) Open(name string) (fs.File, error) {
	if filepath.Ext(name) == ".tmp" {
		_ = os.RemoveAll(filepath.Join(string(dir), name)) // the test fails if it stays
	}
	return os.DirFS(string(dir)).Open(name)
}

func TestWhatVanishesDuringAnImportIsSkipped(t *testing.T) {
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{"kept": "1", "file.tmp": "2", "dir.tmp/inner": "3"})
	report, err := open(t).Tree().Import(t.Context(), vanishing(dir), 0, nil)
	if err != nil || report.Created != 1 || report.Skipped != 2 || report.Failed != 0 {
		t.Errorf("%+v, %v", report, err)
	}
}

func TestAnImportLeavesOutItsOwnIndex(t *testing.T) {
	x := newIndexed(t)
	x.index = filepath.Join(x.dir, "cache", "imports")
	writeFiles(t, x.dir, map[string]string{"a": "1", "cache/imports/mine.index": "2"})
	db := x.open(t, later)
	first, _ := x.run(t, db, stardust.ImportOptions{Delete: true})
	again, _ := x.run(t, db, stardust.ImportOptions{Delete: true})
	part, _ := x.run(t, db, stardust.ImportOptions{Only: []string{"cache/imports"}})
	if first.Created != 2 || again.Revision != first.Revision || part.Revision != first.Revision {
		t.Errorf("%+v, then %+v and %+v", first, again, part)
	}
}

func TestTheIndexOfAnEncryptedDatabaseRevealsNothing(t *testing.T) {
	x := newIndexed(t)
	writeFiles(t, x.dir, map[string]string{"secret-directory/secret-file": "1", "other": "2"})
	options := withObjects()
	options.Now, options.Encryption = later, &stardust.Encryption{Passphrase: "open sesame"}
	db := openAt(t, x.file, options)
	x.run(t, db, stardust.ImportOptions{})
	writeFiles(t, x.dir, map[string]string{"other": "three"})
	for _, want := range []int{1, 0} {
		if _, read := x.run(t, db, stardust.ImportOptions{}); len(read) != want {
			t.Errorf("read %q, want %d", read, want)
		}
	}
	indexes, err := filepath.Glob(filepath.Join(x.index, "*"))
	if err != nil || len(indexes) != 1 {
		t.Fatal(indexes, err)
	}
	text, err := os.ReadFile(indexes[0])
	if err != nil || bytes.Contains(text, []byte("secret")) || bytes.Contains(text, []byte(x.dir)) {
		t.Errorf("the index is %q, %v", text, err)
	}
}
