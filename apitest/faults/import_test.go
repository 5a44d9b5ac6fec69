package faults

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// filesThenDirectories is a file system whose root lists files first, which the
// workers fail to store, and then very many directories.
type filesThenDirectories struct {
	opened chan struct{} // a token for every file that was opened
}

func (f filesThenDirectories) Open(name string) (fs.File, error) {
	if name != "." {
		f.opened <- struct{}{}
		return fstest.MapFS{"f": {Data: []byte(name)}}.Open("f")
	}
	root, err := fstest.MapFS{}.Open(".")
	return &filesThenDirectoriesRoot{File: root, fs: f}, err
}

type filesThenDirectoriesRoot struct {
	fs.File
	fs    filesThenDirectories
	calls int
}

func (r *filesThenDirectoriesRoot) ReadDir(int) ([]fs.DirEntry, error) {
	tree := make(fstest.MapFS)
	switch r.calls++; {
	case r.calls == 1:
		tree["a"], tree["b"] = &fstest.MapFile{}, &fstest.MapFile{}
	case r.calls <= 50:
		if r.calls == 2 {
			<-r.fs.opened
			<-r.fs.opened // both workers are about to fail
		}
		for i := range 256 {
			tree[string(rune(0x4e00+r.calls*256+i))] = &fstest.MapFile{Mode: fs.ModeDir}
		}
	default:
		return nil, io.EOF
	}
	return tree.ReadDir(".")
}

// TestAnImportWhoseWorkersFailEndsOrderly starves the workers of memory while the walk
// is still running.
func TestAnImportWhoseWorkersFailEndsOrderly(t *testing.T) {
	db, err := stardust.Open(filepath.Join(need.FastDir(t), "db"), &stardust.Options{
		Plugins:      withObjects().Plugins,
		MemoryBudget: 8 * chunk.Max, // enough for two uploads
		Compression:  stardust.CompressionNone,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for {
		buffer, err := access.Engine(db).Payloads.Buffer(t.Context(), chunk.Max, "this test")
		if err != nil {
			break
		}
		defer buffer.Release()
	}
	for range 20 {
		from := filesThenDirectories{make(chan struct{}, 2)}
		_, err := db.Tree().Import(t.Context(), from, "/", &stardust.ImportOptions{Workers: 2})
		if !errors.Is(err, stardust.StatusOutOfMemory) {
			t.Fatalf("an import without memory: %v", err)
		}
	}
}

// stutter is a file system that lists everything twice.
type stutter struct{ fstest.MapFS }

func (s stutter) Open(name string) (fs.File, error) {
	f, err := s.MapFS.Open(name)
	if dir, ok := f.(fs.ReadDirFile); ok && name == "." {
		f = &stutterRoot{ReadDirFile: dir, entries: s.MapFS}
	}
	return f, err
}

type stutterRoot struct {
	fs.ReadDirFile
	entries fstest.MapFS
	calls   int
}

func (r *stutterRoot) ReadDir(int) ([]fs.DirEntry, error) {
	if r.calls++; r.calls > 2 {
		return nil, io.EOF
	}
	return r.entries.ReadDir(".")
}

// TestAnImportFromAFileSystemThatListsNamesTwice checks that the import reports each
// duplicate and continues.
func TestAnImportFromAFileSystemThatListsNamesTwice(t *testing.T) {
	db, err := stardust.Open(filepath.Join(need.FastDir(t), "db"), withObjects())
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	from := stutter{fstest.MapFS{"a": {Data: []byte("a")}, "b": {Data: []byte("b")}, "d": {Mode: fs.ModeDir}}}
	report, err := db.Tree().Import(t.Context(), from, "/", nil)
	if !status.HasCode(err, stardust.CodeIncomplete) || report.Created != 2 || report.Failed != 3 {
		t.Errorf("%+v, %v", report, err)
	}
	if check, err := db.Check(t.Context(), nil); err != nil || check.Damaged != 0 || check.Nodes != 3 {
		t.Errorf("%+v, %v", check, err)
	}
}
