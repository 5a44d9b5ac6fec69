package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/ignore"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/holder"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/fileindex"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
	"github.com/stardustdb/stardust/internal/transfer/watch"
)

// The longest that watch collects changes for one batch, and its pause before it retries a database that is in use.
const (
	maxWatchDelay = 10 * time.Second
	watchRetry    = 2 * time.Second
)

// watchCommand holds the flags of watch.
type watchCommand struct {
	importFlags
	quietTime time.Duration
	from      string
	into      string
	start     fs.FileInfo // the watched directory when the command began
	list      *sourceList
	// The database as the last batch left it; nil before the first.
	last     fs.FileInfo
	revision int64
	expiry   retentionRunner
	session  WatchSession
}

func newWatchCommand(e *cli.Env) *cobra.Command {
	var w watchCommand
	w.preserve.Preserve = stardust.PreserveAll()
	cmd := &cobra.Command{
		Use:   "watch FILE DIR [PATH]",
		Short: "Import a local directory's files as they change",
		Long: `Import the local directory DIR into the database directory PATH (the root by
default), then keep importing changes until interrupted. The form DIR FILE:/PATH is
also accepted.

Changes in quick succession form a batch, and each batch is one commit unless it is very
large. watch has the database open only while it stores a batch, or while it stores the
writes of another command. Other programs can write at all other times.

With --delete, removals and renames in DIR are applied to PATH. Without it, nothing
is ever removed from PATH. A file that changes while being read is retried in a
later batch.

watch scans all of DIR again if it may have missed changes. That happens when too much
changes at once, when a directory moves, or when a file with hard links changes.

On Linux, raise fs.inotify.max_user_watches for a large tree. On a network file system,
watch does not see the changes of other machines.

When interrupted, watch finishes the batch, stores pending changes, and exits with 0.`,
		Example: `  stardust watch notes.stardust ~/notes /notes --delete
  stardust watch work.stardust src projects/app --delete --exclude '*.o'`,
		Args:    cli.RequireArguments(2, 3),
		GroupID: cli.GroupTransfer,
		RunE: func(cmd *cobra.Command, args []string) error {
			w.file, w.from, w.into = args[0], args[1], cli.CleanPath(cli.OptionalArgument(args, 2))
			w.acceptSwappedArguments(len(args))
			if err := w.checkSecondSource(cmd.Context(), e, w.file, w.from, cli.OptionalArgument(args, 2)); err != nil {
				return err
			}
			return w.watch(cmd.Context(), e)
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompleteLocal, cli.CompletePath),
	}
	flags := cmd.Flags()
	w.addFlags(cmd)
	flags.BoolVar(&w.delete, "delete", false, "remove files from PATH when they are removed from DIR")
	w.addSelectionFlags(cmd)
	w.job.addFlags(cmd)
	flags.DurationVar(&w.quietTime, "settle", 500*time.Millisecond, "end a batch after this long without changes")
	return cmd
}

// acceptSwappedArguments also accepts the arguments in the other order: DIR FILE[:/PATH].
func (w *watchCommand) acceptSwappedArguments(args int) {
	one, err := os.Stat(w.file)
	two, missing := os.Stat(w.from)
	if args != 2 || err != nil || !one.IsDir() || missing == nil && two.IsDir() {
		return
	}
	drive := filepath.VolumeName(w.from)
	file, path, _ := strings.Cut(w.from[len(drive):], ":/")
	w.file, w.from, w.into = drive+file, w.file, cli.CleanPath(path)
}

func (w *watchCommand) watch(ctx context.Context, e *cli.Env) error {
	w.quiet = e.Quiet
	if err := w.check(); err != nil {
		return err
	}
	if w.quietTime < 0 || w.quietTime > maxWatchDelay {
		return ui.Usagef("--settle %v: must be 0 to %v", w.quietTime, maxWatchDelay)
	}
	if err := cli.CheckNotDirectory(e, w.file); err != nil {
		return err
	}
	root, err := cli.OpenLocalDirectory(w.from)
	if err != nil {
		return err
	}
	w.start, err = root.Stat(".")
	_ = root.Close() // nothing was written through it
	if err != nil {
		return err
	}
	w.list = oneSource(w.from, w.into)
	if err := w.patterns.apply(&e.Terminal, w.list); err != nil {
		return err
	}
	rules, err := transfer.NewRules(w.list.sources[0].Exclude, w.from, nil, databaseDirs(e, w.file))
	if err != nil {
		return err
	}
	dismissing, dismiss := context.WithCancel(ctx)
	defer dismiss()
	w.session = WatchSession{Env: e, File: w.file, Dismissing: dismissing}
	err = watch.Run(ctx, watch.Options{
		Rescan: watch.SystemRescan(),
		Dir:    w.from, Skip: w.skipFilter(rules, e.IndexDir), Quiet: w.quietTime, Most: max(maxWatchDelay, w.quietTime), Retry: watchRetry, Now: e.Now,
	}, func(ctx context.Context, b watch.Batch) ([]string, error) { return w.importBatch(ctx, e, b) })
	dismiss()
	err = cmp.Or(err, w.session.Wait())
	if limit, ok := errors.AsType[*watch.LimitError](err); ok {
		return fmt.Errorf("%w (such as: sysctl %s=1048576), with --exclude", limit, limit.Limit)
	}
	if ctx.Err() != nil && isInterruption(err) {
		e.Notice("interrupted during the first scan; what was read is stored, and the next watch continues from there")
		return nil
	}
	return err
}

