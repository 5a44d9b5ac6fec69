package main

import (
	"archive/zip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func TestDownloadedArchivesHaveTheRightNamesAndTimes(t *testing.T) {
	need.NotOnWindows(t, "its files cannot have these names")
	need.Ask(t, need.RawNames)
	t.Parallel()
	p, long := newProgram(t), time.Unix(86400, 0)
	source := filepath.Join(p.dir, "source")
	kit.Must(t, os.MkdirAll(filepath.Join(source, "C:"), 0o700), os.Symlink("men\xfc.txt", filepath.Join(source, "link")))
	for _, name := range []string{"men\xfc.txt", `..\..\note.txt`} {
		path := filepath.Join(source, name)
		kit.Must(t, os.WriteFile(path, []byte("text"), 0o600), os.Chtimes(path, long, long))
	}
	p.run("import db source --preserve all")
	owner := p.token("owner")
	p.serve("db")
	if got, want := owner.want(200, "GET /v1/files/?format=tar", "").body, p.run("tar db --preserve none"); got != want {
		t.Errorf("the download differs from the result of stardust tar:\n%q\n%q", strings.ReplaceAll(got, "\x00", ""), strings.ReplaceAll(want, "\x00", ""))
	}

	body := owner.want(200, "GET /v1/files/?format=zip", "").body
	zipped, err := zip.NewReader(strings.NewReader(body), int64(len(body)))
	kit.Must(t, err)
	var names []string
	for _, file := range zipped.File {
		names = append(names, file.Name)
		basic := file.ModTime() // the field that Windows reads
		if file.Mode().IsRegular() && (!file.Modified.Equal(long) || basic.Year() != 1980) {
			t.Errorf("%q has the times %v and %v", file.Name, file.Modified, basic)
		}
	}
	if want := []string{"..\uff3c..\uff3cnote.txt", "C\uff1a/", "link", "men\xfc.txt"}; !slices.Equal(names, want) {
		t.Errorf("the zip file has %q, want %q", names, want)
	}
}
