package care

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/child"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/objectstore"
)

func newReplicateCommand(e *cli.Env) *cobra.Command {
	r := replicateCommand{env: e}
	cmd := &cobra.Command{
		Use:   "replicate FILE URL -- COMMAND...",
		Short: "Run a service, and keep its database in a bucket",
		Long: `Make FILE ready, run COMMAND, and push FILE's commits to URL until COMMAND has ended.
This is meant as the entry point of a container.

URL must have a database, which stardust create or stardust push makes. A missing FILE is
restored from it, and so is one that has never had a file or directory in it. Wrong keys,
a mistyped URL or an outage never give an empty FILE.

If the bucket has newer commits, FILE gets them first. If each has commits that the
other lacks, FILE is left as it is, and COMMAND does not start. Nor does it if FILE is
ahead of a bucket with which it has never synced. During an outage of the bucket,
COMMAND starts only if FILE exists and has commits.

If another machine runs the service, COMMAND starts once that one has stopped its writes
and pushed them, or has been silent for 30 seconds. Only the first start on a FILE takes
over in this way. A later one fails while the other machine runs.

Signals are passed on to COMMAND. When it and its workers have ended, the last commits
are pushed. The exit code is COMMAND's, or 1 if that push did not succeed within
--stop-timeout. Workers that outlive COMMAND get SIGTERM, and are killed after
--stop-timeout. The exit code is 126 or 127 if COMMAND cannot be run, and 128 plus the
number of a signal that has ended it.

If a push meets another machine's commits, COMMAND is stopped, and FILE's own commits are
replayed after the other's, and pushed. The exit code is 1 if that leaves out a change, or
gets nowhere for --stop-timeout.

Once another machine has taken over, or its commits were seen, writes fail, and the first
one stops COMMAND. So does the first commit of a machine that has taken over.

With --live, each write is in the bucket before it returns, and any number of machines
may run at once. COMMAND starts without the content, which is fetched when it is read.
It must open FILE with the option shared. Whoever may write FILE then writes to URL.
Each read asks the bucket first, and fails in an outage, unless you pass --stale-reads.

With --gc-every it also frees the space of what FILE has forgotten, as stardust gc does.`,
		Example: `  stardust replicate /data/app.stardust s3://backups/app -- gunicorn app:application
  stardust replicate app.stardust s3://backups/app --gc-every 1h --metrics :9101 -- node server.js
  stardust replicate --live /data/app.stardust s3://apps/app -- gunicorn app:application`,
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() != 2 || len(args) < 3 {
				return ui.Usagef("it takes %s", cmd.Use)
			}
			return nil
		},
		GroupID: cli.GroupBuckets,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			r.file = args[0]
			r.to, err = open.FindRemote(args[1])
			if err != nil {
				return err
			}
			r.gcTombstones, err = tombstoneAge(cmd, "gc-keep-tombstones", r.gcTombstones)
			if err != nil {
				return err
			}
			if err := r.check(cmd); err != nil {
				return err
			}
			return r.run(cmd.Context(), args[2:])
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompleteLocal),
	}
	r.pace.addFlags(cmd, "")
	cmd.Flags().BoolVar(&r.live, "live", false, "store each write in the bucket before it returns, so that several machines can run")
	cmd.Flags().Var(&r.keep, "keep", "with --live, how much content FILE caches: a size such as 20GB, or read (all that fits on the disk)")
	cmd.Flags().DurationVar(&r.gcEvery, "gc-every", 0, "run gc at the start, and then with pauses of this length")
	cli.AgeVar(cmd.Flags(), &r.gcKeep, "gc-keep", 24*time.Hour, "with --gc-every, spare what was forgotten less than this long ago")
	cli.AgeVar(cmd.Flags(), &r.gcTombstones, "gc-keep-tombstones", 0, "with --gc-every, delete tombstones after this long; see gc --help for when that is safe")
	cmd.Flags().BoolVar(&e.Keys.Encrypt, "encrypt", false, "refuse a FILE that is not encrypted")
	return cmd
}

// check refuses arguments and flags that make no sense.
func (r *replicateCommand) check(cmd *cobra.Command) error {
	needsLive := r.env.StaleReads || r.keep.Keep != 0
	switch {
	case open.IsBucket(r.file):
		return ui.Usagef("%s is a bucket; the database file comes first", ui.Quote(open.Redacted(r.file)))
	case r.to.File != "":
		return ui.Usagef("%s is no bucket; name a URL, or a directory that exists", ui.Quote(r.to.Text))
	case needsLive && !r.live:
		return ui.Usagef("--stale-reads and --keep require --live")
	case r.keep.Keep == bucketdb.KeepAll:
		return ui.Usagef("--live fetches content when it is read; --keep takes a size, or read")
	case r.gcEvery < 0 || r.gcKeep < 0:
		return ui.Usagef("--gc-every and --gc-keep cannot be negative")
	case r.gcEvery == 0 && cmd.Flags().Changed("gc-keep"):
		return ui.Usagef("--gc-keep requires --gc-every")
	case r.gcEvery == 0 && r.gcTombstones != 0:
		return ui.Usagef("--gc-keep-tombstones requires --gc-every")
	case r.env.Keys.Encrypt && r.env.OpensWithoutKey(r.file): // a restored file would be encrypted, which the service does not expect
		return ui.Usagef("%s is not encrypted; stardust clone --encrypt makes a file that is", ui.Quote(r.file))
	}
	return cmp.Or(open.CheckNewPath(r.file), r.pace.check())
}

