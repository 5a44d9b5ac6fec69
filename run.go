package stardust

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

// RunOptions describe a run. A nil pointer means the zero value.
type RunOptions struct {
	// Command says what the run is, such as "import".
	Command string
	// Sources say where its files come from, for people. The first 64 are recorded.
	Sources []string
	// Destinations are the directories in the tree that it brings up to date. The runs with the
	// same Host and destination are a [Series]. A run without any counts as a single commit does.
	// Of more than 64, the deepest are replaced by the directories above them until 64 or fewer are left.
	Destinations []string
	// Host names the machine; empty means its host name.
	Host string
	// Stepwise says that each commit leaves a whole state, as when files are removed one by one.
	// The run then counts even if it is cut short, and takes no commit to finish. Runs of this
	// kind that put to the same path are a Series; of each run, the first 16 paths count.
	Stepwise bool
	// Time, if not zero, is the time of its commits, as for a backup that was made earlier.
	Time time.Time
	// Series, if not empty, names the job: the runs with this name are one [Series], whatever their
	// hosts and paths. It has at most 255 bytes, and looks like neither /PATH nor HOST:/PATH.
	Series string
	// Files are paths that a Stepwise run counts as put to, whatever it writes, as when it repeats another run.
	Files []string
}

// Run is what a commit says about the run that it is part of.
type Run struct {
	// ID is the same in all commits of a run.
	ID string `json:"id"`
	// Finished says that this commit completed the run.
	Finished     bool     `json:"finished"`
	Command      string   `json:"command,omitempty"`
	Host         string   `json:"host,omitempty"`
	Sources      []string `json:"sources,omitempty"`
	Destinations []string `json:"destinations,omitempty"`
	// The totals up to and including this commit: Nodes counts the files and directories that
	// were made, changed or removed, Bytes the new content as stored, and Failed the things
	// that an import could not bring.
	Commits int64 `json:"commits"`
	Nodes   int64 `json:"nodes"`
	Bytes   int64 `json:"bytes"`
	Failed  int64 `json:"failed,omitempty"`
	// Stepwise is that of [RunOptions]. Each commit of such a run is Finished.
	Stepwise bool `json:"stepwise,omitempty"`
	// Series is that of [RunOptions].
	Series string `json:"series,omitempty"`
	// Files are the first 16 paths that a stepwise run has put to.
	Files []string `json:"-"`
}

// maxRunPaths bounds the sources and the destinations that a run records: each of its commits repeats them.
const maxRunPaths = 64

// Run calls fn, and makes one run of the commits that it makes with the context that it is
// given, as through [Tree.WithContext]. If fn returns nil, the run is marked as finished,
// by a commit of its own unless an import's last one said so. [DB.Forget] counts finished
// runs, and keeps only their last revisions. A run that changes nothing is recorded only if another job has
// stored its files first: see docs/retention.md. Imports make a run by themselves. Within another run,
// Run only calls fn.
//
// It returns fn's error; StatusInvalidArgument for a destination or file that is no path, or a bad Series; and
// the errors of a commit. It is safe for concurrent use.
func (db *DB) Run(ctx context.Context, options *RunOptions, fn func(context.Context) error) error {
	const op = "run"
	ctx, run, isNew, err := db.joinRun(ctx, orZero(options))
	if err != nil {
		return withOp(op, err)
	}
	if err := fn(ctx); err != nil || !isNew {
		return err
	}
	return db.run(ctx, op, func(ctx context.Context) error {
		_, err := run.Finish(ctx)
		return err
	})
}

// joinRun returns the run that a context carries, or begins one.
func (db *DB) joinRun(ctx context.Context, o RunOptions) (_ context.Context, run *commit.Run, isNew bool, err error) {
	if err := db.writable(); err != nil {
		return ctx, nil, false, err
	}
	if run := db.engine().Queue.RunOf(ctx); run != nil {
		return ctx, run, false, nil
	}
	if o.Series != "" {
		if err := retain.CheckName(o.Series); err != nil {
			return ctx, nil, false, invalid("Series: %v", err)
		}
	}
	mark := tree.RunMark{Command: o.Command, Host: o.Host, Series: o.Series, Stepwise: o.Stepwise}
	if mark.Host == "" {
		mark.Host, _ = os.Hostname() // a run without one belongs to every host's series
	}
	for _, source := range o.Sources[:min(len(o.Sources), maxRunPaths)] {
		mark.Sources = append(mark.Sources, localname.Stored(source))
	}
	for _, path := range o.Destinations {
		path, err := runPath("Destinations", path)
		if err != nil {
			return ctx, nil, false, err
		}
		mark.Destinations = append(mark.Destinations, path)
	}
	mark.Destinations = fewDestinations(mark.Destinations)
	for _, path := range o.Files {
		path, err := runPath("Files", path)
		if err != nil {
			return ctx, nil, false, err
		}
		mark.AddFile(path)
	}
	ctx, run = db.engine().Queue.NewRun(ctx, mark, o.Time)
	return ctx, run, true, nil
}

