//go:build linux

package mount

import (
	"bufio"
	"errors"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// put is another writer's commit.
func (f *fixture) put(path, content string) {
	f.t.Helper()
	if _, err := f.db.Tree().Put(path, strings.NewReader(content), &stardust.PutOptions{Parents: true}); err != nil {
		f.t.Fatal(err)
	}
}

// remove is another writer's removal.
func (f *fixture) remove(path string) {
	f.t.Helper()
	record, err := nodes.Resolve(f.db.Tree(), path)
	if err == nil {
		err = f.db.Tree().Remove(record.Entity, 0)
	}
	if err != nil {
		f.t.Fatal(err)
	}
}

// hold runs a program in the mount until it prints a line. The program then waits for EOF;
// finish closes its input and returns the rest of its output.
func (f *fixture) hold(program, script string) (finish func() string) {
	f.t.Helper()
	cmd := exec.CommandContext(f.t.Context(), program, "-c", script)
	cmd.Dir = f.dir
	in, inErr := cmd.StdinPipe()
	pipe, outErr := cmd.StdoutPipe()
	cmd.Stderr = cmd.Stdout
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		f.t.Fatal(err)
	}
	out := bufio.NewReader(pipe)
	if line, err := out.ReadString('\n'); line != "\n" {
		f.t.Fatal(line, err)
	}
	return func() string {
		_ = in.Close()
		rest, _ := io.ReadAll(out)
		_ = cmd.Wait()
		return string(rest)
	}
}

