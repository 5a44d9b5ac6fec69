package main

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// shell runs a script that must succeed, and returns what it printed.
func shell(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "XDG_CACHE_HOME="+filepath.Join(dir, "cache"))
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s\n%v: %s", script, err, out)
	}
	return string(out)
}

// systemTree makes what a machine has, in the directory "machine".
const systemTree = `
mkdir machine
cd machine
odd=$(printf 'caf\351')
mkdir -p etc/ssl/private home/ada/.ssh "home/bob/$odd" srv/shared srv/media usr/bin var/tmp var/lib/pg tmp media
for f in etc/passwd etc/ssl/private/key home/ada/.ssh/id "home/bob/$odd/$odd" srv/shared/plan srv/media/film \
	usr/bin/su usr/bin/ping usr/bin/wall var/tmp/kept var/lib/pg/base tmp/junk "home/ada/two
lines" "home/ada/ space " home/ada/-rf swapfile .profile; do
	echo "$f" >"./$f"
done
truncate -s 4M var/lib/pg/sparse
ln usr/bin/su usr/bin/sudo
ln home/ada/.ssh/id srv/shared/across-sources
ln -s "../home/bob/$odd" etc/link
chown -R 4321:4321 home/ada
chown -R 4322:100 home/bob
chown -R 105:108 var/lib/pg
chown -h 4322:100 etc/link
chown 0:4400 srv/shared usr/bin/wall etc/ssl/private
chown 7:7 var/lib
chmod 700 home/ada var/lib/pg
chmod 710 etc/ssl/private
chmod 4755 usr/bin/su
chmod 2755 usr/bin/wall
chmod 3775 srv/shared
chmod 1777 var/tmp
setfacl -m u:4322:rw home/ada/.ssh/id
setfacl -m g:4400:rx -m d:u:4321:rwx srv/shared home var/lib
setfattr -n "user.$odd" -v value etc/passwd home/bob
setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 usr/bin/ping
setfattr -h -n trusted.label -v link etc/link
find . -exec touch -h -d '2020-01-02 03:04:05.678' {} +
`

// manualFlags returns the flags of a command's example for a whole machine.
func manualFlags(t *testing.T, command string) string {
	t.Helper()
	text, err := os.ReadFile(referenceFile)
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(`(?m)^  ` + command + ` host.stardust .*? (--.*)$`).FindSubmatch(text)
	if found == nil {
		t.Fatalf("%s has no such example of %q", referenceFile, command)
	}
	return strings.ReplaceAll(string(found[1]), "pass show backup", "echo secret")
}

func TestTheManualsJobRestoresAMachineExactly(t *testing.T) {
	need.NoRace(t)
	need.Ask(t, need.Mount, need.Rsync, need.ACLTools) // whoever may mount may also give files away
	t.Parallel()
	dir := t.TempDir()
	shell(t, dir, systemTree+`
		printf '%s\n' /tmp /media /swapfile >../list
		stardust create ../db --encrypt --passphrase-command 'echo secret'`)
	night := "cd machine; stardust import ../db .profile etc home/* srv usr var/tmp var/lib/pg swapfile --exclude-from ../list " + manualFlags(t, "stardust import")
	restore := "stardust export db %s " + manualFlags(t, "stardust export")
	compare := "rsync -naHAXci --delete --numeric-ids --exclude-from list machine/ %s/ | grep -v ' ./$' || true"
	shell(t, dir, night)
	shell(t, dir, "chown 4322 machine/etc/passwd; chmod 750 machine/home/bob; setfacl -b machine/srv/shared; rm machine/usr/bin/sudo")
	shell(t, dir, night)
	if said := shell(t, dir, fmt.Sprintf(restore, "new")); strings.Count(said, "\n") != 1 {
		t.Errorf("the export has doubts: %s", said)
	}
	if differences := shell(t, dir, fmt.Sprintf(compare, "new")); differences != "" {
		t.Errorf("the restored machine differs:\n%s", differences)
	}

	// A cautious export says what it left out, and its advice makes up for that.
	said := shell(t, dir, "STARDUST_PASSPHRASE=secret stardust export db cautious")
	advice := regexp.MustCompile(`not restored: owners of \d+ paths; extended attributes of 2 paths; hard links of 1 path; setuid .* add (--.*)`).FindStringSubmatch(said)
	if advice == nil {
		t.Fatalf("the export says %s", said)
	}
	shell(t, dir, "STARDUST_PASSPHRASE=secret stardust export db cautious "+advice[1])
	if differences := shell(t, dir, fmt.Sprintf(compare, "cautious")); differences != "" {
		t.Errorf("after %s it differs:\n%s", advice[1], differences)
	}
}

