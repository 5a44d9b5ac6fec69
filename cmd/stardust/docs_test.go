package main

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

const (
	referenceFile  = "../../docs/reference/commands.md"
	transcriptFile = "testdata/transcript.txt"
)

// updateFlag asks to rewrite both files with what the commands print now.
const updateFlag = "update"

// mustBeCurrent compares a file with the text that it should have. With -update it rewrites the file.
func mustBeCurrent(t *testing.T, file, current string) {
	t.Helper()
	if flag.Lookup(updateFlag).Value.String() == "true" {
		kit.Must(t, os.WriteFile(file, []byte(current), 0o644))
		return
	}
	text, err := os.ReadFile(file)
	kit.Must(t, err)
	const advice = "go test ./cmd/stardust -run IsCurrent -update rewrites it"
	had, got := strings.Split(string(text), "\n"), strings.Split(current, "\n")
	for i := range min(len(had), len(got)) {
		if had[i] != got[i] {
			t.Fatalf("%s:%d says\n%s\nand the command\n%s\n(%s)", file, i+1, had[i], got[i], advice)
		}
	}
	if len(had) != len(got) {
		t.Fatalf("%s has %d lines, and the commands print %d (%s)", file, len(had), len(got), advice)
	}
}

// The transcript is one session with nearly every command, and all that they print.
func TestTheTranscriptIsCurrent(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, "the transcript is for a POSIX shell")
	text, err := os.ReadFile(transcriptFile)
	kit.Must(t, err)
	dir := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	var session strings.Builder
	for line := range strings.Lines(string(text)) {
		command, isCommand := strings.CutPrefix(line, "$ ")
		if isCommand {
			session.WriteString(line + printed(t, dir, command))
		}
	}
	mustBeCurrent(t, transcriptFile, session.String())
}

// printed runs a shell command line and returns its output, normalizing the parts that
// vary between runs.
func printed(t *testing.T, dir, line string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-c", line)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if _, failed := errors.AsType[*exec.ExitError](err); err != nil && !failed {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(string(out), dir, "/home/ada")
	for _, v := range []struct{ pattern, same string }{
		{`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d(\.\d+)?([-+]\d\d:\d\d)?`, "2026-12-02 10:15:30"},
		{`(?m)^(identity +)[0-9a-f]{32}$`, "${1}b151cf94eda274e49d552e613e9c40cc"},
		{`(?m)^(file size +)\d+$`, "${1}278528"},
		{`("mtime": *)"[^"]*"`, `${1}"2026-12-02T10:15:30.123456789Z"`},
		{`("[ug]id": *)\d+`, "${1}1000"},
		{`("(?:user|group)": *)"[^"]*"`, `${1}"ada"`},
		{`((?:imports into|puts to) \S+ from) \S+`, "${1} laptop"},
		{`entity \d+ has`, "entity 3 has"}, // an import reads files in any order
		{`(?m)^(Backed up .*)\(.*\)`, "${1}(272 KiB)"},
	} {
		text = regexp.MustCompile(v.pattern).ReplaceAllString(text, v.same)
	}
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	return text
}

// ownCommands returns a command and all below it, without the hidden ones but fsck and gc.
func ownCommands(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, below := range cmd.Commands() {
		if below.IsAvailableCommand() || below.Name() == "fsck" || below.Name() == "gc" {
			all = append(all, ownCommands(below)...)
		}
	}
	return all
}

// The reference has the help of every command. The flags that all share stand only under the first.
func TestTheReferenceIsCurrent(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the reference is that of Linux, which alone has the mounts")
	}
	var page strings.Builder
	page.WriteString("# Commands\n\n`make generate` writes this page from `--help`.\n")
	for _, cmd := range ownCommands(newRootCommand(cli.NewEnv())) {
		var help strings.Builder
		cmd.SetOut(&help)
		kit.Must(t, cmd.Help())
		own, _, _ := strings.Cut(help.String(), "\nGlobal Flags:")
		fmt.Fprintf(&page, "\n## %s\n\n```text\n%s\n```\n", cmd.CommandPath(), strings.TrimSpace(own))
	}
	mustBeCurrent(t, referenceFile, page.String())
}

func TestEveryCommandHasAnExampleAndCompletion(t *testing.T) {
	for _, cmd := range ownCommands(newRootCommand(cli.NewEnv())) {
		if cmd.HasSubCommands() {
			continue
		}
		if cmd.Example == "" || cmd.Short == "" {
			t.Errorf("%s lacks an example or a short text", cmd.CommandPath())
		}
		if cmd.Parent() == cmd.Root() && cmd.ValidArgsFunction == nil {
			t.Errorf("%s lacks completion", cmd.CommandPath())
		}
	}
}

// Every command is defined, with its subcommands, in files that are named after it and define no other command.
func TestEveryCommandHasItsFile(t *testing.T) {
	use := regexp.MustCompile(`\bUse: +"(\S+?)[" ]`)
	for _, cmd := range newRootCommand(cli.NewEnv()).Commands() {
		want := map[string]bool{cmd.Name(): true}
		for _, below := range cmd.Commands() {
			want[below.Name()] = true
		}
		files, err := filepath.Glob("cmd_" + cmd.Name() + "[._]*")
		inPackages, errPackages := filepath.Glob("internal/*/cmd_" + cmd.Name() + "[._]*")
		if err != nil || errPackages != nil {
			t.Fatal(err, errPackages)
		}
		files = append(files, inPackages...)
		got := map[string]bool{}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, match := range use.FindAllStringSubmatch(string(text), -1) {
				got[match[1]] = true
			}
		}
		if !maps.Equal(got, want) {
			t.Errorf("%q define the commands %v, want %v", files, got, want)
		}
	}
}
