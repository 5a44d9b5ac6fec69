//go:build linux

package mount

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/localname"
)

func TestWhatTheDatabaseHasIsRead(t *testing.T) {
	f := mounted(t, &Options{ReadOnly: true})
	big := strings.Repeat("stardust ", 700_000)
	for path, content := range map[string]string{"a": "", "d/e/b": "hello\n", "d/big": big} {
		if _, err := f.db.Tree().Put(path, strings.NewReader(content), &stardust.PutOptions{Parents: true}); err != nil {
			t.Fatal(err)
		}
	}
	if got, want := f.sh("find . | sort; cat d/e/b; cat a; wc -c <d/big; cmp d/big d/big; stat -c %s,%a d/e/b"),
		".\n./a\n./d\n./d/big\n./d/e\n./d/e/b\nhello\n6300000\n6,644\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := f.sh("cat d/big"); got != big {
		t.Error("another content")
	}
	if got := f.sh("(echo x >new) 2>&1 || true; rm a 2>&1 || true"); strings.Count(got, "Read-only") != 2 {
		t.Error(got)
	}
}

func TestEveryRevisionIsThere(t *testing.T) {
	f := mounted(t, nil)
	f.sh("echo one >a")
	then := f.revision()
	f.sh("echo two >a; mkdir d")
	now := f.revision()
	script := strings.NewReplacer("THEN", itoa(then), "NOW", itoa(now)).Replace(
		"cat .stardust/THEN/a .stardust/NOW/a a; ls -A .; ls .stardust; ls .stardust/THEN; ls .stardust/0 .stardust/x .stardust/01 2>&1 | wc -l; (echo x >.stardust/THEN/a) 2>&1 | grep -c Read-only; find . >/dev/null")
	if got, want := f.sh(script), "one\ntwo\ntwo\na\nd\n"+itoa(now)+"\nruns\ntags\na\n3\n1\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	f.stop()
	snapshot, err := f.db.AsOf(then)
	if err != nil {
		t.Fatal(err)
	}
	f.start(&Options{Snapshot: snapshot})
	if got := f.sh("cat a; ls"); got != "one\na\n" {
		t.Error(got)
	}
	// Once it is forgotten it must not look empty: rsync --delete would believe that.
	if _, err := f.db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}); err != nil {
		t.Fatal(err)
	}
	if got := f.sh("ls 2>/dev/null || echo failed"); got != "failed\n" {
		t.Errorf("a forgotten revision lists as %q", got)
	}
}

func TestWhatAProgramWroteIsOneCommitAtItsClose(t *testing.T) {
	f := mounted(t, nil)
	f.sh("echo first >a")
	if got := f.content("a"); got != "first\n" {
		t.Error(got)
	}
	before := f.revision()
	f.sh("for i in 1 2 3 4 5; do echo $i; done >a")
	if got := f.content("a"); got != "1\n2\n3\n4\n5\n" {
		t.Error(got)
	}
	if got := f.revision(); got != before+1 {
		t.Errorf("%d commits", got-before)
	}
}

func TestModesTimesAndLinksAreKept(t *testing.T) {
	f := mounted(t, nil)
	const look = "stat -c %a,%y a d; readlink l; cat l"
	f.sh("echo x >a; chmod 640 a; mkdir -m 750 d; ln -s a l; touch -d 2001-02-03T04:05:06.789012345Z a d")
	before := f.sh(look)
	f.stop()
	f.start(nil)
	if after := f.sh(look); after != before || !strings.Contains(after, "640,2001-02-03 04:05:06.789012345") || !strings.Contains(after, "750,2001") {
		t.Errorf("before\n%s\nafter\n%s", before, after)
	}
}

func TestAFileWithoutANameLastsUntilItIsClosed(t *testing.T) {
	f := mounted(t, nil)
	got := f.sh(`echo old >a; echo b >b
		exec 3<>a; rm a; echo new >&3; test ! -e a; cat /proc/self/fd/3; exec 3>&-; ls
		exec 3<>b; mv b c; echo more >>c; printf X >&3; exec 3>&-; cat c
		echo r >r; exec 3<c; mv r c; cat <&3; exec 3>&-; cat c; ls`)
	if !strings.HasSuffix(got, "X\nmore\nX\nmore\nr\nc\n") || !strings.HasPrefix(got, "new\nb\n") {
		t.Errorf("got %q", got)
	}
}

// A directory that is removed while a program has it open lasts until it is closed.
func TestARemovedDirectoryLastsWhileItIsOpen(t *testing.T) {
	f := mounted(t, nil)
	f.sh("mkdir d")
	dir, err := os.Open(f.path("d"))
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	f.sh("rmdir d")
	if info, err := dir.Stat(); err != nil || !info.IsDir() || info.Sys().(*syscall.Stat_t).Nlink != 0 {
		t.Errorf("%+v, %v", info, err)
	}
	if _, err := os.Stat(f.path("d")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("by name: %v", err)
	}
}