func TestOwnersComeBackByNameOrByNumber(t *testing.T) {
	need.NoRace(t)
	need.Ask(t, need.Mount)
	t.Parallel()
	got := shell(t, t.TempDir(), `
		mkdir src existing
		echo a >src/a
		chown 4321:4321 src
		stardust import -q db src home >/dev/null
		stardust patch db home/a '{"stardust/file":{"owner":{"uid":77,"gid":78,"user":"root","group":null}}}' >/dev/null
		echo b | stardust put db - home/b
		stardust export db home named --preserve owner 2>&1 | grep -o 'no owner for 1 file'
		stardust export -q db home numbered --numeric-ids >/dev/null
		stardust export db home existing --preserve owner 2>&1 | grep -o 'keeps other permissions, owners'
		stat -c %u:%g named/a numbered/a existing
		stardust export -q db home existing --numeric-ids --replace-metadata >/dev/null
		stat -c %u:%g existing existing/a`)
	if want := "no owner for 1 file\nkeeps other permissions, owners\n0:78\n77:78\n0:0\n4321:4321\n77:78\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

// watchReads returns a function that tells which files in some directories were read since its last call.
func watchReads(t *testing.T, dirs ...string) func() []string {
	t.Helper()
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		t.Skip(err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) })
	for _, dir := range dirs {
		if _, err := unix.InotifyAddWatch(fd, dir, unix.IN_ACCESS); err != nil {
			t.Fatal(err)
		}
	}
	return func() (names []string) {
		events := make([]byte, 1<<20)
		n, err := unix.Read(fd, events)
		if err != nil && !errors.Is(err, unix.EAGAIN) {
			t.Fatal(err)
		}
		for events = events[:max(n, 0)]; len(events) > 0; {
			end := unix.SizeofInotifyEvent + int(binary.NativeEndian.Uint32(events[12:]))
			if binary.NativeEndian.Uint32(events[4:])&unix.IN_ISDIR == 0 {
				names = append(names, strings.TrimRight(string(events[unix.SizeofInotifyEvent:end]), "\x00"))
			}
			events = events[end:]
		}
		slices.Sort(names)
		return slices.Compact(names)
	}
}

// inAnHour runs a command in this process, with a clock by which no file has just changed.
func inAnHour(t *testing.T, indexes string, args ...string) (code int, output string) {
	t.Helper()
	var out strings.Builder
	e := newEnv()
	e.Out, e.Err, e.indexes = bufio.NewWriter(&out), &out, indexes
	e.OutTerminal, e.ErrTerminal = false, false
	e.Now = func() time.Time { return time.Now().Add(time.Hour) }
	code = run(t.Context(), e, args)
	return code, out.String()
}

func TestThousandsOfSourcesAreOneSmallRunAndAreReadOnce(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	t.Parallel()
	dir := need.FastDir(t)
	db := filepath.Join(dir, "db")
	files := map[string]string{}
	args := []string{"import", db, "--into", "/", "--delete"}
	for i := range 1000 {
		files[fmt.Sprintf("home/u%d/in-%d", i, i)], files[fmt.Sprintf("single/f%d", i)] = fmt.Sprint("in", i), fmt.Sprint("single", i)
		args = append(args, fmt.Sprintf("%s/home/u%d", dir, i), fmt.Sprintf("%s/single/f%d", dir, i))
	}
	saveFiles(t, dir, files)
	read := watchReads(t, dir+"/home/u0", dir+"/home/u999", dir+"/single")
	night := func(wantCode int, want string, wantRead int) {
		t.Helper()
		code, out := inAnHour(t, dir+"/indexes", args...)
		if got := read(); code != wantCode || !strings.Contains(out, want) || len(got) != wantRead || len(out) > 1000 {
			t.Fatalf("exit code %d, read %d files: %s", code, len(got), out)
		}
	}
	night(0, "2000 new", 1002)
	_, log := inAnHour(t, "", "log", db, "--json")
	if commits := strings.Count(log, "\n"); commits > 6 || !strings.Contains(log, `"destinations":["`+dir+`/home","`+dir+`/single"]`) {
		t.Errorf("%d commits: %.600s", commits, log)
	}
	night(0, "as before", 0)

	if err := os.Rename(dir+"/home/u999", dir+"/away"); err != nil {
		t.Fatal(err)
	}
	night(1, "1999 unchanged, 0 skipped, 1 failed", 0)
	if err := os.Rename(dir+"/away", dir+"/home/u999"); err != nil {
		t.Fatal(err)
	}
	night(0, "2000 unchanged", 0)
}

