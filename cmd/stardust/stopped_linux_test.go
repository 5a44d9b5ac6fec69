package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// suspend stops a process as Ctrl-Z does.
func suspend(p *process) error {
	sent := p.Process.Signal(syscall.SIGSTOP)
	_, err := syscall.Wait4(p.Process.Pid, nil, syscall.WUNTRACED, nil)
	return errors.Join(sent, err)
}

func TestWatchEndsBesideAStoppedHolder(t *testing.T) {
	t.Parallel()
	dir := need.FastDir(t)
	holder := startServer(t, dir)
	defer kill(holder)
	dismissing, dismiss := context.WithCancel(t.Context())
	defer dismiss()
	e := cli.NewEnv()
	e.Err = io.Discard
	session := transfer.WatchSession{Env: e, File: filepath.Join(dir, "db"), Dismissing: dismissing}
	var lost error
	err := session.Run(t.Context(), false, func(s *open.Session) error {
		err := suspend(holder)
		dismiss()
		_, _, lost = nodes.MakeDirectories(s.Tree, "by watch")
		return err
	})
	err = errors.Join(err, session.Wait())
	if err != nil || lost == nil {
		t.Errorf("the session: %v; the write: %v", err, lost)
	}
}

func TestAMountEndsBesideAStoppedHolderAndSaysWhatIsLost(t *testing.T) {
	need.Ask(t, need.FUSE)
	need.Long(t)
	t.Parallel()
	dir := t.TempDir()
	succeeds(t, dir, "create db")
	holder := start(t, dir, "put", "db", "-", "/dump")
	defer kill(holder)
	_, fed := holder.stdin.Write(bytes.Repeat([]byte("x"), 1<<20)) // more than a pipe holds, so the command has the file
	err := errors.Join(fed, os.Mkdir(filepath.Join(dir, "m"), 0o755))
	if err != nil {
		t.Fatal(err)
	}
	mount := start(t, dir, "mount", "db", "m")
	mount.expect(t, "mounted db on m; interrupt, or umount it, to end")
	file, err := os.Create(filepath.Join(dir, "m", "unsaved"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	_, err = file.WriteString("written")
	err = errors.Join(err, suspend(holder), mount.Process.Signal(syscall.SIGTERM))
	if err != nil {
		t.Fatal(err)
	}
	code, stderr := mount.end(t)
	if code == 0 || !strings.Contains(stderr, "unsaved") {
		t.Errorf("exit code %d: %s", code, stderr)
	}
}
