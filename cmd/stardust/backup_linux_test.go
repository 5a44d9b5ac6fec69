package main

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"golang.org/x/sys/unix"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/s3test"
)

// flakyNetwork stands between a machine and its bucket.
type flakyNetwork struct {
	next http.Handler
	down atomic.Bool
	// left is how many bytes of packs pass until it goes down. The number of requests varies between runs.
	left atomic.Int64
}

// pass counts bytes of a pack, and breaks the connection if the network is down.
func (n *flakyNetwork) pass(bytes int64) {
	left := n.left.Add(-bytes)
	if left <= 0 && left+bytes > 0 {
		n.down.Store(true)
	}
	if n.down.Load() {
		panic(http.ErrAbortHandler)
	}
}

func (n *flakyNetwork) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var uploaded int64
	if strings.Contains(r.URL.Path, "/packs/") {
		w, uploaded = packResponse{w, n}, max(0, r.ContentLength)
	}
	n.pass(uploaded)
	n.next.ServeHTTP(w, r)
}

type packResponse struct {
	http.ResponseWriter
	network *flakyNetwork
}

func (w packResponse) Write(p []byte) (int, error) {
	w.network.pass(int64(len(p)))
	return w.ResponseWriter.Write(p)
}

// during runs a job that loses the network after some bytes of packs. Once the job says that
// it waits, it calls meanwhile and brings the network back.
func (n *flakyNetwork) during(t *testing.T, bytes int64, job *exec.Cmd, meanwhile func()) error {
	t.Helper()
	n.left.Store(bytes)
	stderr, err := job.StderrPipe()
	if err := errors.Join(err, job.Start()); err != nil {
		t.Fatal(err)
	}
	waited := false
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		t.Log(lines.Text())
		if strings.Contains(lines.Text(), "waiting up to") {
			meanwhile()
			n.down.Store(false)
			waited = true
		}
	}
	if !waited {
		t.Fatalf("%v did not say that it waits, and ended with %v", job.Args, job.Wait())
	}
	return job.Wait()
}

func TestAMachineComesBackThroughAKillAndAnOutage(t *testing.T) {
	need.NoRace(t)
	need.Ask(t, need.Rsync, need.ACLTools)
	t.Parallel()
	server, dir := s3test.StartMinIO(t), need.FastDir(t)
	network := &flakyNetwork{next: kit.Forward(server.Endpoint)}
	front := httptest.NewServer(network)
	defer front.Close()
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	count := 20_000 // more than an export looks ahead
	if os.Getenv("STARDUST_LONG") != "" {
		count = 100_000
	}
	const midway = 16 << 20 // of the 22 MiB that do not compress
	image := slices.Concat(noise.Bytes(1, 20<<20), make([]byte, 24<<20), bytes.Repeat(noise.Bytes(2, 2<<20), 6))
	files := map[string]string{"identity": identity.String(), "machine/vm/disk.img": string(image)}
	for i := range count {
		files[fmt.Sprintf("machine/home/d%d/f%d", i/100, i)] = strings.Repeat(fmt.Sprintln(i), 1+i%50)
	}
	saveFiles(t, dir, files)
	shell(t, dir, `cd machine; truncate -s 40M vm/sparse; echo end >>vm/sparse; ln home/d0/f0 vm/hard; ln -s d0 home/link
		setfacl -m u:5555:rx,d:u:5555:r home/d0; chmod 1777 home/d1; chmod 2750 .; chown -hR 4321:4321 . 2>/dev/null || true`)
	url := "s3://" + server.Bucket(t, "backups") + "/laptop?path-style=true&endpoint=" + front.URL
	old := &laptop{t: t, name: "old", home: dir + "/old", identity: dir + "/identity"}
	old.run("create", url, "--encrypt")
	if err := network.during(t, midway, old.command("import", url, "machine", "--delete"), func() {}); err != nil {
		t.Fatal(err)
	}
	old.run("forget", url, "--keep-daily", "7", "--compact")

	fresh := &laptop{t: t, name: "new", home: dir + "/new", identity: old.identity}
	export := []string{"export", url, "restored", "--preserve", "all"}
	killed := fresh.command(export...)
	_ = network.during(t, midway, killed, func() { _ = killed.Process.Kill() })
	if err := network.during(t, 1, fresh.command(export...), func() {}); err != nil {
		t.Fatal(err)
	}
	differences := shell(t, dir, "rsync -naHAXci --delete machine/ restored/ | head")
	if differences != "" {
		t.Errorf("the restored machine differs:\n%s", differences)
	}

	out, err := fresh.command("export", strings.Replace(url, "backups", "mistyped", 1), "none").CombinedOutput()
	if err == nil || bytes.Contains(out, []byte("waiting")) {
		t.Errorf("a wrong bucket should fail at once: %v: %s", err, out)
	}
}

