package api_test

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"io"
	"io/fs"
	"path"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/api"
)

func TestArchivesHaveModesTimesAndLinks(t *testing.T) {
	db := openDB(t)
	then := time.Unix(1e9, 0)
	files := fstest.MapFS{
		"d":        {Mode: fs.ModeDir | 0o700, ModTime: then},
		"d/link":   {Mode: fs.ModeSymlink | 0o777, ModTime: then, Data: []byte("script")},
		"d/script": {Mode: 0o750, ModTime: then, Data: []byte("echo")},
	}
	if _, err := db.Tree().Import(t.Context(), files, "/", nil); err != nil {
		t.Fatal(err)
	}
	seen := 0
	compare := func(name string, info fs.FileInfo, content io.Reader) {
		t.Helper()
		seen++
		data, err := io.ReadAll(content)
		if want := files[path.Clean(name)]; err != nil || info.Mode() != want.Mode || !info.ModTime().Equal(then) || !bytes.Equal(data, want.Data) {
			t.Errorf("%s: %v %v %q, %v", name, info.Mode(), info.ModTime(), data, err)
		}
	}
	base := serve(t, api.New(db, nil), nil)
	_, body := do(t, "GET", base+"/v1/files/?format=tar", "")
	tarred := tar.NewReader(strings.NewReader(body))
	for header, err := tarred.Next(); err == nil; header, err = tarred.Next() {
		compare(header.Name, header.FileInfo(), io.MultiReader(tarred, strings.NewReader(header.Linkname)))
	}
	_, body = do(t, "GET", base+"/v1/files/?format=zip", "")
	zipped, err := zip.NewReader(strings.NewReader(body), int64(len(body)))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range zipped.File {
		content, err := file.Open()
		if err != nil {
			t.Fatal(err)
		}
		compare(file.Name, file.FileInfo(), content)
	}
	if seen != 2*len(files) {
		t.Errorf("%d entries in both", seen)
	}
}
