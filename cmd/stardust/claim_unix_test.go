//go:build unix

package main

import (
	"bytes"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// leaveClaim leaves the claim of a killed writer beside dir/db. It counts on a local disk, too.
func leaveClaim(t *testing.T, dir string, site system.Site, host string) {
	t.Helper()
	text, err := json.Marshal(map[string]any{
		"mount": site.Mount, "paths": site.Paths, "machine": site.Machine, "boot": site.Boot, "name": site.Name,
		"holder": map[string]any{"PID": 1, "Host": host}, "path": "/mnt/nas/db", "writes": true,
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "db-stardust-claim"), text, 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestACommandWhoseReaderIsGoneLeavesNoClaim(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "long"), noise.Bytes(1, 300_000), 0o600); err != nil {
		t.Fatal(err)
	}
	succeeds(t, dir, "put db long /long")
	site, err := system.SiteOf(dir)
	if err != nil {
		t.Fatal(err)
	}
	for line, stream := range map[string]string{"cat db /long": "out", "tar db": "out", "ls db": "out", "serve db --listen 127.0.0.1:0": "err"} {
		leaveClaim(t, dir, site, "here") // which the command takes over
		read, write, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		_ = read.Close()
		var said bytes.Buffer
		cmd := exec.CommandContext(t.Context(), "stardust", strings.Fields(line)...)
		cmd.Dir, cmd.Stdout, cmd.Stderr = dir, write, &said
		if stream == "err" {
			cmd.Stdout, cmd.Stderr = &said, write
		}
		err = cmd.Run()
		_ = write.Close()
		status, _ := cmd.ProcessState.Sys().(syscall.WaitStatus)
		if status.Signal() != syscall.SIGPIPE || said.Len() > 0 {
			t.Errorf("%s should end quietly by SIGPIPE: %v, %q", line, err, &said)
		}
		left, _ := filepath.Glob(filepath.Join(dir, "db-*"))
		if len(left) > 0 {
			t.Errorf("%s left %v", line, left)
		}
	}
}

// deadMachinesCopy returns a directory with a database whose last commit is only in its log, and another machine's claim.
func deadMachinesCopy(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a"), []byte("kept"), 0o600); err != nil {
		t.Fatal(err)
	}
	server := startServer(t, dir)
	succeeds(t, dir, "put db a /a")
	kill(server)
	t.Setenv(system.MachineVariable, "3f2a9c")
	dead, err := system.SiteOf(dir)
	kit.Must(t, err)
	t.Setenv(system.MachineVariable, "")
	leaveClaim(t, dir, system.Site{Mount: "x", Paths: "x", Machine: "x", Boot: "x", Name: dead.Name}, "3f2a9c")
	return dir
}

func contentsOf(t *testing.T, dir string) map[string]string {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(dir, "db*"))
	contents := map[string]string{}
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		contents[path] = string(data)
	}
	return contents
}

func TestACopyOfAClaimedFileCanBeRead(t *testing.T) {
	dir := deadMachinesCopy(t)
	before := contentsOf(t, dir)
	for _, line := range []string{"check db", "export db out", "backup db copy", "salvage db saved", "push db pushed"} {
		succeeds(t, dir, line+" --lock-timeout 20ms")
	}
	exported, _ := os.ReadFile(filepath.Join(dir, "out/a"))
	if string(exported) != "kept" {
		t.Errorf("the export has %q", exported)
	}
	for _, file := range []string{"db", "copy", "saved", "pushed"} {
		got := succeeds(t, dir, "cat "+file+" /a --lock-timeout 20ms")
		if got != "kept" {
			t.Errorf("%s has %q", file, got)
		}
	}
	code, _, said := stardustCommand(t, dir, "mkdir", "db", "/new", "--lock-timeout", "20ms")
	if code != 1 || !strings.Contains(said, "if this file is a copy, remove") {
		t.Errorf("a writer: exit code %d, %s", code, said)
	}
	if !maps.Equal(before, contentsOf(t, dir)) {
		t.Error("the claimed file, or one beside it, was changed")
	}
}

func TestTheRefusalNamesTheSettingWithWhichAContainerTakesOver(t *testing.T) {
	dir := deadMachinesCopy(t)
	for _, name := range []string{"", "another"} {
		t.Setenv(system.MachineVariable, name)
		code, _, said := stardustCommand(t, dir, "mkdir", "db", "/new", "--lock-timeout", "20ms")
		if code != 1 || !strings.Contains(said, "STARDUST_MACHINE") || !strings.Contains(said, "3f2a9c") {
			t.Errorf("as %q: exit code %d, %s", name, code, said)
		}
	}
	t.Setenv(system.MachineVariable, "3f2a9c")
	succeeds(t, dir, "mkdir db /new")
	got := succeeds(t, dir, "ls db")
	if got != "a\nnew/\n" {
		t.Errorf("the database has %q", got)
	}
}
