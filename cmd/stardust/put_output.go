package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/attributes"
)

// commandGrace is how long a command may take to end once it was asked to.
const commandGrace = 10 * time.Second

// runCommand stores what a command prints at a path, unless it fails.
func (p *putting) runCommand(ctx context.Context, e *env, file, to string, words []string) error {
	if _, err := exec.LookPath(words[0]); err != nil { // before a database is made for nothing
		return fmt.Errorf("%s: no such command", ui.Quote(words[0]))
	}
	err := writeAsOneRun(ctx, e, file, true, p.runOptions(), func(ctx context.Context, s *open.Session) error {
		if p.parents {
			if err := p.makeParents(s, to, false); err != nil {
				return err
			}
		}
		d, err := findDestination(s, to, false)
		if err != nil {
			return err
		}
		if d.name == "" {
			return errors.New("a command's output has no name; give the path of a file, not of a directory")
		}
		if _, found, err := d.existing(s, d.name); err != nil {
			return err
		} else if found && p.keep {
			return ui.About(absolute(d.at("")), errKept)
		}
		b := e.NewBar("put", 0)
		err = p.storeOutput(ctx, e, s, b, d, words)
		b.Done(b.Count())
		return err
	})
	return ui.Stopped(ctx, err, "nothing was stored")
}

// storeOutput runs a command and publishes its output once it has succeeded.
func (p *putting) storeOutput(ctx context.Context, e *env, s *open.Session, b *ui.Bar, d destination, words []string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Stdin, cmd.Stderr = e.In, e.ErrForChild()
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = commandGrace
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	waited := false
	wait := func() (*attributes.File, error) {
		waited = true
		if err := cmd.Wait(); err != nil {
			return nil, fmt.Errorf("%s: %w; nothing was stored", ui.Quote(strings.Join(words, " ")), err)
		}
		return nil, nil
	}
	err = p.store(e, s, d.at(d.name), b.Reader(refuseOwn(s, "the command's output", out)), wait)
	if !waited {
		cancel()
		_ = out.Close() // ends a command that ignores the signal and keeps writing
		_ = cmd.Wait()  // the first error says more
	}
	return err
}
