package apitest

import (
	"io/fs"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
)

// offline is a file system whose file "cloud/offline" cannot be fetched.
type offline struct{ fstest.MapFS }

func (o offline) Open(name string) (fs.File, error) {
	if name == "cloud/offline" {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrPermission}
	}
	return o.MapFS.Open(name)
}

// Go calls the files and folders of OneDrive irregular.
func TestFilesOfACloudAreReadOrCountedAsFailed(t *testing.T) {
	db, tree, err := stardust.OpenTree(filepath.Join(t.TempDir(), "db"), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	report, err := tree.Import(t.Context(), offline{fstest.MapFS{
		"cloud":         {Mode: fs.ModeDir | fs.ModeIrregular | 0o755},
		"cloud/letter":  {Mode: fs.ModeIrregular | 0o644, Data: []byte("text")},
		"cloud/offline": {Mode: fs.ModeIrregular | 0o644, Data: []byte("far away")},
	}}, 0, nil)
	if err != nil || report.Failed != 1 || report.Skipped != 0 {
		t.Errorf("%+v, %v", report, err)
	}
	text, err := tree.ReadFile("cloud/letter")
	if string(text) != "text" {
		t.Errorf("it reads as %q, %v", text, err)
	}
}
