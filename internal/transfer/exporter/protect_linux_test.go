package exporter

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func mustAll(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// treeOf returns a tree of paths, those of directories with a slash at their end.
func treeOf(paths ...string) *listSource {
	from := new(listSource)
	from.add("", false, "", attributes.File{})
	for _, path := range paths {
		name, directory := strings.CutSuffix(path, "/")
		from.add(name, !directory, "stored", attributes.File{})
	}
	return from
}

func wantLocal(t *testing.T, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		if got, err := os.ReadFile(filepath.Join(dir, name)); string(got) != "local" {
			t.Errorf("%s holds %q, %v", name, got, err)
		}
	}
}

func TestAnExportRemovesNothingFromAnotherFileSystem(t *testing.T) {
	need.Ask(t, need.Mount)
	for _, flags := range []uintptr{0, syscall.MS_BIND} {
		to := t.TempDir()
		for _, name := range []string{"known", "extra/deep", "file"} {
			at := filepath.Join(to, name)
			mustAll(t, os.MkdirAll(at, 0o777), syscall.Mount(t.TempDir(), at, "tmpfs", flags, "size=1m"))
			t.Cleanup(func() { _ = syscall.Unmount(at, syscall.MNT_DETACH) })
			writeFile(t, filepath.Join(at, "film"), "local")
		}
		writeFile(t, filepath.Join(to, "extra/stray"), "local")
		o := Options{Workers: 1, Delete: true}
		if report, err := Export(t.Context(), treeOf("file/", "known/"), 0, to, o); err != nil || report.Removed != 1 || report.Skipped != 3 || report.Failed != 0 {
			t.Errorf("%+v, %v", report, err)
		}
		if report, err := Export(t.Context(), treeOf("file"), 0, to, o); err != nil || report.Failed != 1 {
			t.Errorf("a file in place of the mount point: %+v, %v", report, err)
		}
		wantLocal(t, to, "known/film", "extra/deep/film", "file/film")
	}
}

func TestKeyFilesAreNeitherRemovedNorOverwritten(t *testing.T) {
	for _, from := range []*listSource{treeOf("other"), treeOf("keys"), treeOf("keys/", "keys/key"), treeOf("keys/", "keys/key/"), treeOf("link/"), treeOf("link")} {
		to := t.TempDir()
		mustAll(t, os.Mkdir(filepath.Join(to, "keys"), 0o777), os.Symlink("keys", filepath.Join(to, "link")))
		writeFile(t, filepath.Join(to, "keys/key"), "local")
		told(t, from, to, Options{Workers: 1, DeleteExcluded: true, Protected: []string{filepath.Join(to, "link/key")}})
		wantLocal(t, to, "link/key")
	}
}

func TestALinkToADirectoryGivesWayOnlyToDelete(t *testing.T) {
	for _, from := range []*listSource{treeOf("sub/", "sub/a"), treeOf("sub")} {
		to, disk := t.TempDir(), t.TempDir()
		link := filepath.Join(to, "sub")
		mustAll(t, os.Symlink(disk, link))
		writeFile(t, filepath.Join(disk, "a"), "local")
		for _, deleting := range []bool{false, true} {
			report, err := Export(t.Context(), from, 0, to, Options{Workers: 1, Replace: true, Delete: deleting})
			if _, gone := os.Readlink(link); err != nil || (gone != nil) != deleting || (report.Failed == 0) != deleting {
				t.Errorf("Delete %v: %+v, %v; the link: %v", deleting, report, err, gone)
			}
			wantLocal(t, disk, "a")
		}
	}
}
