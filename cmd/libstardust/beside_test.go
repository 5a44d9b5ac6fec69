package main_test

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// appender appends ten lines to /log, each in a commit of its own. It says when it is about to open the database.
const appender = `
import stardust, sys
print("opening", flush=True)
with stardust.Database(sys.argv[1]) as db:
    for _ in range(10):
        with db.open("/log", "a") as file:
            print(sys.argv[2], file=file)
`

// The defaults are the library's, so Python stands for every language.
func (l *library) testBesideOthers(t *testing.T) {
	python, program := need.Program(t, need.Python), l.installed("bin/stardust")
	bindings, err := filepath.Abs(filepath.Join("..", "..", "bindings", "python"))
	if err != nil {
		t.Fatal(err)
	}
	env := append(os.Environ(), "STARDUST_LIBRARY="+l.installed("lib/libstardust.so"), "PYTHONDONTWRITEBYTECODE=1", "PYTHONPATH="+bindings)
	// appendFromTwo calls begun once both programs are on their way.
	appendFromTwo := func(t *testing.T, file string, begun func()) {
		t.Helper()
		var programs sync.WaitGroup
		for _, word := range []string{"one", "two"} {
			cmd := exec.CommandContext(t.Context(), python, "-c", appender, file, word)
			cmd.Env, cmd.Stderr = env, t.Output()
			startUntil(t, cmd, cmd.StdoutPipe, "opening")
			programs.Go(func() {
				if err := cmd.Wait(); err != nil {
					t.Errorf("%s: %v", word, err)
				}
			})
		}
		begun()
		programs.Wait()
		if log := run(t, program, "cat", file, "log"); len(strings.Fields(log)) != 20 || strings.Count(log, "two") != 10 {
			t.Errorf("the log has %q", log)
		}
	}
	t.Run("ASecondWriterWaits", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "db")
		first := openWith(t, file, nil)
		appendFromTwo(t, file, func() { _ = first.Close() })
	})
	t.Run("AServerWritesForIt", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "db")
		server := exec.CommandContext(t.Context(), program, "serve", file, "--listen", "127.0.0.1:0")
		pipe := func() (io.ReadCloser, error) {
			out, err := server.StdoutPipe()
			server.Stderr = server.Stdout
			return out, err
		}
		startUntil(t, server, pipe, "http://127.0.0.1:")
		t.Cleanup(func() { _ = server.Wait() }) // the test's context has ended it
		appendFromTwo(t, file, func() {})
	})
}

// startUntil starts a program and waits for a line of its output that has a text.
func startUntil(t *testing.T, cmd *exec.Cmd, pipe func() (io.ReadCloser, error), text string) {
	t.Helper()
	out, err := pipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if strings.Contains(lines.Text(), text) {
			return
		}
	}
	t.Fatalf("%s never printed %q", cmd.Path, text)
}
