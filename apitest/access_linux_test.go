package apitest

import (
	"archive/tar"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// In these tests nobody may gain access or rights by a transfer.

func putWith(t *testing.T, db *stardust.DB, name string, file *stardust.FileAttributes, link string) {
	t.Helper()
	if _, err := db.Tree().Put(name, strings.NewReader("stored"), &stardust.PutOptions{File: file, HardLink: &link}); err != nil {
		t.Fatal(err)
	}
}

// localFile writes a file with exactly these permissions.
func localFile(t *testing.T, path, content string, mode fs.FileMode) {
	t.Helper()
	if err := errors.Join(os.WriteFile(path, []byte(content), 0o600), os.Chmod(path, mode)); err != nil {
		t.Fatal(err)
	}
}

func replaceAll(t *testing.T, db *stardust.DB, out string) *stardust.TransferReport {
	t.Helper()
	report, err := db.Tree().Export(t.Context(), 0, out, &stardust.ExportOptions{Replace: true, Preserve: stardust.PreserveAll()})
	if err != nil {
		t.Fatal(err)
	}
	return report
}

func modeOf(t *testing.T, path ...string) uint32 {
	t.Helper()
	return sys(t, filepath.Join(path...)).Mode & 0o7777
}

func me() *stardust.FileOwner {
	return &stardust.FileOwner{UID: uint32(os.Geteuid()), GID: uint32(os.Getegid())}
}

func TestAnArchiveHasNoSetuidBitWithoutItsOwner(t *testing.T) {
	const mode = 0o755 | fs.ModeSetuid | fs.ModeSetgid
	db := open(t)
	putWith(t, db, "a", &stardust.FileAttributes{HasMode: true, Mode: mode}, "")
	putWith(t, db, "b", &stardust.FileAttributes{HasMode: true, Mode: mode, Owner: &stardust.FileOwner{UID: 7, GID: 7}}, "")
	var archive bytes.Buffer
	if err := db.Tree().ExportTar(t.Context(), 0, &archive, nil); err != nil {
		t.Fatal(err)
	}
	r := tar.NewReader(&archive)
	for _, want := range []int64{0o755, 0o6755} {
		if h, err := r.Next(); err != nil || h.Mode != want {
			t.Errorf("%+v, %v; want mode %o", h, err, want)
		}
	}
}

func TestASetuidBitNeverInheritsAnEarlierOwner(t *testing.T) {
	dir := t.TempDir()
	localFile(t, filepath.Join(dir, "a"), "hostile", 0o755|fs.ModeSetuid)
	for way, store := range map[string]func(stardust.Tree) error{
		"import": func(tree stardust.Tree) error {
			_, err := tree.Import(t.Context(), os.DirFS(dir), 0, nil)
			return err
		},
		"archive": func(tree stardust.Tree) error {
			_, err := tree.ImportTar(t.Context(), archiveOf(t, tar.Header{Name: "a", Mode: 0o4755}), 0, &stardust.ImportOptions{})
			return err
		},
		"put": func(tree stardust.Tree) error {
			_, err := tree.Put("a", strings.NewReader("hostile"), &stardust.PutOptions{File: &stardust.FileAttributes{HasMode: true, Mode: 0o755 | fs.ModeSetuid}})
			return err
		},
	} {
		db, out := open(t), t.TempDir()
		putWith(t, db, "a", &stardust.FileAttributes{HasMode: true, Mode: 0o755, Owner: me()}, "")
		if err := store(db.Tree()); err != nil {
			t.Fatal(err)
		}
		if report := replaceAll(t, db, out); report.Failed != 1 || modeOf(t, out, "a") != 0o755 {
			t.Errorf("%s: mode %o, %+v", way, modeOf(t, out, "a"), report)
		}
	}
}

func TestASetuidProgramDoesNotInheritWiderPermissions(t *testing.T) {
	db, out := open(t), t.TempDir()
	putWith(t, db, "a", &stardust.FileAttributes{HasMode: true, Mode: 0o750 | fs.ModeSetuid, Owner: me()}, "")
	localFile(t, filepath.Join(out, "a"), "local", 0o777)
	if replaceAll(t, db, out); modeOf(t, out, "a") != 0o4750 {
		t.Errorf("the mode is %o", modeOf(t, out, "a"))
	}
}

// accessList lets the owner and user 7 read and write, and nobody else. A file that has it shows
// the permissions 0660.
func accessList() []byte {
	const none = math.MaxUint32
	list := binary.LittleEndian.AppendUint32(nil, 2)
	for _, e := range [][3]uint32{{0x01, 6, none}, {0x02, 6, 7}, {0x04, 0, none}, {0x10, 6, none}, {0x20, 0, none}} {
		list = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(list, e[0]|e[1]<<16), e[2])
	}
	return list
}