// mountExFAT returns a directory in which "usb" is a disk that ignores case.
func mountExFAT(t *testing.T) string {
	t.Helper()
	need.Ask(t, need.ExFAT)
	dir := t.TempDir()
	loop := strings.TrimSpace(shell(t, dir, "truncate -s 16M image; mkfs.exfat image >/dev/null; mkdir usb; losetup -f --show image"))
	t.Cleanup(func() {
		if out, err := exec.Command("sh", "-c", "umount "+dir+"/usb; losetup -d "+loop).CombinedOutput(); err != nil { //nolint:noctx // the test's context has ended
			t.Errorf("%v: %s", err, out)
		}
	})
	shell(t, dir, "mount.exfat-fuse "+loop+" usb")
	return dir
}

func TestAnExportKeepsWhatItWroteWhereCaseIsIgnored(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	dir := mountExFAT(t)
	const look = "cd usb/copy; LC_ALL=C grep -r . | LC_ALL=C sort"
	got := shell(t, dir, `
		mirror() { stardust import -q db src --delete >/dev/null; stardust export db usb/copy --delete "$@"; }
		mkdir -p src/Album
		echo 1 >src/Photo.JPG; echo 2 >src/Album/a; echo 3 >src/Äpfel; echo 4 >src/Edited; echo 5 >src/gone
		mirror -q >/dev/null
		cd src; mv Photo.JPG photo.jpg; mv Album album; mv Äpfel äpfel; rm Edited gone; echo 6 >edited; cd ..
		mirror -q --dry-run | grep '^-'
		mirror -q >/dev/null
		`+look)
	got = strings.Replace(got, "Album", "album", 1) // under FUSE a directory keeps its old spelling
	if want := "- usb/copy/gone\nalbum/a:2\nedited:6\nphoto.jpg:1\näpfel:3\n"; got != want {
		t.Errorf("after changes of case:\n%swant\n%s", got, want)
	}

	shell(t, dir, `
		rm -r usb/copy src; mkdir -p src/D src/d src/K
		echo A >src/A; echo a >src/a; echo D >src/D/f; echo d >src/d/f; echo K >src/K/f; echo k >src/k
		echo 1 >src/1; ln src/1 src/L; echo l >src/l
		stardust import -q db src --delete`)
	for range 2 {
		code, _, stderr := stardustCommand(t, dir, "export", "db", "usb/copy", "--delete", "--preserve", "hardlinks")
		if code != 1 || strings.Count(stderr, "this disk takes its name for") != 4 {
			t.Errorf("exit code %d: %s", code, stderr)
		}
		if got := shell(t, dir, look); !strings.HasPrefix(got, "1:1\nA:A\nD/f:D\nK/f:K\n") || strings.Count(got, "\n") != 5 {
			t.Errorf("of names that collide, the disk has\n%s", got)
		}
	}
	shell(t, dir, "stardust export db whole; stardust export db whole --delete; diff -r src whole")
}

func TestAPushToExFATSaysWhatWorksThere(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	dir := mountExFAT(t)
	succeeds(t, dir, "mkdir db a")
	code, _, stderr := stardustCommand(t, dir, "push", "db", "file:usb/bucket")
	if code != 1 || len(stderr) > 200 || !strings.Contains(stderr, "a database file") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
	shell(t, dir, "stardust push db usb/copy.stardust; stardust mkdir db b; stardust push db; stardust ls usb/copy.stardust b")
}