func isInterruption(err error) bool {
	return errors.Is(err, context.Canceled) || errors.Is(err, stardust.StatusCanceled)
}

// skipFilter returns a filter for paths not worth a batch: excluded paths, files that
// exports are writing, and the database and the indexes, which change with every batch.
func (w *watchCommand) skipFilter(rules *ignore.Rules, indexes string) func(string, bool) bool {
	own := make(map[string]bool)
	file, dir := localfs.Resolved(w.file), localfs.Resolved(w.from)
	for _, suffix := range append(container.AuxiliarySuffixes(), "") {
		own[file+suffix] = true
	}
	return func(path string, directory bool) bool {
		if path == "." {
			return false
		}
		name := path[strings.LastIndexByte(path, '/')+1:]
		if own[filepath.Join(dir, filepath.FromSlash(path))] || !directory && localfs.IsTemporary(name) {
			return true
		}
		if fileindex.IsName(name) && indexes != "" && filepath.Dir(filepath.Join(dir, filepath.FromSlash(path))) == localfs.Resolved(indexes) {
			return true
		}
		return rules.MatchAny(path, directory)
	}
}

// hasHardLinks reports whether a file at one of the paths has other names, which change with it
// and get no event.
func hasHardLinks(root *os.Root, paths []string) bool {
	return slices.ContainsFunc(paths, func(path string) bool {
		info, err := root.Lstat(filepath.FromSlash(path))
		return err == nil && localfs.HasOtherNames(info)
	})
}

// importBatch opens the database and imports one batch of changes. It returns the paths to look at again.
func (w *watchCommand) importBatch(ctx context.Context, e *cli.Env, b watch.Batch) (again []string, err error) {
	root, err := cli.OpenLocalDirectory(w.from)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	now, err := root.Stat(".")
	if err == nil && !os.SameFile(w.start, now) {
		err = ui.About(ui.Quote(w.from), errors.New("was replaced by another directory, which is not stored"))
	}
	if err != nil {
		return nil, err
	}
	if w.last != nil && !e.UsesBucket(w.file) {
		if _, err := os.Stat(w.file); cli.IsMissing(err) {
			return nil, ui.About(ui.Quote(w.file), errors.New("the database was moved or removed; what changed since the last batch is not stored"))
		}
	}
	err = w.session.Run(ctx, w.last == nil, func(s *open.Session) error {
		s = &open.Session{DB: s.DB, Tree: s.Tree.WithContext(ctx), File: s.File} // the session may date from an earlier batch, with that batch's context
		b.All = b.All || hasHardLinks(root, b.Paths)
		again, err = w.store(ctx, e, s, b)
		if err == nil {
			w.expiry.apply(ctx, e, s.DB)
		}
		return err
	})
	var busy *stardust.Error
	if errors.As(err, &busy) && busy.Code == stardust.CodeInUse || errors.Is(err, holder.ErrEnded) {
		e.Notice("%s; trying again", ui.Explain(err))
		return nil, fmt.Errorf("%w: %w", watch.ErrLater, err)
	}
	return again, err
}

// store imports a batch as one run, and returns the paths of the files that kept changing.
func (w *watchCommand) store(ctx context.Context, e *cli.Env, s *open.Session, b watch.Batch) (again []string, err error) {
	options := w.options(e)
	if w.last != nil { // after the first batch, the directory may well become empty, and the warnings have been given
		options.Guards.AllowEmpty, options.Guards.Warning = true, func(error) {}
		options.Guards.SpareOtherHosts, options.Guards.Strict = true, false
	}
	if err := checkNoFileInPath(s, w.into); err != nil {
		return nil, err
	}
	before, err := s.DB.Snapshot()
	if err != nil {
		return nil, err
	}
	another, err := w.isDatabaseReplaced(s.File, before.Revision())
	if err != nil {
		return nil, err
	}
	all := b.All || another
	if !all {
		options.Only = w.treePaths(b.Paths)
	}
	show := w.problemPrinter(e.NewBar("watch", 0))
	options.Problem = func(p stardust.Problem) {
		if errors.Is(p.Err, transfer.ErrChanged) {
			again = append(again, p.Path)
			return
		}
		show(p)
	}
	report, err := s.Tree.ImportSources(ctx, w.list.sources, options)
	err = UnlessIncomplete(err) // the failures are printed, and the watch goes on
	w.revision = max(report.Revision, before.Revision())
	if err == nil && (all || report.Revision != before.Revision()) {
		w.printOutcome(e, report, len(again))
	}
	return again, err
}

