package programs

import (
	"bytes"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/payload"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestRelease07MeetsFastCommitsAndAppends(t *testing.T) {
	need.BeforeRelease(t)
	need.NotOnWindows(t, need.NoGuests)
	dir := kit.Release(t, "b3226886")
	command := func(line string) *exec.Cmd {
		words := strings.Fields(line)
		cmd := exec.CommandContext(t.Context(), words[0], words[1:]...)
		cmd.Dir = dir
		return cmd
	}
	kit.Run(t, command("go build -o release ./cmd/stardust"))
	path, content := filepath.Join(dir, "db"), noise.Bytes(1, 400_000)
	db, tree := openAt(t, path, withoutFastCommits(nil))
	_, err := tree.WithContext(payload.WithAppend(t.Context())).Put("log", bytes.NewReader(content), nil)
	kit.Must(t, err, db.Close())
	ask := func(granted bool) {
		t.Helper()
		var log strings.Builder
		db, tree := openAt(t, path, &stardust.Options{Shared: true, FastCommits: true, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		write(t, tree, "f", "written either way")
		info, err := db.Info()
		kit.Must(t, err, db.Close())
		if info.FastCommits != granted || strings.Contains(log.String(), "release 0.7") == granted {
			t.Fatalf("the option is %v, and the log says: %s", info.FastCommits, &log)
		}
	}

	reader := command("./release cat db log")
	out, err := reader.StdoutPipe()
	kit.Must(t, err, reader.Start())
	_, errFirst := out.Read(make([]byte, 1)) // the pipe cannot take the rest
	ask(false)
	_, err = io.Copy(io.Discard, out)
	kit.Must(t, errFirst, err, reader.Wait())

	holder := command("./release serve db --listen 127.0.0.1:0")
	kit.Must(t, holder.Start())
	kit.Eventually(t, "it serves", func() bool { return container.AcceptsGuests(path, container.RankShared) })
	ask(false)
	kit.Must(t, holder.Process.Kill())
	_ = holder.Wait()

	ask(true)
	before, _ := os.ReadFile(path)
	for _, line := range []string{"ls db", "put db LICENSE /", "check --repair db"} {
		said, err := command("./release " + line).CombinedOutput()
		after, _ := os.ReadFile(path)
		if err == nil || !bytes.Contains(said, []byte("tables of version 8")) || !bytes.Equal(before, after) {
			t.Errorf("%s: %v: %s", line, err, said)
		}
	}

	db, _ = openAt(t, path, nil)
	kit.Must(t, db.SetFastCommits(t.Context(), false), db.Backup(t.Context(), path+".copy", nil), db.Close())
	file, err := os.ReadFile(path)
	file[bytes.Index(file, content[399_900:])]++
	kit.Must(t, err, os.WriteFile(path, file, 0o600))
	for _, line := range []string{"heal db --from db.copy", "check db", "push db file://" + dir + "/bucket", "clone file://" + dir + "/bucket cloned"} {
		kit.Run(t, command("./release "+line))
	}
	if !bytes.Equal(kit.Run(t, command("./release cat cloned log")), content) {
		t.Error("the clone has other bytes")
	}
}
