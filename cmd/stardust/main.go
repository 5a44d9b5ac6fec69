// Command stardust keeps files in a Stardust database from the command line.
//
// This package has the commands. Below it are the terminal (internal/ui), the opening of
// databases, keys and stores (internal/open), and the demo (internal/demo). An env gives a
// command the first two.
//
// Each command has a file, which also holds its subcommands: "store get" is newStoreGetCommand
// in cmd_store.go. A large subcommand has its own, such as cmd_mirror_serve.go. Files without
// the prefix hold what several commands share. newRootCommand lists the commands.
// Their help is the source of docs/reference/commands.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"syscall"
	"time"
	_ "time/tzdata" // a small image has no zone files, and retention counts days in the zone of TZ

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/base/redact"
	"github.com/stardustdb/stardust/internal/bucketurl"
)

func main() {
	fitContainer()
	setLocalZone(os.Stderr)
	e := newEnv()
	ctx, exit := e.StopOnBrokenPipe(context.Background())
	exit(run(ctx, e, os.Args[1:]))
}

// run runs one command line and returns its exit code. The first SIGINT, SIGHUP or
// SIGTERM asks the command to stop, which leaves every file whole; a second one
// ends the process as usual.
func run(ctx context.Context, e *env, args []string) int {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores SIGHUP
		signals = append(signals, syscall.SIGHUP)
		// A closing terminal sends SIGHUP twice, and the second must not kill the process.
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
	complaint := ui.Complaint(code, err) + patternAdvice(command, err)
	fmt.Fprintf(e.Err, "%s: %s\n", command.CommandPath(), ui.Printable(redact.Text(withoutSecretKeys(complaint))))
	if code == ui.ExitUsage {
		printUsageHelp(e, command)
	}
	return code
}

// printUsageHelp follows a usage error with the command's examples, and the way to its help.
func printUsageHelp(e *env, command *cobra.Command) {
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

// env is the world as a command sees it: its terminal, and how it opens databases and stores.
// Only one goroutine may use it at a time.
type env struct {
	open.Opener
	outageTimeout time.Duration
	// indexes is where imports keep what they saw; empty means nowhere.
	indexes string
}

// newEnv returns the process's own streams, clock and environment.
func newEnv() *env {
	e := &env{Opener: open.New(ui.Standard())}
	if caches, err := os.UserCacheDir(); err == nil {
		e.indexes, e.KnownDir = filepath.Join(caches, "stardust", "imports"), bucketurl.KnownDir()
	}
	return e
}

// isMissing reports whether an error says that a node or file does not exist.
func isMissing(err error) bool { return errors.Is(err, fs.ErrNotExist) }

var errIsDirectory = errors.New("is a directory, not a file")

// repeatedSignalWindow is how long after a signal another is taken for its repetition: timeout(1) signals
// a command and then its process group.
const repeatedSignalWindow = 250 * time.Millisecond

// stopOnSignal returns a context that ends at the first of the signals. A later one has its usual
// effect, unless it only repeats the first. The caller calls stop.
func stopOnSignal(ctx context.Context, signals ...os.Signal) (_ context.Context, stop func()) {
	ctx, restore := signal.NotifyContext(ctx, signals...)
	return ctx, restoreSignalsLater(ctx, restore)
}

// restoreSignalsLater calls restore a moment after ctx ends, to swallow a repeated signal. If stop comes first, it calls
// restore at once.
func restoreSignalsLater(ctx context.Context, restore func()) (stop func()) {
	disarm := context.AfterFunc(ctx, func() { time.AfterFunc(repeatedSignalWindow, restore) })
	return func() {
		if disarm() {
			restore()
		}
	}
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
