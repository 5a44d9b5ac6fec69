package exporter

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

func aclOf(t *testing.T, text string) []byte {
	acl, err := attributes.ParseACL(text, func(string, bool) int64 { return 5555 })
	mustAll(t, err)
	return acl
}

func modeAt(t *testing.T, path string) fs.FileMode {
	info, err := os.Stat(path)
	mustAll(t, err)
	return info.Mode() &^ fs.ModeDir
}

// home is a tree with the directory d and the file d/f.
func home(directory attributes.File) *listSource {
	s := new(listSource)
	s.add("", false, "", directory)
	s.add("d", false, "", directory)
	s.add("d/f", true, "secret", attributes.File{HasMode: true, Mode: 0o640})
	return s
}

func TestAnExportFinishesTheDirectoriesOfOneThatWasKilled(t *testing.T) {
	source := home(attributes.File{HasMode: true, Mode: 0o1775, Xattrs: map[string][]byte{"user.a": []byte("b")}})
	whole, killed := filepath.Join(t.TempDir(), "out"), filepath.Join(t.TempDir(), "out")
	options := Options{Workers: 1, Preserve: transfer.PreserveAll()}
	watching := options
	watching.Change = func(c transfer.Change) {
		if !c.Directory { // this is what a kill would leave
			mustAll(t, exec.Command("cp", "-a", whole, killed).Run())
		}
	}
	_, err := Export(t.Context(), source, 0, whole, watching)
	mustAll(t, err)
	report, err := Export(t.Context(), source, 0, killed, options)
	if err != nil || report.Failed+report.OtherMetadata > 0 || report.Unchanged != 1 {
		t.Fatalf("%+v, %v; want one unchanged file and no remark", report, err)
	}
	for _, dir := range []string{killed, killed + "/d"} {
		_, err := unix.Getxattr(dir, "user.a", nil)
		if err != nil || modeAt(t, dir) != 0o775|fs.ModeSticky {
			t.Errorf("%s has the mode %v, want 1775; its attribute: %v", dir, modeAt(t, dir), err)
		}
	}
}

func TestReplacingMetadataRemovesAccessThatWasGrantedLater(t *testing.T) {
	later := aclOf(t, "user::rw-,user:5555:r--,group::r--,mask::r--,other::---")
	for _, preserve := range []transfer.Preserve{{}, transfer.PreserveAll()} {
		source, out := home(attributes.File{HasMode: true, Mode: 0o750}), t.TempDir()
		options := Options{Workers: 1, Preserve: preserve, Replace: true, ReplaceMetadata: true}
		source.add("d/changed", true, "old", attributes.File{HasMode: true, Mode: 0o640})
		source.add("d/removed", true, "old", attributes.File{HasMode: true, Mode: 0o640})
		source.add("d/setuid", true, "old", attributes.File{HasMode: true, Mode: 0o640})
		_, err := Export(t.Context(), source, 0, out, options)
		writeFile(t, out+"/d/changed", "new")
		mustAll(t, err, os.Remove(out+"/d/removed"), os.Chmod(out+"/d/setuid", 0o640|fs.ModeSetuid),
			unix.Setxattr(out+"/d/f", attributes.XattrACL, later, 0),
			unix.Setxattr(out+"/d/changed", attributes.XattrACL, later, 0),
			unix.Setxattr(out+"/d", attributes.XattrDefaultACL, later, 0))
		_, err = Export(t.Context(), source, 0, out, options)
		mustAll(t, err)
		for name, want := range map[string]fs.FileMode{"d": 0o750, "d/f": 0o640, "d/changed": 0o640, "d/removed": 0o640, "d/setuid": 0o640} {
			file, err := os.Open(filepath.Join(out, name))
			mustAll(t, err)
			granted, err := localfs.ReadXattrs(file, grantsRights)
			mustAll(t, err, file.Close())
			if len(granted) > 0 || modeAt(t, file.Name()) != want {
				t.Errorf("preserving %q, %s has the mode %v and %q, want %v alone", preserve, name, modeAt(t, file.Name()), granted, want)
			}
		}
	}
}