// treePaths returns where paths in the watched directory go. The result is never nil, which would mean all.
func (w *watchCommand) treePaths(paths []string) []string {
	treePaths := make([]string, len(paths))
	for i, p := range paths {
		treePaths[i] = path.Join(transfer.LocalForm(w.into), p)
	}
	return treePaths
}

// isDatabaseReplaced reports whether another database (such as a backup) has replaced the one the
// last batch used: it may lack anything, so that everything must be looked at.
func (w *watchCommand) isDatabaseReplaced(file string, revision int64) (bool, error) {
	now, err := os.Stat(file)
	if err != nil {
		return false, err
	}
	another := w.last != nil && (!os.SameFile(w.last, now) || revision < w.revision)
	w.last = now
	return another, nil
}

// printOutcome prints the outcome of a batch, at once.
func (w *watchCommand) printOutcome(e *cli.Env, r *stardust.TransferReport, changing int) {
	if w.json {
		_ = e.PrintJSON(newTransferOutcome(r)) // a broken pipe is reported when the command ends
	} else {
		e.Printf("Revision %d: %d new, %d changed, %d moved, %d removed, %d failed.\n",
			r.Revision, r.Created, r.Updated, r.Moved, r.Removed, r.Failed-int64(changing))
	}
	_ = e.Out.Flush() // a broken pipe is reported when the command ends
}

// WatchSession opens the database for a batch of watch, and closes it afterward. Commands that
// began to write through it meanwhile keep it open. Later batches then use it as it is, so that no
// guest can hold them up. Only one goroutine may use it at a time.
type WatchSession struct {
	Env        *cli.Env
	File       string
	Dismissing context.Context //nolint:containedctx // outlives the batches; guests are disconnected when it ends

	// While the database is open:
	batches chan watchBatch
	closed  chan error // gets the error of opening or closing the database
}

type watchBatch struct {
	store func(*open.Session) error
	done  chan error
}

// Run calls store with the open database. It may also return the error of closing the database after the previous
// batch.
func (w *WatchSession) Run(ctx context.Context, create bool, store func(*open.Session) error) error {
	batch := watchBatch{store, make(chan error, 1)}
	for {
		if w.closed == nil {
			w.open(ctx, create)
		}
		select {
		case w.batches <- batch:
			return <-batch.done
		case err := <-w.closed:
			w.closed = nil
			if err != nil {
				return err
			}
		}
	}
}

// open begins to open the database, which then waits for its first batch.
func (w *WatchSession) open(ctx context.Context, create bool) {
	batches, closed := make(chan watchBatch), make(chan error, 1)
	w.batches, w.closed = batches, closed
	go func() {
		closed <- w.Env.WriteForOthers(ctx, w.File, create, 0, func(s *open.Session) error {
			w.serve(context.WithoutCancel(ctx), s, batches)
			return nil
		})
	}()
}

// serve stores the first batch, and further ones for as long as other commands write through this
// process.
func (w *WatchSession) serve(ctx context.Context, s *open.Session, batches <-chan watchBatch) {
	defer open.LeaveAfter(w.Dismissing, 0, s.DB)()
	dismiss := w.Env.AcceptGuests(ctx, s.DB)
	store := func(batch watchBatch) { batch.done <- open.OnFullDisk(w.File, batch.store(s)) }
	store(<-batches)
	left := make(chan struct{})
	go func() {
		dismiss(w.Dismissing)
		close(left)
	}()
	for {
		select {
		case batch := <-batches:
			store(batch)
		case <-left:
			return
		}
	}
}

// Wait returns once the database is closed. If other commands are writing through this process, the
// database stays open until they finish or w.dismissing ends.
func (w *WatchSession) Wait() error {
	if w.closed == nil {
		return nil
	}
	return <-w.closed
}

// The pace at which watch applies the retention policy.
const (
	expiryPauseFactor = 4                // the pause after applying the policy, as a multiple of the time that took
	expiryWarning     = 10 * time.Minute // the least time between two warnings
)

// retentionRunner applies the stored retention policy after the batches of the watch command, which has the
// database open only during a batch.
type retentionRunner struct{ next, nextWarning time.Time }

func (x *retentionRunner) apply(ctx context.Context, e *cli.Env, db *stardust.DB) {
	began := e.Now()
	if began.Before(x.next) {
		return
	}
	err := (*core.DB)(db).Expire(ctx, &core.MaintainOptions{Zone: time.Local, Logger: e.ServiceLogger()})
	now := e.Now()
	x.next = now.Add(expiryPauseFactor * now.Sub(began))
	if err == nil || ctx.Err() != nil || now.Before(x.nextWarning) {
		return
	}
	e.ServiceLogger().Warn("the retention policy is not applied", "reason", ui.Explain(err))
	x.nextWarning = now.Add(expiryWarning)
}
