// Package demo shows what Stardust does, by running real command lines on real files in a
// temporary directory.
package demo

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/system"
)

// Options say what the demo works on, and how it reaches the commands.
type Options struct {
	// Source is a directory of files to copy from. Empty means Stardust's source tree if the
	// working directory is in it, and generated files otherwise.
	Source string
	// Keep leaves the demo's directory.
	Keep bool
	// Run runs a command line of stardust at a terminal.
	Run func(ctx context.Context, t ui.Terminal, args []string) error
	// Serve, if not nil, takes the place of the mirror's part: it serves a database's page
	// until ctx ends, and calls ready with its address.
	Serve func(ctx context.Context, t ui.Terminal, file string, ready func(address string)) error
}

// Run runs the demo. It returns the error of the first step that fails.
func Run(ctx context.Context, t ui.Terminal, options Options) (err error) {
	dir, err := system.MkdirTemp("stardust-demo-")
	if err != nil {
		return err
	}
	if !options.Keep {
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	}
	if options.Source == "" {
		options.Source = moduleSourceDir()
	}
	t.OutTerminal, t.ErrTerminal, t.Quiet = true, false, true // people watch, even through a pipe
	s := &script{Options: options, terminal: t, dir: dir}
	s.say("Everything happens in a new directory. What you see are real commands:\n")
	s.prompt("cd " + dir)
	s.say("\n=== Act 1: a database in one file ===")
	if err = showDatabase(ctx, s); err == nil && options.Serve != nil {
		return servePage(ctx, s)
	} else if err == nil {
		s.say("\n=== Act 2: a mirror of a bucket ===")
		err = showMirror(ctx, s)
	}
	if err == nil {
		s.suggestNext()
	}
	return ui.Stopped(ctx, err, "the demo stopped early; nothing of yours was touched")
}

// servePage serves the database until ctx ends.
func servePage(ctx context.Context, s *script) error {
	s.say("\n=== The page ===")
	s.prompt("stardust serve " + demoDatabase)
	return s.Serve(ctx, s.terminal, s.path(demoDatabase), func(address string) {
		s.say("Open %s in a browser. Ctrl-C ends it%s.", address, map[bool]string{false: " and removes the directory"}[s.Keep])
		s.flush()
	})
}

// moduleSourceDir returns the source tree of this module, when the working directory is in
// it, or empty.
func moduleSourceDir() string {
	dir, err := os.Getwd()
	for err == nil {
		text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
		if err == nil && strings.HasPrefix(string(text), "module github.com/stardustdb/stardust\n") {
			return dir
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			break
		}
		dir = parent
	}
	return ""
}
