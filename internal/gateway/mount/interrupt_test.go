//go:build linux

package mount

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
)

// endless is a length whose commit no test would see end.
const endless = "4T"

// committing reports whether a commit is reading a file.
func (f *fixture) committing() bool {
	for file := range f.mount.shared.allFiles() {
		file.mu.RLock()
		reading := file.stopCommit != nil
		file.mu.RUnlock()
		if reading {
			return true
		}
	}
	return false
}

// begin starts a program in the mount.
func (f *fixture) begin(script string) *exec.Cmd {
	f.t.Helper()
	cmd := exec.CommandContext(f.t.Context(), "sh", "-euc", script)
	cmd.Dir = f.dir
	if err := cmd.Start(); err != nil {
		f.t.Fatal(err)
	}
	return cmd
}

func TestALongCommitBlocksNoListingAndEndsWithItsProgram(t *testing.T) {
	f := mounted(t, nil)
	f.sh("echo kept >image")
	cmd := f.begin("exec truncate -s " + endless + " image")
	kit.Eventually(t, "a commit is under way", f.committing)
	if got := f.sh("ls -l >/dev/null; head -n 1 image; echo x >other; stat -c %s image"); got != "kept\n4398046511104\n" {
		t.Errorf("meanwhile: %q", got)
	}
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if cmd.Wait() == nil {
		t.Error("the program succeeded")
	}
	kit.Eventually(t, "no file is open", func() bool { return len(f.mount.shared.allFiles()) == 0 })
	if got := f.content("image"); got != "kept\n" {
		t.Errorf("the file is %q", got)
	}
}

// What a killed program wrote is still committed, unless the file is removed.
func TestALongCommitOutlastsItsProgramButNotItsFile(t *testing.T) {
	f := mounted(t, nil)
	cmd := f.begin("exec dd if=/bin/sh of=image bs=1 count=4 seek=" + endless)
	kit.Eventually(t, "a commit is under way", f.committing)
	if cmd.Process.Kill() != nil || cmd.Wait() == nil {
		t.Error("the program was not killed")
	}
	kit.Eventually(t, "a commit is under way", f.committing)
	if got := f.sh("mv image moved; tail -c 3 moved; rm moved; ls"); got != "ELF" {
		t.Errorf("meanwhile: %q", got)
	}
	kit.Eventually(t, "no file is open", func() bool { return len(f.mount.shared.allFiles()) == 0 })
}

func TestUnmountDoesNotWaitForZeros(t *testing.T) {
	f := mounted(t, nil)
	cmd := f.begin("exec truncate -s " + endless + " image 2>/dev/null")
	kit.Eventually(t, "a commit is under way", f.committing)
	err := f.mount.Unmount()
	if f.mount = nil; cmd.Wait() == nil || err != nil && !errors.Is(err, errLengthened) {
		t.Errorf("the program succeeded, or %v", err)
	}
}

func TestOnlySignalsThatStopAProgramInterrupt(t *testing.T) {
	if stopped, known := isThreadInterrupted(uint32(os.Getpid())); stopped || !known {
		t.Errorf("this process: %v, %v", stopped, known)
	}
	if _, known := isThreadInterrupted(0); known {
		t.Error("a thread of another namespace is known")
	}
}