// fewDestinations sorts paths and removes repeated ones. While there are too many, it replaces
// the deepest by their directories, so that /etc and a thousand homes become /etc and /home.
func fewDestinations(paths []string) []string {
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

// runPath returns the path of an option in the one form that runs and policies record.
func runPath(option, path string) (string, error) {
	names, err := tree.SplitPath(path)
	if err != nil {
		return "", tree.Within(option, err)
	}
	return "/" + strings.Join(names, "/"), nil
}

// Run returns what the commit says about its run, or nil for a commit that stands alone.
func (t *Transaction) Run() *Run {
	for _, f := range slices.Backward(t.Facts) {
		d, ok := f.Value.(*Document)
		if !ok || f.Entity != catalog.Root || !tree.IsRunAttribute(f.Attribute) {
			continue
		}
		text, err := d.JSON()
		m, bad := tree.ParseRunMark(text)
		if cmp.Or(err, bad) == nil {
			return &Run{m.ID, m.Finished, m.Command, m.Host, m.Sources, m.Destinations, m.Commits, m.Nodes, m.Bytes, m.Failed, m.Stepwise, m.Series, m.Files}
		}
	}
	return nil
}

// FinishedRun is a run whose last revision can be read.
type FinishedRun struct {
	Revision int64
	Time     time.Time
}

// FinishedRuns returns the finished runs that were not forgotten, the oldest first. Commits
// that stand alone and stepwise runs are not among them. It returns StatusClosed after Close.
func (db *DB) FinishedRuns() (runs []FinishedRun, err error) {
	err = db.viewLatest(context.Background(), true, func(v *catalog.View) error {
		rows, err := tree.RunRows(v)
		gaps, failed := v.Gaps()
		if err := cmp.Or(err, failed); err != nil {
			return err
		}
		for _, row := range rows {
			if row.Finished && !row.Stepwise && !gaps.Has(row.Revision) {
				at, _, err := v.Time(row.Revision)
				if err != nil {
					return err
				}
				runs = append(runs, FinishedRun{row.Revision, at})
			}
		}
		return nil
	})
	slices.SortFunc(runs, func(a, b FinishedRun) int { return cmp.Compare(a.Revision, b.Revision) })
	return slices.CompactFunc(runs, func(a, b FinishedRun) bool { return a.Revision == b.Revision }), withOp("runs", err)
}

// RunRevisions returns, for each kept revision of a run, all kept revisions of that
// run in order. They share one slice. It returns StatusClosed after Close, and is safe for concurrent use.
func (db *DB) RunRevisions() (map[int64][]int64, error) {
	byID, runs := make(map[string][]int64), make(map[int64][]int64)
	err := db.viewLatest(context.Background(), true, func(v *catalog.View) error {
		rows, err := tree.RunRows(v)
		gaps, failed := v.Gaps()
		for _, row := range rows {
			if !gaps.Has(row.Revision) {
				byID[row.ID] = append(byID[row.ID], row.Revision)
			}
		}
		return cmp.Or(err, failed)
	})
	for _, run := range byID {
		slices.Sort(run)
		run = slices.Compact(run)
		for _, revision := range run {
			runs[revision] = run
		}
	}
	return runs, withOp("runs", err)
}

// UnfinishedRun is a run that was cut short, or is still under way.
type UnfinishedRun struct {
	// Destination is the directory that may lack files, or hold a mix of old and new ones.
	Destination string
	// LastFinished is the last revision before it that finished a run into Destination, or restored it whole, and can
	// still be read. It is zero if there is none.
	LastFinished int64
}

// UnfinishedRuns returns the directories whose last run had not finished at a revision, in the
// order of their paths. It returns the errors of [DB.AsOf].
func (db *DB) UnfinishedRuns(revision int64) (runs []UnfinishedRun, err error) {
	err = db.view(context.Background(), revision, true, func(v *catalog.View) error {
		found, err := tree.UnfinishedRuns(v, revision)
		for _, run := range found {
			runs = append(runs, UnfinishedRun(run))
		}
		return err
	})
	return runs, withOp("runs", err)
}