func TestAReplacedFileKeepsItsAccessListAndGainsNone(t *testing.T) {
	const access = "system.posix_acl_access"
	db, out := open(t), t.TempDir()
	for _, name := range []string{"listed", "plain"} {
		putWith(t, db, name, nil, "")
		localFile(t, filepath.Join(out, name), "local", 0o660)
	}
	if err := unix.Setxattr(filepath.Join(out, "listed"), access, accessList(), 0); err != nil {
		t.Skipf("no access lists here: %v", err)
	}
	inherited := accessList()
	inherited[16] = 8 // another user
	if err := unix.Setxattr(out, "system.posix_acl_default", inherited, 0); err != nil {
		t.Fatal(err)
	}
	replaceAll(t, db, out)
	for name, want := range map[string]string{"listed": string(accessList()), "plain": ""} {
		if got, _ := xattr(t, filepath.Join(out, name), access); got != want || modeOf(t, out, name) != 0o660 {
			t.Errorf("%s has mode %o and the list %x", name, modeOf(t, out, name), got)
		}
	}
}

func TestAHardLinkOpensNoPrivateFile(t *testing.T) {
	db, out := open(t), t.TempDir()
	for name, mode := range map[string]fs.FileMode{"a": 0o644, "linked": 0o644, "private here": 0o644, "private there": 0o600} {
		putWith(t, db, name, &stardust.FileAttributes{HasMode: true, Mode: mode}, "one")
	}
	for _, name := range []string{"symlink 1", "symlink 2"} {
		putWith(t, db, name, &stardust.FileAttributes{Symlink: true}, "two")
	}
	localFile(t, filepath.Join(out, "private here"), "local", 0o600)
	report := replaceAll(t, db, out)
	if links := sys(t, filepath.Join(out, "a")).Nlink; links != 2 || report.Failed != 1 {
		t.Errorf("%d links, %+v", links, report)
	}
	if here, there := modeOf(t, out, "private here"), modeOf(t, out, "private there"); here != 0o600 || there != 0o600 {
		t.Errorf("the modes are %o and %o", here, there)
	}
}

func TestAnExportChangesNoFileOutsideThroughAHardLink(t *testing.T) {
	need.Ask(t, need.Attributes)
	db, out, outside := open(t), t.TempDir(), filepath.Join(t.TempDir(), "outside")
	for _, name := range []string{"alone", "linked"} {
		putWith(t, db, name, &stardust.FileAttributes{Xattrs: map[string][]byte{"user.note": []byte("n")}}, "")
	}
	localFile(t, filepath.Join(out, "alone"), "stored", 0o600)
	localFile(t, outside, "stored", 0o600)
	if err := os.Link(outside, filepath.Join(out, "linked")); err != nil {
		t.Fatal(err)
	}
	if first, second := replaceAll(t, db, out), replaceAll(t, db, out); first.Updated != 2 || second.Unchanged != 2 {
		t.Errorf("%+v, and then %+v", first, second)
	}
	for path, want := range map[string]string{filepath.Join(out, "alone"): "n", filepath.Join(out, "linked"): "n", outside: ""} {
		if got, _ := xattr(t, path, "user.note"); got != want {
			t.Errorf("%s has the note %q", path, got)
		}
	}
}

func TestUnchangedFilesAndLinksGetTheirOwnerAndKeepSetuid(t *testing.T) {
	db, out := open(t), t.TempDir()
	if err := os.Chown(t.TempDir(), 7, 7); err != nil {
		t.Skipf("this user cannot give files away: %v", err)
	}
	owner := &stardust.FileOwner{UID: 7, GID: 7}
	putWith(t, db, "file", &stardust.FileAttributes{HasMode: true, Mode: 0o755 | fs.ModeSetuid, Owner: owner}, "")
	putWith(t, db, "link", &stardust.FileAttributes{Symlink: true, Owner: owner}, "")
	localFile(t, filepath.Join(out, "file"), "stored", 0o755|fs.ModeSetuid)
	if err := os.Symlink("stored", filepath.Join(out, "link")); err != nil {
		t.Fatal(err)
	}
	replaceAll(t, db, out)
	if file, link := sys(t, filepath.Join(out, "file")), sys(t, filepath.Join(out, "link")); file.Uid != 7 || link.Uid != 7 || file.Mode&0o7777 != 0o4755 {
		t.Errorf("the file has owner %d and mode %o, the link owner %d", file.Uid, file.Mode, link.Uid)
	}
}

