package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"syscall"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/redact"
)

// run runs one command line and returns its exit code. The first SIGINT, SIGHUP or
// SIGTERM asks the command to stop, which leaves every file whole; a second one
// ends the process as usual.
func run(ctx context.Context, e *env, args []string) int {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		signals = append(signals, syscall.SIGHUP)
		// A terminal that closes sends two, and the second means no hurry.
		again := make(chan os.Signal, 1)
		signal.Notify(again, syscall.SIGHUP)
		defer signal.Stop(again)
	}
	ctx, stop := stopOnSignal(ctx, signals...)
	defer stop()
	defer e.FlushErr()

	root := newRootCommand(e)
	root.SetArgs(args)
	command, err := root.ExecuteContextC(ctx)
	if flushed := e.Out.Flush(); err == nil && flushed != nil {
		err = ui.About("standard output", flushed)
	}
	if err == nil {
		return ui.ExitOK
	}
	code := ui.ExitCode(ctx, err)
	if ui.PipeBroke(ctx) && !errors.Is(err, bucketdb.ErrNotPushed) || ui.IsSilent(err) {
		return code
	}
	fmt.Fprintf(e.Err, "%s: %s\n", command.CommandPath(), ui.Printable(redact.Text(withoutSecretKeys(ui.Complaint(code, err)))))
	if code == ui.ExitUsage {
		fmt.Fprintf(e.Err, "Run '%s --help' to see how it is used.\n", command.CommandPath())
	}
	return code
}

// withoutSecretKeys hides age's secret keys in a message. One that was given in place of a
// file or another value is repeated by whatever refuses it, and messages end up in logs.
func withoutSecretKeys(message string) string {
	return regexp.MustCompile(`(?i)(AGE-SECRET-KEY-)[-0-9A-Z]+`).ReplaceAllString(message, "${1}...")
}
