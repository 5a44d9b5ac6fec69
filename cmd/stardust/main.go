// Command stardust keeps files in a Stardust database from the command line.
//
// This package puts the command line together, and has the flags and checks that all commands share. The commands
// are in six packages under internal: files, transfer, past, care, serve and mirrorcmd. Those build on cli, which
// builds on open (databases, keys and stores) and ui (the terminal).
//
// Each command has a file, which also holds its subcommands: "store get" is newStoreGetCommand
// in cmd_store.go. A large subcommand has its own, such as cmd_mirror_serve.go.
// Their help is the source of docs/reference/commands.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"syscall"
	"time"
	_ "time/tzdata" // a small image has no zone files, and retention counts days in the zone of TZ

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/base/redact"
)

func main() {
	cli.FitContainer()
	setLocalZone(os.Stderr)
	e := cli.NewEnv()
	ctx, exit := e.StopOnBrokenPipe(context.Background())
	exit(run(ctx, e, os.Args[1:]))
}

// run runs one command line and returns its exit code. The first SIGINT, SIGHUP or
// SIGTERM asks the command to stop, which leaves every file whole; a second one
// ends the process as usual.
func run(ctx context.Context, e *cli.Env, args []string) int {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores SIGHUP
		signals = append(signals, syscall.SIGHUP)
		// A closing terminal sends SIGHUP twice, and the second must not kill the process.
		again := make(chan os.Signal, 1)
		signal.Notify(again, syscall.SIGHUP)
		defer signal.Stop(again)
	}
	ctx, stop := cli.StopOnSignal(ctx, signals...)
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
	complaint := ui.Complaint(code, err) + patternAdvice(command, err)
	fmt.Fprintf(e.Err, "%s: %s\n", command.CommandPath(), ui.Printable(redact.Text(withoutSecretKeys(complaint))))
	if code == ui.ExitUsage {
		printUsageHelp(e, command)
	}
	return code
}

// printUsageHelp follows a usage error with the command's examples, and the way to its help.
func printUsageHelp(e *cli.Env, command *cobra.Command) {
	if command.HasExample() {
		fmt.Fprintf(e.Err, "Examples:\n%s\n", command.Example)
	}
	fmt.Fprintf(e.Err, "Run '%s --help' to see how it is used.\n", command.CommandPath())
}

// withoutSecretKeys hides age's secret keys in a message. One that was given in place of a
// file or another value is repeated by whatever refuses it, and messages end up in logs.
func withoutSecretKeys(message string) string {
	return regexp.MustCompile(`(?i)(AGE-SECRET-KEY-)[-0-9A-Z]+`).ReplaceAllString(message, "${1}...")
}

// setLocalZone sets the local time zone from a TZ that package time would take for UTC. It must be called before any
// other goroutine starts.
func setLocalZone(warnings io.Writer) {
	name := os.Getenv("TZ")
	if name == "" || name == ":" {
		return
	}
	zone, err := parse.Zone(name)
	if err != nil {
		fmt.Fprintf(warnings, "stardust: TZ=%s %v; times are in %s\n", ui.Quote(name), err, time.Local)
		return
	}
	time.Local = zone
}
