//go:build linux

package mount

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// warm has the kernel cache the names beneath the mount, although one may just have been dropped.
func (f *fixture) warm() {
	f.t.Helper()
	f.mount.shared.cache.endCalm()
	f.sh("ls -lR >/dev/null")
}

func (c *nameCache) endCalm() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pausedUntil = kernelNow()
}

func (f *fixture) rename(from, to string) {
	f.t.Helper()
	_, err := f.db.Tree().Rename(from, to, nil)
	kit.Must(f.t, err)
}

func TestTheKernelAsksForNoListedNameAgain(t *testing.T) {
	f := mounted(t, nil)
	f.put("a/b/file", "old")
	f.put("a/b/other", "old")
	f.warm()
	f.put("elsewhere", "new")
	// From here on the kernel is told nothing, so what it shows is what it has cached.
	f.mount.shared.cache.unwatch()
	f.put("a/b/file", "longer")
	f.remove("a/b/other")
	if got := f.sh("stat -c %s a/b/file a/b/other"); got != "3\n3\n" {
		t.Errorf("the sizes are %q", got)
	}
}

func TestNothingCachedOutlastsAnotherWritersCommit(t *testing.T) {
	const look = "stat -c '%n %s %a' d/a d/sub/b d/link 2>/dev/null || true"
	const a, b, link = "d/a 3 644\n", "d/sub/b 3 644\n", "d/link 1 777\n"
	for name, c := range map[string]struct {
		own    string // what the mount does with the cached names first
		change func(f *fixture)
		want   string
	}{
		"content":         {"", func(f *fixture) { f.put("d/a", "longer") }, "d/a 6 644\n" + b + link},
		"removal":         {"", func(f *fixture) { f.remove("d/a"); f.remove("d/link") }, b},
		"moved file":      {"", func(f *fixture) { f.rename("d/a", "moved") }, b + link},
		"moved directory": {"", func(f *fixture) { f.rename("d/sub", "moved") }, a + link},
		"replacement":     {"", func(f *fixture) { f.put("new", "longer"); f.rename("new", "d/a") }, "d/a 6 644\n" + b + link},
		"renamed here":    {"mv d/sub/b d/a", func(f *fixture) { f.put("d/a", "longer") }, "d/a 6 644\n" + link},
		"mode": {"", func(f *fixture) {
			_, err := f.db.Tree().Put("d/a", strings.NewReader("old"), &stardust.PutOptions{File: &stardust.FileAttributes{HasMode: true, Mode: 0o600}})
			kit.Must(f.t, err)
		}, "d/a 3 600\n" + b + link},
		"purge": {"", func(f *fixture) {
			_, err := kit.Purged(f.db.Purge(f.t.Context(), []string{"/d/sub"}, nil))
			kit.Must(f.t, err)
		}, a + link},
		"exclusive batch": {"", func(f *fixture) {
			batch := f.db.Tree().NewBatch(&stardust.BatchOptions{Exclusive: true})
			kit.Must(f.t, batch.Delete("d/a", nil))
			_, err := batch.Commit()
			kit.Must(f.t, err)
		}, b + link},
	} {
		t.Run(name, func(t *testing.T) {
			f := mounted(t, nil)
			f.put("d/a", "old")
			f.put("d/sub/b", "old")
			f.sh("ln -s a d/link")
			f.warm()
			f.sh(c.own)
			c.change(f)
			if got := f.sh(look); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestAProgramKeepsItsDirectoryWhenAnotherWriterChangesTheMode(t *testing.T) {
	f := mounted(t, nil)
	f.put("d/a", "x")
	f.warm()
	finish := f.hold("sh", "cd d; echo; read line; basename \"$(env pwd -P)\"; stat -c %a .")
	patch, err := (&change{mode: new(uint32(0o700))}).patch()
	kit.Must(t, err)
	_, err = f.db.Tree().Patch("d", patch, nil)
	kit.Must(t, err)
	if got := finish(); got != "d\n700\n" {
		t.Errorf("got %q", got)
	}
}

func TestAWriteThatReplacesAnotherNodeLeavesNoOldSize(t *testing.T) {
	f := mounted(t, nil)
	f.put("report", "precious")
	finish := f.hold("sh", "exec 3>report; echo; read line; printf mine >&3; exec 3>&-; stat -c %s report")
	f.rename("report", "old")
	f.put("report", "a fresh one")
	f.warm()
	if got := finish(); got != "4\n" {
		t.Errorf("the size is %q", got)
	}
}

// The kernel keeps d locked for the mkdir, which waits for the batch's turn. The batch needs that lock to drop d/a.
func TestABatchEndsItsTurnBeforeItWaitsForTheKernel(t *testing.T) {
	var logged bytes.Buffer
	f := mounted(t, &Options{Log: slog.New(slog.NewTextHandler(&logged, nil))})
	f.put("d/a", "old")
	f.warm()
	batch := f.db.Tree().NewBatch(&stardust.BatchOptions{Exclusive: true})
	kit.Must(t, batch.Delete("d/a", nil))
	finish := f.hold("sh", "echo; mkdir d/new; read line; ls d")
	kit.Eventually(t, "the mkdir waits", func() bool { return f.mount.shared.cache.beginRead() == noEpoch })
	_, err := batch.Commit()
	kit.Must(t, err)
	got := finish()
	f.stop()
	if got != "new\n" || logged.Len() > 0 {
		t.Errorf("listed %q, and logged %q", got, &logged)
	}
}

// version returns the content of a file in a round. Each byte tells the length, so no mix and no cut looks whole.
func version(round int) string {
	letter := 'a' + byte(round%7)
	return strings.Repeat(string(letter), lengthOf(letter))
}

func lengthOf(letter byte) int { return 1 + int(letter-'a')*3000 }

func isWhole(content []byte) bool {
	return len(content) > 0 && len(content) == lengthOf(content[0]) && bytes.Count(content, content[:1]) == len(content)
}

// One writer replaces files, and reads each back through the mount at once. Meanwhile programs read those files, and
// others keep their directory locked. A deadlock with the kernel would hang the test.
func TestProgramsRaceAnotherWriter(t *testing.T) {
	need.Long(t)
	rounds := 60
	if os.Getenv(longVariable) != "" {
		rounds = 3000
	}
	f := mounted(t, nil)
	names := []string{"d/0", "d/1", "d/2"}
	for _, name := range names {
		f.put(name, version(0))
	}
	// The shell enters the mount by itself. A child that does so before its exec keeps this process from collecting
	// garbage, and so may keep it from answering.
	run := func(script string) ([]byte, error) {
		return exec.CommandContext(t.Context(), "sh", "-ec", `cd "$1"; `+script, "sh", f.dir).Output()
	}
	done := make(chan struct{})
	var programs sync.WaitGroup
	defer programs.Wait()
	defer close(done)
	repeat := func(script string, check func(out []byte, err error) error) {
		programs.Go(func() {
			for runs := 0; ; runs++ {
				select {
				case <-done:
					t.Logf("%s: %d runs", script, runs)
					return
				default:
				}
				err := check(run(script))
				if err != nil {
					t.Errorf("%s: %v", script, err)
				}
			}
		})
	}
	repeat("cat d/0", checkCat)
	repeat("tar cf - d/0 d/1 d/2", checkTar)
	repeat("ls -l d", func([]byte, error) error { return nil }) // the next line's names come and go
	repeat("mkdir d/own && mv d/own d/moved && rmdir d/moved", func(_ []byte, err error) error { return err })

	for round := 1; round <= rounds; round++ {
		name, content := names[round%len(names)], version(round)
		f.mount.shared.cache.endCalm()
		_, err := run("stat " + name)
		kit.Must(t, complaint(err))
		if round%4 == 0 {
			f.put("fresh", content)
			f.rename("fresh", name)
		} else {
			f.put(name, content)
		}
		got, err := run(fmt.Sprintf("stat -c %%s %s; cat %[1]s", name))
		kit.Must(t, complaint(err))
		if string(got) != fmt.Sprintf("%d\n%s", len(content), content) {
			t.Fatalf("after round %d, %s has %d bytes %.20q", round, name, len(got), got)
		}
	}
}

func checkCat(out []byte, err error) error {
	if err != nil {
		return complaint(err)
	}
	if !isWhole(out) {
		return fmt.Errorf("%d bytes of %.1q are no version", len(out), out)
	}
	return nil
}

// checkTar accepts a member that is not whole only if tar has said that a file changed between its stat and its read.
func checkTar(out []byte, err error) error {
	failed, hasComplained := errors.AsType[*exec.ExitError](err)
	if hasComplained && failed.ExitCode() != 1 {
		return complaint(err)
	}
	archive := tar.NewReader(bytes.NewReader(out))
	for {
		header, err := archive.Next()
		if err == io.EOF {
			return nil
		}
		content, errRead := io.ReadAll(archive)
		if err != nil || errRead != nil {
			return errors.Join(err, errRead)
		}
		read := bytes.TrimRight(content, "\x00") // tar pads a file that has shrunk
		isMixed := len(read) > 0 && bytes.Count(read, read[:1]) != len(read)
		if isMixed || !isWhole(content) && !hasComplained {
			return fmt.Errorf("%s has %d bytes of %.1q", header.Name, len(content), content)
		}
	}
}

func complaint(err error) error {
	failed, ok := errors.AsType[*exec.ExitError](err)
	if ok {
		return fmt.Errorf("%w: %s", err, failed.Stderr)
	}
	return err
}