// The exit codes with which a shell reports a program that it cannot start.
const exitNotExecutable, exitNotFound = 126, 127

// replicateCommand holds the flags and state of the replicate command. It writes only to standard error: standard output
// is the program's.
type replicateCommand struct {
	env             *cli.Env
	file            string
	to              open.Remote
	pace            followFlags
	live            bool
	keep            keepFlag
	gcEvery, gcKeep time.Duration
	gcTombstones    time.Duration // the value for bucketdb.GCOptions.KeepTombstones
}

func (r *replicateCommand) run(ctx context.Context, args []string) error {
	program, err := child.New(args)
	if err != nil {
		return programStartError(err)
	}
	defer program.Close()
	program.Timeout, program.Warn = r.pace.stopTimeout, r.env.Warn
	options, end, err := r.options(ctx)
	if err != nil {
		return err
	}
	defer end()

	// A signal interrupts only the start. Later ones are the program's, to which SIGHUP may mean "reload".
	starting, interrupt := context.WithCancel(context.WithoutCancel(ctx))
	defer interrupt()
	disarm := context.AfterFunc(ctx, interrupt)
	code, ran := 0, false
	var unstarted error
	err = bucketdb.Replicate(starting, r.file, r.connect, func(failed context.Context) error {
		if !disarm() {
			return context.Canceled
		}
		code, unstarted = program.Run(failed)
		ran = true
		return nil
	}, options)
	switch {
	case unstarted != nil:
		return programStartError(unstarted)
	case err == nil:
		return ui.Exit(code, nil)
	case !ran:
		err = fmt.Errorf("%s was not started: %w", args[0], r.explain(err))
		return ui.Stopped(ctx, err, args[0]+" was not started; the same command continues from here")
	case errors.Is(err, bucketdb.ErrNotPushed):
		r.env.Warn("%s has ended with the exit code %d", args[0], code)
		return adviseOnUnpushed(r.explain(err), r.file, r.to)
	}
	return ui.Exit(ui.ExitFailed, fmt.Errorf("%s was stopped: %w", args[0], r.explain(err)))
}

// options returns the replication options that the flags ask for, with callbacks that log. The caller must call end.
func (r *replicateCommand) options(ctx context.Context) (_ *bucketdb.ReplicateOptions, end func(), err error) {
	e := r.env
	options := &bucketdb.ReplicateOptions{Live: r.live, Open: e.Options(true), GCEvery: r.gcEvery, Collected: r.logGC, Replayed: r.logReplay}
	options.StaleReads, options.Keep = e.StaleReads, r.keep.Keep
	if r.live {
		options.Open.Logger = e.ServiceLogger() // the holder warns of old workers, long turns and wipes that stay local
	}
	e.Keys.AllowPlain(r.file)
	if err := e.GiveKeys(ctx, r.file, options.Open); err != nil {
		return nil, nil, err
	}
	remoteName, err := r.to.Absolute()
	if err != nil {
		return nil, nil, err
	}
	sayLag := e.Warn
	if r.live { // nothing waits for a push, and a poll that fails is logged as a problem
		sayLag = func(string, ...any) {}
	}
	follow, stopWatching, err := r.pace.monitorLag(ctx, e, r.to, sayLag)
	if err != nil {
		return nil, nil, err
	}
	options.Follow = follow
	options.Follow.Place = remoteName
	options.GC = &bucketdb.GCOptions{Grace: gcGracePeriod(r.gcKeep), KeepTombstones: r.gcTombstones, Problem: e.Problem, Now: e.Now}
	options.GC.Planned = func(plan bucketdb.GCReport) {
		if plan.Repacked > 0 {
			e.Notice("gc will %s", describeGCTraffic(&plan))
		}
	}

	var endProgress func()
	options.Progress, endProgress = r.showRestore(ctx)
	options.Waiting = func() {
		endProgress()
		e.Notice("waiting for the machine that runs on %s; if it is silent for 30 seconds, it counts as dead", r.name())
	}
	options.Ready = func(start bucketdb.Start) {
		endProgress()
		r.logStart(start)
	}
	return options, func() {
		endProgress()
		stopWatching()
	}, nil
}

// restoreLogEvery is the time between two lines about a restore that goes on.
const restoreLogEvery = 10 * time.Second

