//go:build linux

package mount

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// Every call that takes a path reports a bad path the same way and changes nothing. These
// are the errors that pjdfstest checks for each call.
func TestEveryCallSaysWhatIsWrongWithAPath(t *testing.T) {
	f := mounted(t, nil)
	f.sh("echo content >a; mkdir d; ln -s loop loop")
	at := func(name string) string { return f.dir + "/" + name } // as it is: f.path would clean it
	before := f.revision()
	now := []unix.Timespec{{Nsec: unix.UTIME_NOW}, {Nsec: unix.UTIME_NOW}}
	calls := map[string]func(path string) error{
		"open":      func(path string) error { return second2(syscall.Open(path, syscall.O_RDONLY, 0)) },
		"creat":     func(path string) error { return second2(syscall.Open(path, syscall.O_CREAT|syscall.O_WRONLY, 0o644)) },
		"mkdir":     func(path string) error { return syscall.Mkdir(path, 0o755) },
		"rmdir":     syscall.Rmdir,
		"unlink":    syscall.Unlink,
		"symlink":   func(path string) error { return syscall.Symlink("target", path) },
		"link from": func(path string) error { return syscall.Link(path, at("new")) },
		"link to":   func(path string) error { return syscall.Link(at("a"), path) },
		"rename":    func(path string) error { return syscall.Rename(path, at("new")) },
		"rename to": func(path string) error { return syscall.Rename(at("a"), path) },
		"truncate":  func(path string) error { return syscall.Truncate(path, 1) },
		"chmod":     func(path string) error { return syscall.Chmod(path, 0o600) },
		"chown":     func(path string) error { return syscall.Chown(path, os.Getuid(), os.Getgid()) },
		"mknod":     func(path string) error { return syscall.Mknod(path, syscall.S_IFREG|0o644, 0) },
		"utimensat": func(path string) error { return unix.UtimesNanoAt(unix.AT_FDCWD, path, now, 0) },
		"stat":      func(path string) error { return syscall.Stat(path, new(syscall.Stat_t)) },
	}
	for path, want := range map[string]error{
		at("a/x"):                               syscall.ENOTDIR,
		at("missing/x"):                         syscall.ENOENT,
		at("loop/x"):                            syscall.ELOOP,
		at(strings.Repeat("n", 256) + "/x"):     syscall.ENAMETOOLONG,
		at("d/" + strings.Repeat("n", 256)):     syscall.ENAMETOOLONG,
		at("d/" + strings.Repeat("../d/", 900)): syscall.ENAMETOOLONG, // 4096 bytes and more
		"":                                      syscall.ENOENT,
	} {
		for name, call := range calls {
			if got := call(path); !errors.Is(got, want) {
				t.Errorf("%s of %.40q…: %v, want %v", name, strings.TrimPrefix(path, f.dir), got, want)
			}
		}
	}
	if got := f.revision(); got != before {
		t.Errorf("%d commits", got-before)
	}
}

// Times are set as utimensat says: one, both, now, and those of a link itself.
func TestTimesAreSetAsAsked(t *testing.T) {
	f := mounted(t, nil)
	f.sh("echo x >a; mkdir d; ln -s a l")
	modified := func(name string) unix.Timespec {
		var s unix.Stat_t
		if err := unix.Lstat(f.path(name), &s); err != nil {
			t.Fatal(err)
		}
		return s.Mtim
	}
	set := func(name string, mtime unix.Timespec, flags int) {
		if err := unix.UtimesNanoAt(unix.AT_FDCWD, f.path(name), []unix.Timespec{{Nsec: unix.UTIME_OMIT}, mtime}, flags); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, want := range []unix.Timespec{{Sec: 1, Nsec: 999_999_999}, {Sec: -1, Nsec: 5}, {Sec: 1 << 33}} {
		for _, name := range []string{"a", "d"} {
			set(name, want, 0)
			if got := modified(name); got != want {
				t.Errorf("%s has %v, want %v", name, got, want)
			}
		}
	}
	before := modified("a")
	set("l", unix.Timespec{Sec: 7}, unix.AT_SYMLINK_NOFOLLOW)
	if link, target := modified("l"), modified("a"); link.Sec != 7 || target != before {
		t.Errorf("the link has %v and its target %v", link, target)
	}
	set("a", unix.Timespec{Nsec: unix.UTIME_OMIT}, 0)
	if got := modified("a"); got != before {
		t.Errorf("a time that was left out became %v", got)
	}
	set("a", unix.Timespec{Nsec: unix.UTIME_NOW}, 0)
	if got := modified("a"); got.Sec < 1_600_000_000 || got == before {
		t.Errorf("now is %v", got)
	}
}

// Permissions apply to other users admitted by --allow-other, as on any file system.
func TestPermissionsBindOtherUsers(t *testing.T) {
	need.Ask(t, need.Mount) // requires root
	f := mounted(t, &Options{AllowOther: true})
	f.sh("chmod 755 .; echo secret >mine; chmod 600 mine; echo open >read; chmod 644 read; mkdir closed full; chmod 700 closed; echo x >closed/x; chmod 1777 full; echo x >full/x; chmod 666 full/x")
	nobody := func(script string) string {
		// The parent directories belong to root, so the command gets in through a
		// descriptor.
		cmd := exec.CommandContext(t.Context(), "sh", "-uc", "cd /proc/self/fd/3 || exit 1; "+script)
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
		dir, err := os.Open(f.dir)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = dir.Close() }() // only read from
		cmd.Dir, cmd.ExtraFiles = "/", []*os.File{dir}
		out, _ := cmd.CombinedOutput() // the output is checked instead
		return string(out)
	}
	if got := nobody("cat read; echo more >>full/x; cat full/x"); got != "open\nx\nmore\n" {
		t.Errorf("what is allowed: %q", got)
	}
	for _, script := range []string{
		"cat mine", "echo x >>read", "echo x >new", "ls closed", "cat closed/x", "mkdir d", "rm -f read", "mv read other",
		"chmod 777 read", "touch -d 2001-01-01 read", "rm -f full/x", "truncate -s 0 read", "ln -s a full/../l",
	} {
		if got := nobody(script); !strings.Contains(got, "denied") && !strings.Contains(got, "not permitted") {
			t.Errorf("%s: %q", script, got)
		}
	}
	if got := f.sh("cat mine read; ls"); got != "secret\nopen\nclosed\nfull\nmine\nread\n" {
		t.Errorf("in the end: %q", got)
	}
}
