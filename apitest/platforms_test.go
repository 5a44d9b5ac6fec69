package apitest

import (
	"bytes"
	"errors"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
)

func TestAnImportWithoutInodesRemovesWhatIsGone(t *testing.T) {
	tree := open(t).Tree()
	from := fstest.MapFS{"kept": {}, "gone": {}}
	options := &stardust.ImportOptions{Delete: true, IndexDir: t.TempDir(), Source: "source"}
	for removed := range int64(2) {
		report, err := tree.Import(t.Context(), from, 0, options)
		if err != nil || report.Removed != removed {
			t.Errorf("%+v, %v; want %d removed", report, err, removed)
		}
		delete(from, "gone")
	}
}

func TestAReaderSeesEachCommitOfWritersThatComeAndGo(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	writer := openAt(t, path, withObjects())
	options := withObjects()
	options.ReadOnly = true
	reader := openAt(t, path, options)
	for i := range 6 {
		_, err := writer.Tree().WriteFile("file", []byte{byte(i)}, nil)
		if i%2 == 1 {
			err = errors.Join(err, writer.Close())
			writer = openAt(t, path, withObjects())
		}
		for range 2 { // the second read is from the cache
			got, failed := reader.Tree().ReadFile("file")
			if err != nil || !bytes.Equal(got, []byte{byte(i)}) {
				t.Fatalf("commit %d: %v, %v, %v", i, got, err, failed)
			}
		}
	}
}