// untar imports an archive into a new database.
func untar(t *testing.T, archive io.Reader, preserve stardust.Preserve) stardust.Tree {
	t.Helper()
	tree := open(t).Tree()
	if report, err := tree.ImportTar(t.Context(), archive, 0, &stardust.ImportOptions{Preserve: preserve}); err != nil || len(report.Problems) > 0 {
		t.Fatalf("%+v, %v", report, err)
	}
	return tree
}

// exported returns a new directory with the whole tree.
func exported(t *testing.T, tree stardust.Tree, preserve stardust.Preserve) string {
	t.Helper()
	out := filepath.Join(t.TempDir(), "out")
	if report, err := tree.Export(t.Context(), 0, out, &stardust.ExportOptions{Preserve: preserve}); err != nil || len(report.Problems) > 0 {
		t.Fatalf("%+v, %v", report, err)
	}
	return out
}

func TestWhatIsLeftOutGrantsNoAccess(t *testing.T) {
	source := t.TempDir()
	localFile(t, filepath.Join(source, "listed"), "text", 0o600)
	drop, shared := filepath.Join(source, "drop"), filepath.Join(source, "shared")
	if err := errors.Join(os.Mkdir(drop, 0o700), os.Chmod(drop, 0o777|fs.ModeSticky), os.Mkdir(shared, 0o700), os.Chmod(source, 0o700)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"listed", "shared"} {
		if err := unix.Setxattr(filepath.Join(source, name), "system.posix_acl_access", accessList(), 0); err != nil {
			t.Skipf("no access lists here: %v", err)
		}
	}
	all, none := stardust.Preserve{Xattrs: true, Privileges: true}, stardust.Preserve{}
	// The lists are left out at each step in turn, and at none.
	for without := range 5 {
		keep := []stardust.Preserve{all, all, all, all, all}
		keep[without] = none
		first := open(t).Tree()
		if _, err := first.Import(t.Context(), os.DirFS(source), 0, &stardust.ImportOptions{Preserve: keep[0]}); err != nil {
			t.Fatal(err)
		}
		var archive bytes.Buffer
		if err := first.ExportTar(t.Context(), 0, &archive, &keep[1]); err != nil {
			t.Fatal(err)
		}
		out := exported(t, untar(t, &archive, keep[2]), keep[3])
		listed := uint32(0o600)
		if without == 4 {
			listed = 0o660
		}
		for name, want := range map[string]uint32{".": 0o700, "drop": 0o1777, "listed": listed, "shared": listed} {
			if got := modeOf(t, out, name); got != want {
				t.Errorf("left out at step %d: %s has %04o, want %04o", without, name, got, want)
			}
		}
	}
}

func TestAnAccessListInAnArchivesTextIsStored(t *testing.T) {
	need.Ask(t, need.Attributes)
	archive := archiveOf(t, tar.Header{Name: "listed", Mode: 0o600, PAXRecords: map[string]string{
		"SCHILY.acl.access": "user::rw-,group::---,other::---,user:stranger:rw-:7,mask::rw-",
	}})
	tree := untar(t, archive, stardust.Preserve{Xattrs: true, Privileges: true})
	out := exported(t, tree, stardust.PreserveAll())
	if got, _ := xattr(t, filepath.Join(out, "listed"), "system.posix_acl_access"); got != string(accessList()) {
		t.Errorf("the list is %x, want %x", got, accessList())
	}
}

func TestADirectoryThatOpensUpIsExportedOpen(t *testing.T) {
	source, tree := t.TempDir(), open(t).Tree()
	localFile(t, filepath.Join(source, "a"), "text", 0o644)
	usual := modeOf(t, exported(t, tree, stardust.Preserve{}))
	for _, mode := range []uint32{0o700, 0o777} {
		if err := os.Chmod(source, fs.FileMode(mode)); err != nil {
			t.Fatal(err)
		}
		if report, err := tree.Import(t.Context(), os.DirFS(source), 0, nil); err != nil || report.Updated != 0 {
			t.Fatalf("%+v, %v", report, err)
		}
		if got := modeOf(t, exported(t, tree, stardust.Preserve{})); got != mode&usual {
			t.Errorf("a source of %04o is exported as %04o", mode, got)
		}
	}
}
