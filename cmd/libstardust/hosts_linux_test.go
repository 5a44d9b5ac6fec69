package main_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

// hang is the time after which a program counts as stuck.
const hang = 5 * time.Minute

func absolute(t *testing.T, path string) string {
	t.Helper()
	path, err := filepath.Abs(path)
	kit.Must(t, err)
	return path
}

// forBindings returns the variables by which a program finds the library, and the source of the Python package.
func forBindings(t *testing.T, pythonPath string) []string {
	return []string{
		"STARDUST_LIBRARY=" + peertest.Library(t), "PYTHONDONTWRITEBYTECODE=1",
		"PYTHONPATH=" + absolute(t, "../../bindings/python") + pythonPath,
	}
}

// Each program installs handlers without SA_ONSTACK, and ends when they have run 10,000 times.
func (l *library) testSignalHandlers(t *testing.T) {
	host := absolute(t, "testdata/handlers/host")
	for name, test := range map[string]func(*testing.T){
		"C": func(t *testing.T) {
			runUnderSignals(t, "", l.compile(t, "cc", "handlers", host+".c", "-Wl,-z,now", "-ldl"))
		},
		"Archive": func(t *testing.T) { // without the linker's --wrap, Go's threads keep their small signal stacks
			runUnderSignals(t, "", l.link(t, "cc", "handlers-static", "-DFRAME=2048", host+".c", l.installed("lib/libstardust.a"), "-ldl"))
		},
		"Kept": func(t *testing.T) {
			program := l.link(t, "cc", "handlers-kept", "testdata/handlers/kept.c", "-ldl")
			for keep, want := range map[string]string{"1": "0 0", "0": "1 1"} {
				flags := runIn(t, ".", []string{"STARDUST_KEEP_SIGNAL_HANDLERS=" + keep}, program, l.installed("lib/libstardust.so"))
				if flags != want {
					t.Errorf("with %s, the flags are %s", keep, flags)
				}
			}
		},
		"Node": func(t *testing.T) {
			need.Ask(t, need.Koffi)
			runUnderSignals(t, "", need.Program(t, need.Node), host+".js", absolute(t, "../../bindings/node"), "100", "10000")
		},
		"OldestPython": func(t *testing.T) { runUnderSignals(t, "", need.Program(t, need.OldestPython), host+".py") },
		"Gevent": func(t *testing.T) {
			runUnderSignals(t, ":"+need.Program(t, need.Django), need.Program(t, need.PythonData), host+".py", "gevent")
		},
	} {
		t.Run(name, test)
	}
}

// runUnderSignals sends signals to each thread of a program until the program ends, and then checks its database.
// A program without a handler ignores these signals.
func runUnderSignals(t *testing.T, pythonPath, program string, arguments ...string) {
	t.Helper()
	ctx, ended := context.WithTimeout(t.Context(), hang)
	defer ended()
	var output bytes.Buffer
	cmd := exec.CommandContext(ctx, program, arguments...)
	cmd.Dir, cmd.Env = need.FastDir(t), append(os.Environ(), forBindings(t, pythonPath)...)
	cmd.Stdout, cmd.Stderr = &output, &output
	kit.Must(t, cmd.Start())
	outcome := make(chan error, 1)
	go func() { outcome <- cmd.Wait() }()
	pid := cmd.Process.Pid
	for len(outcome) == 0 {
		threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid)) // the program or a thread may end at any time
		for _, thread := range threads {
			id, _ := strconv.Atoi(thread.Name())
			_ = syscall.Tgkill(pid, id, syscall.SIGCHLD)
			_ = syscall.Tgkill(pid, id, syscall.SIGWINCH)
			_ = cmd.Process.Signal(syscall.SIGWINCH)
			_ = syscall.Nanosleep(&syscall.Timespec{Nsec: 100_000}, nil) // Go's timers take a millisecond
		}
	}
	if err := <-outcome; err != nil {
		t.Fatalf("%v\n%s", err, ends(output.Bytes()))
	}
	run(t, peertest.Program(t), "check", filepath.Join(cmd.Dir, "db"))
}

func TestAFrozenDiskStopsNeitherNodesLoopNorPythonsTimeout(t *testing.T) {
	need.Ask(t, need.Ext4, need.Koffi)
	t.Parallel()
	// Go's collector stops all calls while a goroutine waits in a page fault, as docs/backups.md says.
	env := append(forBindings(t, ""), "GOGC=off")
	image, disk := filepath.Join(need.FastDir(t), "image"), t.TempDir()
	run(t, "mkfs.ext4", "-q", image, "64M")
	run(t, "mount", "-o", "loop", image, disk)
	thaw := func() { _ = exec.Command("fsfreeze", "--unfreeze", disk).Run() } // fails if the disk is not frozen
	// Not even a kill ends a process that waits for a frozen disk. A program that is thawed here fails at its own thaw.
	rescue := time.AfterFunc(hang, thaw)
	defer func() {
		rescue.Stop()
		thaw()
		run(t, "umount", disk)
	}()
	runIn(t, ".", env, need.Program(t, need.Node), "testdata/frozen/loop.js", absolute(t, "../../bindings/node"), disk)
	runIn(t, ".", env, need.Program(t, need.Python), "testdata/frozen/timeout.py", disk)
}
