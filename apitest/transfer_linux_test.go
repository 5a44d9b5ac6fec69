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
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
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
	report, err := toItsEnd(db.Tree().Export(t.Context(), "/", out, &stardust.ExportOptions{Replace: true, Preserve: stardust.PreserveAll()}))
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
	if err := db.Tree().ExportTar(t.Context(), "/", &archive, nil); err != nil {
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
			_, err := tree.Import(t.Context(), os.DirFS(dir), "/", nil)
			return err
		},
		"archive": func(tree stardust.Tree) error {
			_, err := tree.ImportTar(t.Context(), archiveOf(t, tar.Header{Name: "a", Mode: 0o4755}), "/", &stardust.ImportOptions{})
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
	if report, err := tree.ImportTar(t.Context(), archive, "/", &stardust.ImportOptions{Preserve: preserve}); err != nil || len(report.Problems) > 0 {
		t.Fatalf("%+v, %v", report, err)
	}
	return tree
}

// exported returns a new directory with the whole tree.
func exported(t *testing.T, tree stardust.Tree, preserve stardust.Preserve) string {
	t.Helper()
	out := filepath.Join(t.TempDir(), "out")
	if report, err := tree.Export(t.Context(), "/", out, &stardust.ExportOptions{Preserve: preserve}); err != nil || len(report.Problems) > 0 {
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
		if _, err := first.Import(t.Context(), os.DirFS(source), "/", &stardust.ImportOptions{Preserve: keep[0]}); err != nil {
			t.Fatal(err)
		}
		var archive bytes.Buffer
		if err := first.ExportTar(t.Context(), "/", &archive, &keep[1]); err != nil {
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
		if report, err := tree.Import(t.Context(), os.DirFS(source), "/", nil); err != nil || report.Updated != 0 {
			t.Fatalf("%+v, %v", report, err)
		}
		if got := modeOf(t, exported(t, tree, stardust.Preserve{})); got != mode&usual {
			t.Errorf("a source of %04o is exported as %04o", mode, got)
		}
	}
}

func TestHardLinksBetweenSymbolicLinksComeBack(t *testing.T) {
	g, unpacked := newGuarded(t), newGuarded(t)
	g.check(errors.Join(os.Symlink("own", g.local+"/a"), os.Link(g.local+"/a", g.local+"/b")))
	links := stardust.Preserve{HardLinks: true}
	_, err := g.db.Tree().Import(t.Context(), os.DirFS(g.local), "/", &stardust.ImportOptions{Preserve: links})
	var archive bytes.Buffer
	g.check(errors.Join(err, g.db.Tree().ExportTar(t.Context(), "/", &archive, nil)))
	_, err = unpacked.db.Tree().ImportTar(t.Context(), &archive, "/", nil)
	g.check(err)
	for name, db := range map[string]*stardust.DB{"imported": g.db, "unpacked": unpacked.db} {
		out := t.TempDir()
		for range 2 {
			report, err := db.Tree().Export(t.Context(), "/", out, &stardust.ExportOptions{Preserve: links})
			a, errA := os.Lstat(out + "/a")
			b, errB := os.Lstat(out + "/b")
			g.check(errors.Join(err, errA, errB))
			if report.Failed > 0 || !os.SameFile(a, b) || b.Mode().Type() != os.ModeSymlink {
				t.Errorf("%s: %v and %v are not one link; problems %v", name, a.Mode(), b.Mode(), report.Problems)
			}
		}
	}
}

func TestTheDatabaseDoesNotStoreItselfThroughABindMount(t *testing.T) {
	need.Ask(t, need.Mount)
	dir, bound := t.TempDir(), t.TempDir()
	if err := syscall.Mount(dir, bound, "", syscall.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(bound, syscall.MNT_DETACH) })
	db := openAt(t, filepath.Join(dir, "db"), withObjects())
	create(t, db, `[{name made}]`) // so that there is a log
	writeFiles(t, dir, map[string]string{"other": "other"})
	report, err := db.Tree().Import(t.Context(), os.DirFS(bound), "/", nil)
	if err != nil || report.Created != 1 || report.Skipped != 3 || report.Failed != 0 {
		t.Fatalf("%+v, %v", report, err)
	}
	file, err := os.Open(filepath.Join(bound, "db"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := db.Tree().Put("self", file, nil); statusOf(err) != stardust.StatusInvalidArgument {
		t.Errorf("a put of the database itself: %v", err)
	}
}

// preservedSource is a directory with a file that has two names and extended attributes.
func preservedSource(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{"a": "linked", "alone": "alone", "d/x": "x"})
	if err := os.Link(filepath.Join(dir, "a"), filepath.Join(dir, "d", "z")); err != nil {
		t.Skipf("no hard links here: %v", err)
	}
	for _, name := range []string{"a", "d"} {
		if err := unix.Setxattr(filepath.Join(dir, name), "user.note", []byte{0, 255, 'n'}, 0); err != nil {
			t.Skipf("no extended attributes here: %v", err)
		}
	}
	return dir
}

func xattr(t *testing.T, path, name string) (string, bool) {
	t.Helper()
	var value [64]byte
	n, err := unix.Getxattr(path, name, value[:])
	if errors.Is(err, unix.ENODATA) || errors.Is(err, unix.ENOTSUP) {
		return "", false
	}
	if err != nil {
		t.Fatal(err)
	}
	return string(value[:n]), true
}

func sys(t *testing.T, path string) *syscall.Stat_t {
	t.Helper()
	info, err := os.Lstat(path)
	if err != nil {
		t.Fatal(err)
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		t.Fatalf("%s: %T", path, info.Sys())
	}
	return st
}

// TestWhatIsPreservedComesBack imports owners, extended attributes and hard links, and
// exports them as files and as an archive.
func TestWhatIsPreservedComesBack(t *testing.T) {
	need.AlsoAsRoot(t)
	dir := preservedSource(t)
	root := os.Geteuid() == 0
	if root {
		if err := os.Lchown(filepath.Join(dir, "a"), 4711, 4712); err != nil {
			t.Fatal(err)
		}
	}
	db := open(t)
	all := stardust.PreserveAll()
	if _, err := db.Tree().Import(t.Context(), os.DirFS(dir), "/", &stardust.ImportOptions{Preserve: all}); err != nil {
		t.Fatal(err)
	}
	archived := open(t)
	var archive bytes.Buffer
	if err := db.Tree().ExportTar(t.Context(), "/", &archive, nil); err != nil {
		t.Fatal(err)
	}
	if report, err := archived.Tree().ImportTar(t.Context(), &archive, "/", nil); err != nil || report.Failed != 0 {
		t.Fatal(report, err)
	}
	for what, db := range map[string]*stardust.DB{"imported": db, "archived": archived} {
		out := filepath.Join(t.TempDir(), "out")
		for round, want := range []string{"new", "again"} {
			report, err := db.Tree().Export(t.Context(), "/", out, &stardust.ExportOptions{Preserve: all})
			if err != nil || report.Failed != 0 || report.Created+report.Unchanged != 4 || (report.Created == 4) != (round == 0) {
				t.Fatalf("%s, %s: %+v, %v", what, want, report, err)
			}
		}
		a, z := sys(t, filepath.Join(out, "a")), sys(t, filepath.Join(out, "d", "z"))
		if a.Ino != z.Ino || a.Nlink != 2 {
			t.Errorf("%s: the names are no links of one file", what)
		}
		if root && (a.Uid != 4711 || a.Gid != 4712) {
			t.Errorf("%s: the owner is %d:%d", what, a.Uid, a.Gid)
		}
		for _, name := range []string{"a", "d"} {
			if value, _ := xattr(t, filepath.Join(out, name), "user.note"); value != "\x00\xffn" {
				t.Errorf("%s: the extended attribute of %s is %q", what, name, value)
			}
		}
	}
}

// strange stores a file with all the metadata an untrusted source could set.
func strange(t *testing.T, db *stardust.DB, name, content string) {
	t.Helper()
	file := &stardust.FileAttributes{
		HasMode: true, Mode: 0o755 | fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky,
		Owner:  &stardust.FileOwner{UID: 4711, GID: 4711},
		Xattrs: map[string][]byte{"user.note": []byte("n"), "security.capability": []byte("forged"), "trusted.t": []byte("t")},
	}
	r, err := db.Tree().Put(name, strings.NewReader(content), &stardust.PutOptions{File: file})
	if err == nil {
		_, err = db.Patch(r.Entity, parse(t, `{stardust/file {link "one"}}`), 0)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestNothingOfAStrangersIsAppliedUnasked exports such files with each selection.
func TestNothingOfAStrangersIsAppliedUnasked(t *testing.T) {
	db := open(t)
	strange(t, db, "a", "same")
	strange(t, db, "b", "same")
	strange(t, db, "c", "other")
	special := fs.ModeSetuid | fs.ModeSetgid | fs.ModeSticky
	for _, c := range []struct {
		what     string
		preserve stardust.Preserve
		note     bool
		linked   bool
		special  fs.FileMode
		problem  string
	}{
		{"nothing", stardust.Preserve{}, false, false, 0, ""},
		{"extended attributes", stardust.Preserve{Xattrs: true}, true, false, 0, ""},
		{"links", stardust.Preserve{HardLinks: true}, false, true, 0, ""},
		{"privileges without their owner", stardust.Preserve{Privileges: true}, false, false, fs.ModeSticky, "setuid"},
	} {
		out := filepath.Join(t.TempDir(), "out")
		report, err := toItsEnd(db.Tree().Export(t.Context(), "/", out, &stardust.ExportOptions{Preserve: c.preserve}))
		if err != nil || report.Created != 3 || (report.Failed > 0) != (c.problem != "") {
			t.Fatalf("%s: %+v, %v", c.what, report, err)
		}
		for _, p := range report.Problems {
			if !strings.Contains(p.Err.Error(), c.problem) {
				t.Errorf("%s: %v", c.what, p.Err)
			}
		}
		path := filepath.Join(out, "a")
		info, err := os.Lstat(path)
		if err != nil {
			t.Fatal(err)
		}
		if got := info.Mode() & special; got != c.special {
			t.Errorf("%s: the mode is %v", c.what, info.Mode())
		}
		if st := sys(t, path); st.Uid != uint32(os.Geteuid()) {
			t.Errorf("%s: the file was given to %d", c.what, st.Uid)
		}
		if _, found := xattr(t, path, "user.note"); found != c.note {
			t.Errorf("%s: user.note is there: %v", c.what, found)
		}
		for _, name := range []string{"security.capability", "trusted.t"} {
			if _, found := xattr(t, path, name); found {
				t.Errorf("%s: %s was applied", c.what, name)
			}
		}
		if a, b, other := sys(t, path), sys(t, filepath.Join(out, "b")), sys(t, filepath.Join(out, "c")); (a.Ino == b.Ino) != c.linked || a.Ino == other.Ino {
			t.Errorf("%s: a and b are linked: %v; a and c, which differ: %v", c.what, a.Ino == b.Ino, a.Ino == other.Ino)
		}
	}
}

// TestWhatCannotBeRestoredIsReported uses a kind of extended attribute that no system
// supports: the file is written and the export continues.
func TestWhatCannotBeRestoredIsReported(t *testing.T) {
	db := open(t)
	known := &stardust.FileAttributes{
		HasMode: true, Mode: 0o444, ModTime: time.Unix(1e9, 0),
		Xattrs: map[string][]byte{"nowhere.x": nil, "user.note": []byte("n"), "user.\x00": nil},
	}
	for _, name := range []string{"a", "b"} {
		if _, err := db.Tree().Put(name, strings.NewReader(name), &stardust.PutOptions{File: known}); err != nil {
			t.Fatal(err)
		}
	}
	out := t.TempDir()
	report, err := toItsEnd(db.Tree().Export(t.Context(), "/", out, &stardust.ExportOptions{Preserve: stardust.PreserveAll()}))
	if err != nil || report.Created != 2 || report.Failed != 2 || report.Bytes != 2 {
		t.Fatalf("%+v, %v", report, err)
	}
	if text := report.Problems[0].Err.Error(); !strings.Contains(text, `"nowhere.x": operation not supported`) || !strings.Contains(text, `"user.\x00"`) {
		t.Errorf("reported as %s", text)
	}
	info, err := os.Stat(filepath.Join(out, "b"))
	if err != nil || info.Mode() != 0o444 || !info.ModTime().Equal(known.ModTime) {
		t.Errorf("b has mode %v and time %v, %v", info.Mode(), info.ModTime(), err)
	}
	if _, found := xattr(t, filepath.Join(out, "a"), "user.note"); !found {
		t.Log("no extended attributes here")
	}
}

// TestLinksAreMadeOnlyToTheRightContent puts a local file in the way of the first name;
// the export leaves it alone.
func TestLinksAreMadeOnlyToTheRightContent(t *testing.T) {
	db := open(t)
	for _, name := range []string{"a", "b", "c"} {
		strange(t, db, name, "same")
	}
	out := t.TempDir()
	writeFiles(t, out, map[string]string{"a": "mine"})
	options := &stardust.ExportOptions{Preserve: stardust.Preserve{HardLinks: true}}
	report, err := toItsEnd(db.Tree().Export(t.Context(), "/", out, options))
	if err != nil || report.Failed != 1 || report.Created != 2 {
		t.Fatalf("%+v, %v", report, err)
	}
	b, c := sys(t, filepath.Join(out, "b")), sys(t, filepath.Join(out, "c"))
	if text, err := os.ReadFile(filepath.Join(out, "b")); err != nil || string(text) != "same" || b.Ino != c.Ino {
		t.Errorf("b holds %q, %v; linked with c: %v", text, err, b.Ino == c.Ino)
	}
	options.Replace = true
	if report, err = db.Tree().Export(t.Context(), "/", out, options); err != nil || report.Failed != 0 || report.Updated != 3 {
		t.Errorf("replacing: %+v, %v", report, err)
	}
	if a, c := sys(t, filepath.Join(out, "a")), sys(t, filepath.Join(out, "c")); a.Ino != c.Ino || a.Nlink != 3 {
		t.Errorf("after it %d names are linked", a.Nlink)
	}
}

// readCounter is a directory that counts the bytes read per file name.
type readCounter struct {
	fs.FS
	read map[string]int
}

func (r readCounter) Open(name string) (fs.File, error) {
	f, err := r.FS.Open(name)
	if info, failed := fs.Stat(r.FS, name); err != nil || failed != nil || info.IsDir() {
		return f, err
	}
	return countedRead{f, name, r.read}, nil
}

type countedRead struct {
	fs.File
	name string
	read map[string]int
}

func (c countedRead) Read(p []byte) (int, error) {
	n, err := c.File.Read(p)
	c.read[c.name] += n
	return n, err
}

// TestNamesOfOneFileAreReadOnce imports a large file with three names.
func TestNamesOfOneFileAreReadOnce(t *testing.T) {
	dir := preservedSource(t)
	const size = 3 << 20
	writeFiles(t, dir, map[string]string{"a": strings.Repeat("large ", size/6)})
	if err := os.Link(filepath.Join(dir, "a"), filepath.Join(dir, "last")); err != nil {
		t.Fatal(err)
	}
	options := withObjects()
	options.Now = later
	db := openInRole(t, filepath.Join(t.TempDir(), "db"), options)
	from := readCounter{os.DirFS(dir), make(map[string]int)}
	report, err := db.Tree().Import(t.Context(), from, "/", &stardust.ImportOptions{Workers: 1})
	if err != nil || report.Failed != 0 || report.Created != 5 || report.Bytes != 3*size+6 {
		t.Fatal(report, err)
	}
	if read := from.read["a"] + from.read["last"] + from.read["d/z"]; read != size {
		t.Errorf("read of each name: %v", from.read)
	}
	for _, name := range []string{"a", "d/z", "last"} {
		if r, err := nodes.Resolve(db.Tree(), name); err != nil || r.Size != size {
			t.Errorf("%s is %+v, %v", name, r, err)
		}
	}
}

// TestAnArchiveOfTooMuchIsReported uses more extended attributes than can be kept.
func TestAnArchiveOfTooMuchIsReported(t *testing.T) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	err := w.WriteHeader(&tar.Header{
		Typeflag: tar.TypeReg, Name: "a", Size: 1, Mode: 0o644,
		PAXRecords: map[string]string{"SCHILY.xattr.user.big": strings.Repeat("x", 600<<10)},
	})
	if err == nil {
		_, err = w.Write([]byte("a"))
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	db := open(t)
	report, err := toItsEnd(db.Tree().ImportTar(t.Context(), &archive, "/", nil))
	if err != nil || report.Created != 1 || report.Failed != 1 {
		t.Errorf("%+v, %v", report, err)
	}
}