func TestAHeldDatabaseLosesNothing(t *testing.T) {
	f := mounted(t, nil)
	f.sh("echo old >a")
	release, err := f.db.HoldWrites(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	got := f.sh("(echo new >a) 2>&1 || true; cat a; cp a b 2>&1 || true; mkdir d 2>&1 || true; rm a 2>&1 || true")
	if strings.Count(got, "busy") < 3 {
		t.Errorf("got %q", got)
	}
	release()
	f.stop()
	if got := f.content("a"); got != "new\n" {
		t.Errorf("the database has %q", got)
	}
}

func TestAMovedDatabaseLosesNothingOnceItIsBack(t *testing.T) {
	f := mounted(t, nil)
	f.sh("echo old >a; echo kept >kept; mv " + f.file + " " + f.file + ".moved")
	for _, script := range []string{"echo new | dd of=a conv=fsync", "cp kept b", "mkdir d", "rm kept"} {
		if got := f.sh("(" + script + ") 2>&1 || true"); !strings.Contains(got, "Input/output error") {
			t.Errorf("%s: got %q", script, got)
		}
	}
	f.sh("mv " + f.file + ".moved " + f.file + "; mkdir d")
	f.stop()
	if got := f.content("a") + f.content("b") + f.content("kept"); got != "new\nkept\nkept\n" {
		t.Errorf("the database has %q", got)
	}
}

func TestOddNamesGetTheRightErrors(t *testing.T) {
	f := mounted(t, nil)
	long := strings.Repeat("n", maxName+1)
	if err := syscall.Mkdir(f.path(long), 0o755); err != syscall.ENAMETOOLONG {
		t.Errorf("mkdir of a long name: %v", err)
	}
	f.sh("mkdir -- 'a b' '*' '-x' ' ' '\\' 'ä' ./--; touch './ /x'; ls -A | wc -l; rmdir ./--")
	for script, want := range map[string]string{
		"mkdir ä": "exists", "rmdir ' '": "not empty", "ln ' /x' y": "not permitted", "mkfifo p": "not permitted", "chown 12345 ' /x'": "not permitted",
		"mv -T ' /x' ä": "irectory", "mv ' ' ' /y'": "subdirectory", "rmdir ' /x'": "Not a directory", "setfattr -n user.a -v b ' /x'": "not supported",
	} {
		if got := f.sh("(" + script + ") 2>&1 || true"); !strings.Contains(got, want) && !strings.Contains(got, "not found") {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
}

func TestNamesThatAreNotUTF8AreShownAsOnDisk(t *testing.T) {
	f := mounted(t, nil)
	long := strings.Repeat("\xe0", maxName)
	if _, err := f.db.Tree().Put(localname.Escape(long), strings.NewReader("imported"), nil); err != nil {
		t.Fatal(err)
	}
	f.sh("mkdir d\xff gone\xff; cat " + long + " >d\xff/a\xfe; ln -s a l\xfd; mv d\xff/a\xfe b\xfe; rmdir gone\xff; rm " + long)
	if got := f.sh("LC_ALL=C ls -A | cat"); strings.Join(strings.Fields(got), " ") != "b\xfe d\xff l\xfd" {
		t.Errorf("the mount lists %q", got)
	}
	if got := f.content(localname.Escape("b\xfe")); got != "imported" {
		t.Errorf("the database has %q", got)
	}
}

func TestALargeDirectoryIsListedWhole(t *testing.T) {
	f := mounted(t, nil)
	nodes := []stardust.NewNode{{Name: strings.Repeat("too long", 200)}}
	for i := range 1500 {
		nodes = append(nodes, stardust.NewNode{Name: "directory-with-a-name-" + itoa(int64(i))})
	}
	if _, err := f.db.Tree().Create(nodes...); err != nil {
		t.Fatal(err)
	}
	if got := f.sh("ls -f | sort | uniq | wc -l; ls | wc -l; rm -rf ./*11*; ls | wc -l; df -P . | wc -l"); got != "1503\n1501\n1378\n2\n" {
		t.Errorf("got %q", got)
	}
}

func TestACopyFailsAtANameThatIsTooLong(t *testing.T) {
	f := mounted(t, nil)
	for _, name := range []string{"short", strings.Repeat("文", 90)} {
		if _, err := f.db.Tree().WriteFile("d/"+name, nil, &stardust.PutOptions{Parents: true}); err != nil {
			t.Fatal(err)
		}
	}
	if got := f.sh("cp -r d copy 2>/dev/null || echo failed; ls copy"); got != "failed\nshort\n" {
		t.Errorf("got %q", got)
	}
}

func TestAChangeInALargeFileCostsItsChunks(t *testing.T) {
	f := mounted(t, nil)
	f.sh("head -c 30000000 /dev/urandom >big; cp big copy")
	before, err := f.db.Info()
	if err != nil {
		t.Fatal(err)
	}
	f.sh("printf changed | dd of=big bs=1 seek=15000000 conv=notrunc 2>/dev/null; cmp -l big copy | wc -l")
	after, err := f.db.Info()
	if err != nil {
		t.Fatal(err)
	}
	if grown := after.ChunkBytes - before.ChunkBytes; grown < 1 || grown > 9_000_000 {
		t.Errorf("%d bytes for a change of 7", grown)
	}
	if got := f.content("big")[15_000_000:15_000_007]; got != "changed" {
		t.Errorf("got %q", got)
	}
}

func TestAMountDoesNotHideWhatItNeeds(t *testing.T) {
	db, file := newDatabase(t)
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	if err := errors.Join(os.Mkdir(dir+"/drafts", 0o700), os.Symlink(dir+"/drafts", link)); err != nil {
		t.Fatal(err)
	}
	for options, on := range map[*Options]string{nil: filepath.Dir(file), {Drafts: link}: dir, {Uses: []string{dir + "/bucket"}}: dir} {
		m, err := New(db, on, options)
		if err == nil {
			err = m.Unmount()
		}
		if err == nil || !strings.Contains(err.Error(), "would hide") {
			t.Errorf("%+v: %v", options, err)
		}
	}
}
