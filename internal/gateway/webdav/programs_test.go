package webdav_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// program runs a program and returns its output.
func program(t *testing.T, in, name string, args ...string) string {
	t.Helper()
	home := t.TempDir()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Stdin = strings.NewReader(in)
	cmd.Env = append(os.Environ(), "HOME="+home, "RCLONE_CONFIG="+filepath.Join(home, "rclone.conf"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return string(out)
}

// rclone uploads a directory, finds nothing new the second time, checks it byte by byte,
// preserves times, renames and removes.
func TestRcloneKeepsADirectory(t *testing.T) {
	rclone := need.Program(t, need.Rclone)
	w := run(t, nil, nil)
	from := t.TempDir()
	when := time.Date(2020, 2, 3, 4, 5, 6, 0, time.UTC)
	for name, content := range map[string]string{"a.txt": "first", "sub/ü b?.txt": strings.Repeat("x", 300_000), "sub/deep/c": ""} {
		path := filepath.Join(from, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, when, when); err != nil {
			t.Fatal(err)
		}
	}
	remote := ":webdav,vendor=owncloud,url='" + w.base + "':"
	program(t, "", rclone, "sync", from, remote+"kept")
	program(t, "", rclone, "check", "--download", from, remote+"kept")
	before, err := w.db.Info()
	if err != nil {
		t.Fatal(err)
	}
	program(t, "", rclone, "sync", from, remote+"kept")
	if after, err := w.db.Info(); err != nil || after.LastRevision != before.LastRevision {
		t.Errorf("what is there is brought again: %d, then %d, %v", before.LastRevision, after.LastRevision, err)
	}
	if listed := program(t, "", rclone, "lsf", "--format", "tp", "-R", "--files-only", remote+"kept"); !strings.Contains(listed, when.Local().Format(time.DateTime)+";sub/ü b?.txt") {
		t.Errorf("listed:\n%s", listed)
	}
	program(t, "", rclone, "moveto", remote+"kept/sub", remote+"kept/moved")
	if got, err := nodes.Resolve(w.db.Tree(), "kept/moved/deep/c"); err != nil || got.Size != 0 {
		t.Errorf("moved: %+v, %v", got, err)
	}
	program(t, "", rclone, "purge", remote+"kept")
	if _, err := nodes.Resolve(w.db.Tree(), "kept"); err == nil {
		t.Error("it is still there")
	}
}

// A cadaver user makes a directory, puts, copies, locks, moves and removes.
func TestCadaverWorks(t *testing.T) {
	cadaver := need.Program(t, need.Cadaver)
	w := run(t, nil, nil)
	local := filepath.Join(t.TempDir(), "local.txt")
	if err := os.WriteFile(local, []byte("by cadaver"), 0o600); err != nil {
		t.Fatal(err)
	}
	back := filepath.Join(filepath.Dir(local), "back.txt")
	said := program(t, strings.Join([]string{
		"mkcol d", "cd d", "put " + local + " one.txt", "copy one.txt two.txt", "lock two.txt", "unlock two.txt", "move two.txt three.txt",
		"propset one.txt color blue", "propget one.txt color", "get one.txt " + back, "delete one.txt", "ls", "quit", "",
	}, "\n"), cadaver, w.base+"/")
	if strings.Contains(said, "failed") || !strings.Contains(said, "blue") || !strings.Contains(said, "three.txt") {
		t.Errorf("it says:\n%s", said)
	}
	if got, err := os.ReadFile(back); err != nil || string(got) != "by cadaver" {
		t.Errorf("what came back: %q, %v", got, err)
	}
	if got, err := nodes.Resolve(w.db.Tree(), "d/three.txt"); err != nil || got.Size != 10 {
		t.Errorf("moved: %+v, %v", got, err)
	}
	if _, err := nodes.Resolve(w.db.Tree(), "d/one.txt"); err == nil {
		t.Error("what was deleted is there")
	}
}

// Data written to a davfs2 mount is in the database after unmounting, and can be read
// through a new mount.
func TestDavfsMountsADatabase(t *testing.T) {
	mount := need.Program(t, need.Davfs)
	w := run(t, nil, nil)
	// davfs2 runs as its own user, which needs access to its files.
	dir := t.TempDir()
	on, cache, configuration := filepath.Join(dir, "on"), filepath.Join(dir, "cache"), filepath.Join(dir, "conf")
	for path, mode := range map[string]os.FileMode{filepath.Dir(dir): 0o755, on: 0o755, cache: 0o777} {
		if err := errors.Join(os.MkdirAll(path, mode), os.Chmod(path, mode)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(configuration, []byte("ask_auth 0\nuse_locks 1\ndelay_upload 0\ncache_dir "+cache+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	while := func(script string) string {
		program(t, "", mount, "-o", "conf="+configuration, w.base+"/", on)
		defer func() {
			if out, err := exec.Command("umount", on).CombinedOutput(); err != nil { // the test's context may have ended
				t.Errorf("umount: %v\n%s", err, out)
			}
		}()
		return program(t, "", "sh", "-euc", "cd "+on+"; "+script)
	}
	while("mkdir -p d/e; echo hello >d/a.txt; cat d/a.txt; mv d/a.txt d/A.txt; echo gone >gone; rm gone; head -c 300000 /dev/zero >'d/e/ü b'")
	if got, err := nodes.Resolve(w.db.Tree(), "d/e/ü b"); err != nil || got.Size != 300_000 {
		t.Errorf("written: %+v, %v", got, err)
	}
	// Avoid listing: davfs2 1.6 cannot list on Linux 7 with any server.
	if got := while("cat d/A.txt; wc -c <'d/e/ü b'; test ! -e gone"); got != "hello\n300000\n" {
		t.Errorf("by another mount: %q", got)
	}
}
