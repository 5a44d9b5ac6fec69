package demo

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// script prints and runs the steps of a demo.
type script struct {
	Options
	terminal ui.Terminal
	dir      string // the demo's temporary directory
}

// say prints a line of explanation.
func (s *script) say(format string, args ...any) { s.terminal.Println(fmt.Sprintf(format, args...)) }

// flush flushes the output before a slow step. A broken pipe is reported at the end.
func (s *script) flush() { s.terminal.Out.Flush() }

// prompt prints a command line as a person would type it.
func (s *script) prompt(line string) { s.terminal.Println("$ " + line) }

// path returns the place of a file in the demo's directory.
func (s *script) path(name string) string { return filepath.Join(s.dir, name) }

// runCommand shows a command line of stardust and runs it. Arguments that s.path
// made are shown as seen from the directory.
func (s *script) runCommand(ctx context.Context, args ...string) error {
	shown := make([]string, len(args))
	for i, arg := range args {
		shown[i] = strings.TrimPrefix(arg, s.dir+string(filepath.Separator))
	}
	s.prompt(ui.Command(shown...))
	err := s.Run(ctx, s.terminal, append(args, "--quiet"))
	if flushed := s.terminal.Out.Flush(); err == nil {
		err = flushed
	}
	return err
}

// suggestNext says what to try next.
func (s *script) suggestNext() {
	program := programName()
	s.say("\n=== Try next ===")
	if s.Keep {
		s.say("The directory is still there; remove it when you are done.")
		s.prompt("cd " + ui.ShellWord(s.dir))
	} else {
		s.say("The demo has removed its directory (--keep leaves it). With your own files:")
	}
	s.say("$ %s import my.stardust ~/Documents", program)
	s.say("$ %s log my.stardust", program)
	s.say("$ %s mirror serve --upstream s3://bucket --dir mirror --policy lru --limit 10GiB", program)
	s.say("$ %s --help", program)
}

// programName returns the command that starts this program again.
func programName() string {
	path, err := os.Executable()
	if err == nil && strings.Contains(path, string(filepath.Separator)+"go-build") {
		return "go run ./cmd/stardust"
	}
	return "stardust"
}