func TestAnOpenSeesTheLatestCommitWhileEarlierOnesKeepTheirVersion(t *testing.T) {
	f := mounted(t, nil)
	f.sh("printf one >log")
	first := f.hold("sh", "exec 3<log; echo; read line; cat <&3")
	f.put("log", "ONE two")
	second := f.hold("sh", "exec 3<log; echo; read line; cat <&3")
	f.put("log", "1 2")
	got := []string{f.sh("cat log; printf ' 3' >>log"), first(), second(), f.sh("cat log"), f.content("log")}
	if want := []string{"1 2", "one", "ONE two", "1 2 3", "1 2 3"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAPathDoesNotFollowADirectoryThatAnotherWriterMoved(t *testing.T) {
	f := mounted(t, nil)
	f.put("d/a", "old")
	f.sh("cat d/a")
	if _, err := f.db.Tree().Rename("d", "archive", nil); err != nil {
		t.Fatal(err)
	}
	f.put("d/a", "new")
	got := []string{f.sh("cat d/a; printf edit >d/a"), f.content("d/a"), f.content("archive/a")}
	want := []string{"new", "edit", "old"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAWriteDoesNotReachWhatAnotherWriterMovedAway(t *testing.T) {
	for moved, kept := range map[string]string{"d/report": "old", "d": "old/report"} {
		f := mounted(t, nil)
		f.put("d/report", "precious")
		finish := f.hold("sh", "cat d/report >/dev/null; echo; read line; printf mine >d/report")
		_, err := f.db.Tree().Rename(moved, "old", nil)
		if err != nil {
			t.Fatal(err)
		}
		f.put("d/report", "fresh")
		got := []string{finish(), f.content("d/report"), f.content(kept)}
		want := []string{"", "mine", "precious"}
		if !slices.Equal(got, want) {
			t.Errorf("%s was moved: got %q, want %q", moved, got, want)
		}
	}
}

func TestAWriteDoesNotReachAListedFileThatAnotherWriterMovedAway(t *testing.T) {
	for _, change := range []string{"printf mine >report", "printf mine >>report", "truncate -s 0 report", "chmod 600 report"} {
		f := mounted(t, nil)
		f.put("report", "precious")
		finish := f.hold("sh", "ls -l >/dev/null; echo; read line; ls -l >/dev/null; "+change+" 2>/dev/null || true; stat -c %a old")
		_, err := f.db.Tree().Rename("report", "old", nil)
		if err != nil {
			t.Fatal(err)
		}
		if mode, kept := finish(), f.content("old"); kept != "precious" || strings.TrimSpace(mode) != "644" {
			t.Errorf("after %s, the moved file has %q and the mode %s", change, kept, mode)
		}
	}
}

func TestAnOpenFileIsCommittedWhereTheMountSawIt(t *testing.T) {
	for moved, kept := range map[string]string{"d/report": "old", "d": "old/report"} {
		for open, want := range map[string]string{">": "mine", ">>": "fresh"} {
			f := mounted(t, nil)
			f.put("d/report", "precious")
			finish := f.hold("sh", "exec 3"+open+"d/report; echo; read line; printf mine >&3; exec 3>&-")
			_, err := f.db.Tree().Rename(moved, "old", nil)
			if err != nil {
				t.Fatal(err)
			}
			f.put("d/report", "fresh")
			finish()
			aside := f.sh("cat d/report.conflict-* 2>/dev/null || true")
			if f.content(kept) != "precious" || f.content("d/report") != want || (aside == "preciousmine") != (open == ">>") {
				t.Errorf("%s, %s: kept %q, wrote %q, set aside %q", moved, open, f.content(kept), f.content("d/report"), aside)
			}
		}
	}
}

func TestAnOpenFileFollowsTheMountsOwnRenames(t *testing.T) {
	f := mounted(t, nil)
	f.put("d/log", "one")
	f.sh("exec 3>>d/log; mv d/log d/log.1; mv d e; printf two >&3; exec 3>&-")
	if got := f.content("e/log.1"); got != "onetwo" {
		t.Errorf("it has %q", got)
	}
}

func TestAnOpenFileThatAnotherWriterRemovedDoesNotHideItsSuccessor(t *testing.T) {
	f := mounted(t, nil)
	f.put("log", "one")
	reader := f.hold("sh", "exec 3<log; echo; read line; cat <&3")
	f.remove("log")
	f.put("log", "another")
	if got, want := []string{f.sh("cat log"), reader()}, []string{"another", "one"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWhatTheKernelRemembersOfAFileCutsNoNewVersion(t *testing.T) {
	need.Ask(t, need.Python)
	f := mounted(t, nil)
	f.put("file", "short")
	for _, step := range []struct{ content, script, want string }{
		{"much longer", "cat file", "much longer"},
		{"longer again", `python3 -c 'import os; os.sendfile(1, os.open("file", 0), 0, 99)'`, "longer again"},
		{"and longer still", "printf ! >>file; cat file", "and longer still!"},
	} {
		f.sh("stat file")
		f.put("file", step.content)
		if got := f.sh(step.script); got != step.want {
			t.Errorf("%s: %q", step.script, got)
		}
	}
	f.remove("file")
	f.put("file", "another")
	if got := f.sh("cat file"); got != "another" {
		t.Errorf("got %q", got)
	}
}

func TestAConflictWithAnotherWriterLosesNeitherVersion(t *testing.T) {
	need.Ask(t, need.Python)
	for name, c := range map[string]struct {
		open       string
		other      func(f *fixture)
		says, look string
		want       string
	}{
		"both append":       {`"d/old", "a"`, func(f *fixture) { f.put("d/old", "0theirs") }, "ESTALE ESTALE ", "cat d/old d/old.conflict-*", "0theirs0mine, more"},
		"both create":       {`"d/new", "w"`, func(f *fixture) { f.put("d/new", "theirs") }, "ESTALE ESTALE ", "cat d/new d/new.conflict-*", "theirsmine, more"},
		"file removed":      {`"d/old", "w"`, func(f *fixture) { f.remove("d/old") }, "ESTALE ESTALE ", "cat d/old.conflict-*", "mine, more"},
		"directory removed": {`"d/new", "w"`, func(f *fixture) { f.remove("d/old"); f.remove("d") }, "ESTALE ESTALE ", "cat new.conflict-*; stat -c %a *", "mine, more600\n"},
		"both overwrite":    {`"d/old", "w"`, func(f *fixture) { f.put("d/old", "theirs") }, "", "cat d/*", "mine, more"},
	} {
		t.Run(name, func(t *testing.T) {
			f := mounted(t, nil)
			f.put("d/old", "0")
			finish := f.hold("python3", `
import errno, os, sys
f = open(`+c.open+`)
f.write("mine"); f.flush(); print(flush=True); sys.stdin.read()
for step in lambda: os.fsync(f), lambda: f.write(", more"), f.close:
	try: step()
	except OSError as e: print(errno.errorcode[e.errno], end=" ")`)
			c.other(f)
			if says, got := finish(), f.sh(c.look); says != c.says || got != c.want {
				t.Errorf("the writer says %q, and there is %q", says, got)
			}
		})
	}
}

func TestAFileWithoutATimeHasThatOfItsCommit(t *testing.T) {
	f := mounted(t, nil)
	f.put("file", "x")
	want, err := (*core.DB)(f.db).RevisionTime(f.revision())
	if got := f.sh("date -r file +%s%N"); err != nil || got != itoa(want.UnixNano())+"\n" {
		t.Errorf("got %s, want %v, %v", got, want, err)
	}
}

func TestWritesToAFileThatWasPurgedDoNotBringItBack(t *testing.T) {
	f := mounted(t, nil)
	f.put("other", "stays")
	f.put("log", "a password")
	writer := f.hold("sh", "exec 3>>log; echo; read line; printf more >&3 2>/dev/null; exec 3>&-; true")
	if _, err := f.db.Purge(t.Context(), []string{"/log"}, nil); err != nil {
		t.Fatal(err)
	}
	writer()
	if info, err := f.db.Info(); err != nil || info.Files != 1 || info.Payloads != 1 {
		t.Errorf("%d files and %d payloads, %v", info.Files, info.Payloads, err)
	}
}

func TestAListingLeavesNoOldSizeBehind(t *testing.T) {
	f := mounted(t, nil)
	f.put("d/a", "old")
	finish := f.hold("sh", "ls d >/dev/null; echo; read line; stat -c %s d/a")
	f.put("d/a", "new and longer")
	if got := finish(); got != "14\n" {
		t.Errorf("the size is %q", got)
	}
}

func TestAnOpenForUpdateSeesWhatAnotherMachineWrote(t *testing.T) {
	need.Ask(t, need.FUSE)
	store := memory.New(nil)
	machine := func() *fixture {
		db, err := bucketdb.Open(t.Context(), store, filepath.Join(t.TempDir(), "db"), &bucketdb.LiveOptions{
			Every: time.Hour, Database: &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}},
		})
		kit.Must(t, err)
		t.Cleanup(func() { _ = db.Close() })
		return &fixture{t: t, db: db.DB, dir: t.TempDir()}
	}
	here, there := machine(), machine()
	here.start(nil)
	defer here.stop()
	appendAfter := func(content string) {
		there.put("log", content)
		if got := here.sh("printf + >>log; cat log"); got != content+"+" {
			t.Errorf("after %q, the file has %q", content, got)
		}
	}
	appendAfter("made")
	appendAfter("changed")
	_, err := there.db.Tree().Rename("log", "log.1", nil)
	kit.Must(t, err)
	appendAfter("rotated")
	there.remove("log")
	appendAfter("made again")
	if got := here.sh("echo *; cat log.1"); got != "log log.1\nchanged+" {
		t.Errorf("the directory has %q", got)
	}
}