// laptop is a machine with a home, in which its cache lies.
type laptop struct {
	t               *testing.T
	name, home, url string
	identity        string
}

func (l *laptop) command(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(l.t.Context(), "stardust", append(args, "--identity", l.identity)...)
	cmd.Dir = filepath.Dir(l.home)
	cmd.Env = []string{
		"HOME=" + l.home, "PATH=" + os.Getenv("PATH"), "TMPDIR=" + os.TempDir(), "GOGC=" + startsFast, "AWS_EC2_METADATA_DISABLED=true",
		"AWS_ACCESS_KEY_ID=" + s3test.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s3test.SecretKey, "AWS_REGION=" + s3test.Region,
	}
	return cmd
}

// run may be called from any goroutine.
func (l *laptop) run(args ...string) string {
	out, err := l.command(args...).CombinedOutput()
	if err != nil {
		l.t.Errorf("%s: %v: %v\n%s", l.name, args, err, out)
	}
	return string(out)
}

func (l *laptop) importing() []string {
	return []string{"import", l.url, l.home, "/" + l.name, "--delete", "--host", l.name}
}

// night is the recipe of docs/bucket.md, with a rule that bites within one day.
func (l *laptop) night() string {
	return l.run(l.importing()...) + l.run("forget", l.url, "--in", "/"+l.name, "--keep-last", "2", "--compact")
}

// work changes the files.
func (l *laptop) work(day int, random *rand.Rand) {
	thesis := fmt.Sprintf("%s on day %d", l.name, day)
	files := map[string]string{"docs/thesis": thesis, "docs/film": string(noise.Bytes(random.Uint64(), 2<<20))}
	for i := range 20 {
		files[fmt.Sprintf("docs/note%d", random.IntN(60))] = fmt.Sprint(thesis, i)
	}
	saveFiles(l.t, l.home, files)
	_ = os.Remove(fmt.Sprintf("%s/docs/note%d", l.home, random.IntN(60))) // it may not be there
}

// killedImport ends an import once it has begun to read a file that it cannot finish.
func (l *laptop) killedImport() {
	endless := filepath.Join(l.home, "docs/endless")
	saveFiles(l.t, l.home, map[string]string{"docs/endless": string(noise.Bytes(1, 1<<20))})
	if err := os.Truncate(endless, 1<<40); err != nil {
		l.t.Fatal(err)
	}
	defer os.Remove(endless)
	read := watchReads(l.t, filepath.Dir(endless))
	cmd := l.command(l.importing()...)
	if err := cmd.Start(); err != nil {
		l.t.Fatal(err)
	}
	kit.Eventually(l.t, "the import reads the endless file", func() bool { return slices.Contains(read(), "endless") })
	// Meanwhile other jobs of this machine can open the URL to read and to write. A commit would keep old backups alive.
	l.run("ls", l.url)
	l.run("mkdir", "-p", l.url, l.name, "--lock-timeout", "0")
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
}