// showRestore returns a function that shows the progress of the start: as a bar on a terminal, and otherwise in the log.
func (r *replicateCommand) showRestore(ctx context.Context) (show func(bucketdb.Progress), end func()) {
	var bar *ui.Bar // created with the first bytes, after any prompt for a passphrase
	var latest atomic.Pointer[bucketdb.Progress]
	latest.Store(new(bucketdb.Progress))
	ctx, stop := context.WithCancel(ctx)
	var logging sync.WaitGroup
	logging.Go(func() {
		for !r.env.ErrTerminal && clock.Sleep(ctx, restoreLogEvery) == nil {
			if p := latest.Load(); p.TotalChunks > 0 {
				r.env.Notice("still restoring %s: %d of at most %d chunks, %s", ui.Quote(r.file), p.Chunks, p.TotalChunks, ui.Size(p.Bytes))
			} else {
				r.env.Notice("still reading the log of %s", r.name())
			}
		}
	})
	show = func(p bucketdb.Progress) {
		if bar == nil {
			bar = r.env.NewBar("restore", 0)
		}
		latest.Store(&p)
		showProgress(bar)(p)
	}
	return show, sync.OnceFunc(func() {
		stop()
		logging.Wait()
		if bar != nil {
			bar.Done(latest.Load().Bytes)
		}
	})
}

// connect implements bucketdb.ConnectFunc, with the checks of push and clone.
func (r *replicateCommand) connect(ctx context.Context, db *stardust.DB, patient bool) (objectstore.Store, func() error, error) {
	store, end, err := r.to.Connect(ctx, &r.env.Opener, patient)
	if ui.IsUsage(err) {
		err = &settingError{err}
	}
	if err != nil {
		return nil, nil, err
	}
	store, err = r.unlock(ctx, store, db)
	if err != nil {
		_ = end() // nothing was written
		return nil, nil, err
	}
	return store, end, nil
}

func (r *replicateCommand) unlock(ctx context.Context, store objectstore.Store, db *stardust.DB) (objectstore.Store, error) {
	e := r.env
	var err error
	if db == nil || !(*core.DB)(db).Encrypted() { // for an encrypted file, GuardPush uses that file's key
		store, err = e.UnlockNew(ctx, store, db)
	}
	if err != nil {
		return nil, err
	}
	return e.GuardPush(ctx, r.to, store, db, false)
}

// settingError is a mistake in the command line, which must not pass for an outage.
type settingError struct{ error }

func (s *settingError) Unwrap() error { return s.error }

func (s *settingError) Is(target error) bool { return target == objectstore.ErrInvalidOption }

// explain adds to an error whether it is about the file or about the bucket.
func (r *replicateCommand) explain(err error) error {
	if errors.Is(err, bucketdb.ErrEncrypted) {
		return fmt.Errorf("%s is encrypted, and the database in %s is not", ui.Quote(r.file), r.name())
	}
	_, own := errors.AsType[*stardust.Error](err)
	if own && !status.HasCode(err, stardust.CodeNotEncrypted) {
		return ui.About(ui.Quote(r.file), open.Failure(r.file, err))
	}
	return open.AboutStore(r.to.Text, r.env.AdviseOnNoDatabase(err, r.file))
}

func (r *replicateCommand) name() string { return r.env.Name(open.Redacted(r.to.Text)) }

func (r *replicateCommand) logStart(start bucketdb.Start) {
	switch {
	case start.Cloned != nil:
		r.env.Notice("restored %s from %s, up to revision %d", ui.Quote(r.file), r.name(), start.Cloned.Revision)
	case start.Pulled != nil:
		r.env.Notice("%s was behind, and has caught up with %s, to revision %d", ui.Quote(r.file), r.name(), start.Pulled.Revision)
	case start.Offline != nil:
		r.env.Warn("starting with %s as it is: %v", ui.Quote(r.file), open.AboutStore(r.to.Text, start.Offline))
	}
}

func (r *replicateCommand) logReplay(report *bucketdb.ReplayReport) {
	if report.Replayed == nil {
		return
	}
	r.env.Warn("another machine has pushed to %s; replayed %s after its own", r.name(), ui.Plural(report.Replayed.Commits, "commit", "commits"))
	if report.StillRead {
		warnOfStaleReaders(r.env, r.file)
	}
	printConflicts(r.env, r.env.Warn, report.Replayed.Conflicts)
	for _, path := range report.Replayed.Copies {
		r.env.Warn(purgedCopyFormat, r.env.Name(path))
	}
	if !report.Superseded {
		r.env.Warn("only %s has what was left out", ui.Quote(report.Original))
	}
}

func (r *replicateCommand) logGC(report *bucketdb.GCReport, err error) {
	r.pace.collector.ListenToGC(report, err)
	switch {
	case err != nil:
		r.env.Warn("gc failed, and runs again in %v: %v", r.gcEvery, open.AboutStore(r.to.Text, err))
	case gcChangesBucket(report):
		r.env.Notice("gc freed %s in %s", ui.Size(freedBytes(report)), r.name())
	}
}

// programStartError returns the error of a program that does not start, with a shell's exit code.
func programStartError(err error) error {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return ui.Exit(exitNotFound, err)
	}
	return ui.Exit(exitNotExecutable, err)
}
