package core

import (
	"cmp"
	"context"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// RunOptions describe a run: the commits of one command or job, which retention counts as a unit. A nil pointer
// means the zero value.
type RunOptions struct {
	// Command names the kind of run, such as "import".
	Command string
	// Sources describe where the run's files come from. The first 64 are recorded.
	Sources []string
	// Destinations are the directories in the tree that the run brings up to date. Runs with the same Host,
	// source and destination form a stardust.Series. Retention counts a run without destinations like a standalone commit. If there
	// are more than 64, the deepest are replaced by their parent directories until at most 64 are left.
	Destinations []string
	// Host names the machine that makes the run. Empty means this machine's host name.
	Host string
	// Stepwise declares that each commit leaves a complete state, as when files are removed one by one. The run
	// then counts even if it is interrupted, and needs no extra commit to finish. Stepwise runs that put to the
	// same path form a Series; only the first 16 paths of each run count.
	Stepwise bool
	// Time, if not zero, is recorded as the time of the run's commits, for example for a backup that was made
	// earlier.
	Time time.Time
	// Series, if not empty, names the job: all runs with this name form one stardust.Series, whatever their hosts and
	// paths. The name has at most 255 bytes, and must not have the form /PATH or HOST:/PATH.
	Series string
	// Files are paths that a Stepwise run records as put, whatever it actually writes, for example when it replays
	// another run.
	Files []string
}

// maxRunPaths limits the number of sources, and of destinations, that a run records, because every commit of the
// run repeats them.
const maxRunPaths = 64

// Run calls fn, and groups the commits that fn makes with the given context (see [Tree.WithContext]) into one run.
// If fn returns nil, the run is marked as finished. That takes an extra commit, unless an import's last commit has
// already finished the run. stardust.DB.Forget counts finished runs, and keeps only the last revision of each.
//
// A run that changes nothing is recorded only if another job has stored its files first: see docs/reference/retention.md.
// Imports create a run automatically. Within another run, Run only calls fn.
//
// Run returns fn's error; StatusInvalidArgument for a destination or file that is not a valid path, or for an
// invalid Series; and the errors of a commit. It is safe for concurrent use.
func (db *DB) Run(ctx context.Context, options *RunOptions, fn func(context.Context) error) error {
	const op = "run"
	ctx, run, isNew, err := db.JoinOrBeginRun(ctx, *cmp.Or(options, new(RunOptions)))
	if err != nil {
		return WithOp(op, err)
	}
	if err := fn(ctx); err != nil || !isNew {
		return err
	}
	return db.RunCancelableCall(ctx, op, func(ctx context.Context) error {
		_, err := run.Finish(ctx)
		return err
	})
}

// JoinOrBeginRun returns the run that ctx carries. If ctx has none, it begins a run, reports isNew, and returns a
// context that carries the new run.
func (db *DB) JoinOrBeginRun(ctx context.Context, o RunOptions) (_ context.Context, run *commit.Run, isNew bool, err error) {
	if err := db.CheckWritable(); err != nil {
		return ctx, nil, false, err
	}
	if run := db.Engine().Queue.RunOf(ctx); run != nil {
		return ctx, run, false, nil
	}
	if o.Series != "" {
		if err := retain.CheckName(o.Series); err != nil {
			return ctx, nil, false, InvalidArgument("Series: %v", err)
		}
	}
	info := tree.RunInfo{Command: o.Command, Host: o.Host, Series: o.Series, Stepwise: o.Stepwise, Date: o.Time}
	if info.Host == "" {
		info.Host, _ = os.Hostname() // on failure the host stays empty, and the run belongs to every host's series
	}
	for _, source := range o.Sources[:min(len(o.Sources), maxRunPaths)] {
		info.Sources = append(info.Sources, localname.Stored(source))
	}
	for _, path := range o.Destinations {
		path, err := CanonicalPath("Destinations", path)
		if err != nil {
			return ctx, nil, false, err
		}
		info.Destinations = append(info.Destinations, path)
	}
	info.Destinations = collapseToParentDirs(info.Destinations)
	for _, path := range o.Files {
		path, err := CanonicalPath("Files", path)
		if err != nil {
			return ctx, nil, false, err
		}
		info.AddFile(path)
	}
	ctx, run = db.Engine().Queue.NewRun(ctx, info)
	return ctx, run, true, nil
}

// collapseToParentDirs sorts paths and removes duplicates. While there are more than maxRunPaths, it replaces the
// deepest paths by their parent directories, so that /etc and a thousand home directories become /etc and /home.
func collapseToParentDirs(paths []string) []string {
	for {
		slices.Sort(paths)
		paths = slices.Compact(paths)
		if len(paths) <= maxRunPaths {
			return paths
		}
		deepest := 0
		for _, p := range paths {
			deepest = max(deepest, strings.Count(p, "/"))
		}
		for i, p := range paths {
			if strings.Count(p, "/") == deepest {
				paths[i] = path.Dir(p)
			}
		}
	}
}

// CanonicalPath returns path in the form that runs and policies record: one leading slash, and no doubled or
// trailing slashes. option names the argument in an error.
func CanonicalPath(option, path string) (string, error) {
	names, err := tree.SplitPath(path)
	if err != nil {
		return "", tree.Within(option, err)
	}
	return "/" + strings.Join(names, "/"), nil
}

// FinishedRun is a run whose last revision can be read.
type FinishedRun struct {
	Revision int64
	// Time is the time by which [DB.RevisionAt] finds the run. For a replayed run, that is the time of the replay.
	Time time.Time
}

// FinishedRuns returns the finished runs that were not forgotten, oldest first. Standalone commits and stepwise
// runs are not included. It returns StatusClosed after Close.
func (db *DB) FinishedRuns() (runs []FinishedRun, err error) {
	err = db.ViewLatest(context.Background(), true, func(v *catalog.View) error {
		rows, err := tree.RunRows(v)
		gaps, failed := v.Gaps()
		if err := cmp.Or(err, failed); err != nil {
			return err
		}
		for _, row := range rows {
			if row.Finished && !row.Stepwise && !gaps.Has(row.Revision) {
				at, _, err := v.CommitTime(row.Revision)
				if err != nil {
					return err
				}
				runs = append(runs, FinishedRun{row.Revision, at})
			}
		}
		return nil
	})
	slices.SortFunc(runs, func(a, b FinishedRun) int { return cmp.Compare(a.Revision, b.Revision) })
	return slices.CompactFunc(runs, func(a, b FinishedRun) bool { return a.Revision == b.Revision }), WithOp("runs", err)
}

// UnfinishedRuns returns the directories whose last run had not finished at a revision, in the
// order of their paths. It returns the errors of stardust.DB.AsOf.
func (db *DB) UnfinishedRuns(revision int64) (runs []tree.UnfinishedRun, err error) {
	err = db.View(context.Background(), revision, true, func(v *catalog.View) (err error) {
		runs, err = tree.UnfinishedRuns(v, revision)
		return err
	})
	return runs, WithOp("runs", err)
}

// RunIndex returns an empty index of the runs up to a revision.
func (db *DB) RunIndex(until int64) *tree.RunIndex { return tree.NewRunIndex(db.readLocal, until) }
