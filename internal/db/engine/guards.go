package engine

import (
	"cmp"
	"context"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/db/retain"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/importer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// An import or export has guards, which look for signs that it would delete files by mistake. The methods below
// give the guards what they need from the database. Most methods ignore damage, which the transfer itself will
// report.

// ImportHostAndSeries returns the host and the series name that an import records. They come from the run in ctx, if
// there is one, and otherwise from the arguments. An empty host means this machine.
func (e *Engine) ImportHostAndSeries(ctx context.Context, host, series string) (string, string) {
	run := e.Queue.RunOf(ctx)
	if run != nil {
		return run.HostAndSeries()
	}
	own, _ := os.Hostname() // without a host name, the run records none
	return cmp.Or(host, own), series
}

// ImportJobs returns the import jobs of all machines, for [importer.Guard.Jobs]. The series with the given name is
// attributed to the given host, whichever machine it ran on.
func (e *Engine) ImportJobs(ctx context.Context, host, name string) (jobs []importer.Job, _ error) {
	add := func(job importer.Job, series, path string) {
		if name != "" && series == name {
			job.Host = host
		}
		job.Path = transfer.LocalForm(path)
		jobs = append(jobs, job)
	}
	err := e.Catalog.Read(ctx, catalog.LatestRevision, func(view *catalog.View) error {
		rows, err := tree.RunRows(view)
		if err != nil {
			return err
		}
		series, errSeries := listSeries(view, rows)
		for _, s := range series {
			if !s.Put {
				add(importer.Job{Host: s.Host, Series: true}, s.Name, s.Destination())
			}
		}
		imports, err := tree.LastImports(view, rows)
		for _, one := range imports {
			add(importer.Job{Host: one.Host, Newest: one.Revision, Deletes: !one.Adds}, one.Series, one.Path)
		}
		return cmp.Or(errSeries, err)
	})
	return jobs, err
}

// listSeries returns the series of the runs that are kept. It reads only the times of named series, since their newest
// runs give them their hosts and paths.
func listSeries(v *catalog.View, rows []tree.RunRow) ([]retain.Series, error) {
	gaps, err := v.Gaps()
	runs, history := runsOf(rows)
	for _, revision := range slices.Sorted(maps.Keys(runs)) {
		commit := retain.Commit{ID: revision, Run: runs[revision]}
		if gaps.Has(revision) {
			continue
		}
		if err == nil && commit.Run.Finished && commit.Run.Series != "" {
			commit.Time, _, err = v.CommitTime(revision)
		}
		history.Commits = append(history.Commits, commit)
	}
	return retain.ListSeries(history), err
}

// HasFileChangedBetween reports whether a file at or beneath a path has a revision above after, and
// not above upTo. The path is in its local form, as [transfer.LocalForm] returns it.
func (e *Engine) HasFileChangedBetween(ctx context.Context, path string, after, upTo int64) bool {
	inRange := func(n *catalog.Node) bool { return n.File && after < n.Revision && n.Revision <= upTo }
	read := tree.Reader(func(fn func(*catalog.View) error) error { return e.Catalog.Read(ctx, catalog.LatestRevision, fn) })
	var top catalog.Node
	err := read(func(view *catalog.View) error {
		names, err := tree.SplitPath(transfer.StoredForm(path))
		if err == nil {
			top, err = tree.At(view, path, names)
		}
		return err
	})
	if err != nil || top.File {
		return err == nil && inRange(&top)
	}
	for step, err := range read.Walk(top.Entity) {
		if err == nil && inRange(step.Node) {
			return true
		}
	}
	return false
}

// LastImportTimes returns when each directory was last imported into, by the local form of its path.
func (e *Engine) LastImportTimes(ctx context.Context) map[string]time.Time {
	times := make(map[string]time.Time)
	_ = e.Catalog.Read(ctx, catalog.LatestRevision, func(view *catalog.View) error {
		rows, err := tree.RunRows(view)
		if err != nil {
			return err
		}
		imports, err := tree.LastImports(view, rows)
		for _, one := range imports {
			path := transfer.LocalForm(one.Path)
			at, _, _ := view.CommitTime(one.Revision)
			if at.After(times[path]) {
				times[path] = at
			}
		}
		return err
	})
	return times
}

// OwnDirectories returns the local directories among given and among the database's remotes. It skips those that do
// not exist.
func (e *Engine) OwnDirectories(ctx context.Context, given []string) (dirs []string) {
	var origin catalog.Origin
	_ = e.Catalog.Read(ctx, catalog.LatestRevision, func(view *catalog.View) (err error) {
		origin, _, err = view.Origin()
		return err
	})
	pushed, _ := e.Container.PushedRemotes()
	for _, location := range slices.Concat(given, pushed, []string{origin.URL}) {
		dir := localfs.DirOf(location)
		if dir != "" {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}