func TestThreeLaptopsAndAFire(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	server := s3test.StartMinIO(t)
	dir := t.TempDir()
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	saveFiles(t, dir, map[string]string{"identity": identity.String()})
	url := "s3://" + server.Bucket(t, "backups") + "/home?path-style=true&endpoint=" + server.Endpoint
	newLaptop := func(name string) *laptop {
		return &laptop{t: t, name: name, home: filepath.Join(dir, name), url: url, identity: filepath.Join(dir, "identity")}
	}
	laptops := []*laptop{newLaptop("one"), newLaptop("two"), newLaptop("three")}
	laptops[0].run("create", url, "--encrypt")

	random := rand.New(rand.NewPCG(3, 5))
	const days = 4
	var lastChange time.Time
	for day := 1; day <= days && !t.Failed(); day++ {
		for _, l := range laptops {
			l.work(day, random)
		}
		lastChange = time.Now()
		var nights sync.WaitGroup
		for i, l := range laptops {
			switch {
			case day == 2 && i == 1:
				l.killedImport()
			case day == 3 && i == 0: // at any moment
				cmd := l.command(l.importing()...)
				if err := cmd.Start(); err != nil {
					t.Fatal(err)
				}
				time.AfterFunc(time.Duration(random.IntN(500))*time.Millisecond, func() { _ = cmd.Process.Kill() })
				_ = cmd.Wait()
			case day == 3 && i == 2:
				shell(t, l.home, "rm -r .cache")
			}
			nights.Go(func() { l.night() })
		}
		nights.Wait()
	}

	// An import reads a file again if that had changed less than two seconds before the last one.
	quiet := laptops[1]
	time.Sleep(time.Until(lastChange.Add(2 * time.Second))) //nolint:forbidigo // change times come from the real clock
	quiet.night()
	laptops[0].run("put", url, "identity", "/one/extra")
	laptops[0].night()
	read := watchReads(t, quiet.home+"/docs")
	if said, files := quiet.night(), read(); len(files) > 0 || !strings.Contains(said, "as before") {
		t.Errorf("an unchanged night read %v: %s", files, said)
	}

	rescue := newLaptop("rescue")
	rescue.run("compact", url, "--keep", "0")
	rescue.run("check", url, "--read")
	for _, l := range laptops {
		if said := rescue.run("export", url, l.name, l.name+".restored"); strings.Contains(said, "warning") {
			t.Error(said)
		}
		shell(t, dir, "diff -r "+l.name+"/docs "+l.name+".restored/docs; test ! -e "+l.name+".restored/.cache/stardust/replicas")
		if log := rescue.run("log", url, l.name+"/docs/thesis"); strings.Count(log, "\n") >= days {
			t.Errorf("nothing has expired:\n%s", log)
		}
	}
	rescue.run("restore", url, "two/docs/thesis", "--previous")
	if got := rescue.run("cat", url, "two/docs/thesis"); got != "two on day 3" {
		t.Errorf("the night before has %q", got)
	}
}

func TestAFullCacheIsNamedAndLosesNothing(t *testing.T) {
	need.NoRace(t)
	need.Ask(t, need.Mount)
	t.Parallel()
	dir := t.TempDir()
	saveFiles(t, dir, map[string]string{"src/small": "kept", "cache/x": ""})
	cache := filepath.Join(dir, "cache")
	if err := syscall.Mount("tmpfs", cache, "tmpfs", 0, "size=8m"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(cache, syscall.MNT_DETACH) })
	shell(t, dir, "stardust create file:bucket; stardust import file:bucket src")
	saveFiles(t, dir, map[string]string{"src/larger than the disk": string(noise.Bytes(2, 12<<20))})
	shell(t, dir, "stardust import file:bucket src")
	saveFiles(t, dir, map[string]string{"src/large": string(noise.Bytes(1, 12<<20))})
	// With only the room that its own content leaves, the cache may or may not get by.
	shell(t, dir, "cat /dev/zero >cache/filler || true; stardust import file:bucket src || true")
	said := shell(t, dir, "rm -r cache/stardust; cat /dev/zero >>cache/filler || true; if stardust import file:bucket src; then exit 1; fi")
	if !strings.Contains(said, "is full; make room there, or name another with XDG_CACHE_HOME") {
		t.Errorf("on a full disk: %s", said)
	}
	shell(t, dir, `
		export XDG_CACHE_HOME=$PWD/roomy
		stardust check file:bucket --read
		stardust import file:bucket src
		stardust export file:bucket out
		diff -r src out`)
}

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
	e := cli.NewEnv()
	e.Out, e.Err, e.IndexDir = bufio.NewWriter(&out), &out, indexes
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

func TestABackupCycleOnCeph(t *testing.T) {
	need.BeforeRelease(t)
	server := s3test.StartCeph(t)
	s := siteOn(t, server)
	kit.Must(t, os.Mkdir(filepath.Join(s.dir, "home"), 0o700))
	s.do("create", s.url)
	var last []byte
	for night := range uint64(3) {
		last = noise.Bytes(night, 3<<20)
		kit.Must(t, os.WriteFile(filepath.Join(s.dir, "home/photo"), last, 0o600))
		s.do("import", s.url, "home", "/home")
		s.do("forget", s.url, "--keep-last", "1")
		s.do("gc", s.url, "--keep", "0", "--keep-tombstones", "0")
	}
	s.do("fsck", s.url, "--read")
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	s.do("export", s.url, "/home", "restored")
	restored, err := os.ReadFile(filepath.Join(s.dir, "restored/photo"))
	if err != nil || !bytes.Equal(restored, last) {
		t.Errorf("the restored file differs: %v", err)
	}

	_, err = server.Client().PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{
		Bucket: new("backups"), VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
	})
	kit.Must(t, err)
	s.mustEnd(start(t, s.dir, "mkdir", s.url, "/more"), 1, "versioning")
}
