package history

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/inside"
)

// The log by whole runs.
//
// The problem: other writers' commits may come between those of a run. A run may end far from the
// last commit that a scope sees. And a forgotten commit has no state that could be shown.
//
// So each commit is listed under one kept revision, called its end. To find it, take the first kept revision at
// or after the commit. If that belongs to a run, take the run's last revision. Entries are ordered and paged by their ends.

// RunEntry is a whole run, a commit that stands alone, or a revision with a tag. Its Next is not set.
type RunEntry struct {
	Entry
	// First is the revision of its first commit.
	First int64
	// Tags name its last revision, if the scope's node was there then.
	Tags []string
}

// Runs is [Commits] with one entry for all commits of a run. It yields those that end before a revision,
// or all for zero. What remains of forgotten commits is counted with the next kept one.
func Runs(ctx context.Context, db *stardust.DB, before int64, options *ChangesOptions) iter.Seq2[RunEntry, error] {
	return func(yield func(RunEntry, error) bool) {
		l := runLog{db: db, options: *cmp.Or(options, new(ChangesOptions)), tags: make(map[int64][]string)}
		ends, err := l.candidateTransactions(ctx, before)
		if err != nil {
			yield(RunEntry{}, err)
			return
		}
		for t, err := range ends {
			entry := RunEntry{Entry: Entry{Transaction: t, Run: t.Run()}, First: t.ID}
			if err == nil && !t.Forgotten {
				err = cmp.Or(l.addChanges(ctx, &entry), l.addTags(ctx, &entry))
			}
			if !yield(entry, err) || err != nil {
				return
			}
		}
	}
}

// runLog holds the runs and tags that one call of Runs or Log needs to build its entries.
type runLog struct {
	db      *stardust.DB
	options ChangesOptions
	runs    runIndex
	tags    map[int64][]string
}

// runIndex maps each revision of a run to all revisions of that run; see [stardust.DB.RunRevisions].
type runIndex map[int64][]int64

// revisionsOfRun returns all revisions of the run that a revision belongs to. For a commit outside a run it returns only that
// revision.
func (r runIndex) revisionsOfRun(revision int64) []int64 {
	if r[revision] == nil {
		return []int64{revision}
	}
	return r[revision]
}

// runID returns the id of a commit's run or burst, or "" if the commit stands alone.
func runID(t *stardust.Transaction) string {
	run := t.Run()
	if run == nil {
		return inside.Functions[*stardust.DB]().Burst(t).ID
	}
	return run.ID
}

// candidateTransactions reads the runs and tags, and returns the transactions that may have an entry, the last first.
func (l *runLog) candidateTransactions(ctx context.Context, before int64) (iter.Seq2[stardust.Transaction, error], error) {
	latest, errLatest := l.db.Snapshot()
	tags, errTags := l.db.Tags()
	runs, errRuns := l.db.RunRevisions()
	if err := cmp.Or(errLatest, errTags, errRuns); err != nil {
		return nil, err
	}
	l.runs = runs
	for _, tag := range tags {
		l.tags[tag.Revision] = append(l.tags[tag.Revision], tag.Name)
	}
	if before == 0 { // a run may have gone on since the snapshot
		before = slices.Max(slices.AppendSeq([]int64{latest.Revision()}, maps.Keys(runs))) + 1
	}
	if absolutePath(l.options.Scope.Path) == "" {
		return transactionsBackward(ctx, l.db, before), nil
	}
	revisions, all, err := revisionsBeneath(l.db.Tree().WithContext(ctx), l.options.Scope.Path)
	if err != nil || !all {
		return transactionsBackward(ctx, l.db, before), err
	}
	ends := slices.Collect(maps.Keys(l.tags))
	for _, revision := range revisions {
		kept, err := l.db.KeptFrom(revision)
		if err != nil {
			return nil, err
		}
		run := l.runs.revisionsOfRun(kept.Revision())
		ends = append(ends, run[len(run)-1])
	}
	slices.Sort(ends)
	n, _ := slices.BinarySearch(ends, before)
	return transactionsBackwardAmong(l.db, slices.Compact(ends[:n])), nil
}

// isLastOfRun reports whether a kept revision is the last of its run, or stands alone.
func (r runIndex) isLastOfRun(revision int64) bool {
	run := r.revisionsOfRun(revision)
	return run[len(run)-1] == revision
}

// commitsOfRun yields a run's kept commits, each preceded by what remains of the forgotten commits
// before it. Together they lead from the kept state before the run to the kept state after it. The
// log and an undo both read a run this way. Commits up to the revision since are left out.
func commitsOfRun(db *stardust.DB, run []int64, since int64) iter.Seq2[stardust.Transaction, error] {
	return func(yield func(stardust.Transaction, error) bool) {
		for _, revision := range run {
			previous, err := db.KeptBefore(revision)
			if err != nil {
				yield(stardust.Transaction{}, err)
				return
			}
			for t, err := range transactionsBetween(db, max(previous.Revision(), since), revision) {
				if !yield(t, err) || err != nil {
					return
				}
			}
		}
	}
}

// addChanges adds to an entry the changes of all commits that are listed under it.
func (l *runLog) addChanges(ctx context.Context, e *RunEntry) error {
	if !l.runs.isLastOfRun(e.Transaction.ID) {
		return nil
	}
	for t, err := range commitsOfRun(l.db, l.runs.revisionsOfRun(e.Transaction.ID), l.options.Scope.Since) {
		if err == nil {
			err = e.add(ctx, l.db, &t, l.options)
		}
		if err != nil {
			return err
		}
		e.First = min(e.First, t.ID)
	}
	return nil
}

func (l *runLog) addTags(ctx context.Context, e *RunEntry) error {
	tags := l.tags[e.Transaction.ID]
	if tags == nil {
		return nil
	}
	then, err := l.db.KeptFrom(e.Transaction.ID)
	if err != nil {
		return err
	}
	view, err := l.options.Scope.view(ctx, then)
	if err != nil {
		return err
	}
	top, err := view.top()
	if top != nil {
		e.Tags = tags
	}
	return err
}

// transactionsBetween yields the transactions after one revision, up to and including another.
func transactionsBetween(db *stardust.DB, after, last int64) iter.Seq2[stardust.Transaction, error] {
	return func(yield func(stardust.Transaction, error) bool) {
		for t, err := range inside.Of(db).LocalTransactions(after + 1) {
			if t.ID > last || !yield(t, err) || t.ID == last {
				return
			}
		}
	}
}

// IsIncomplete reports whether a run at, above or beneath a path was unfinished at a revision.
// It returns the errors of [stardust.DB.AsOf], and is safe for concurrent use.
func IsIncomplete(db *stardust.DB, revision int64, path string) (bool, error) {
	runs, err := db.UnfinishedRuns(revision)
	return slices.ContainsFunc(runs, func(run stardust.UnfinishedRun) bool {
		_, above := Scope{Path: run.Destination}.relativePath(absolutePath(path))
		_, beneath := Scope{Path: path}.relativePath(absolutePath(run.Destination))
		return above || beneath
	}), err
}

// contextForRestore returns the context for edits that restore some paths to a revision. If a path was complete at that
// revision, the edits end the warning about an unfinished run at or beneath it.
func contextForRestore(ctx context.Context, db *stardust.DB, revision int64, paths []string) (context.Context, error) {
	now, err := db.Snapshot()
	if err != nil {
		return ctx, err
	}
	runs, err := db.UnfinishedRuns(now.Revision())
	if err != nil {
		return ctx, err
	}
	for _, run := range runs {
		if slices.ContainsFunc(paths, func(top string) bool { return isWithin(run.Destination, top) }) {
			paths = append(paths, run.Destination)
		}
	}
	var restored []string
	for _, path := range paths {
		incomplete, err := IsIncomplete(db, revision, path)
		if err != nil {
			return ctx, err
		}
		if !incomplete {
			restored = append(restored, cmp.Or(absolutePath(path), "/"))
		}
	}
	slices.Sort(restored)
	return tree.WithRestored(ctx, slices.Compact(restored)), nil
}

// contextForUndo returns the context for edits that undo a revision's run, so that they end the warning if that run is
// unfinished. before is the last kept revision before the run. The warning stays for destinations that are undone
// only in part, and for those that another run has written to since.
func contextForUndo(ctx context.Context, db *stardust.DB, before, revision int64, o *UndoOptions) (context.Context, error) {
	named, err := reads.TransactionAt(db, revision)
	undone := named.Run()
	if err != nil || !o.Run || undone == nil || len(undone.Destinations) == 0 {
		return ctx, err
	}
	paths := slices.DeleteFunc(undone.Destinations, func(path string) bool { return !isWithin(path, o.Scope.Path+"/"+o.Path) })
	for t, err := range inside.Of(db).LocalTransactions(before + 1) {
		if err != nil {
			return ctx, err
		}
		run := t.Run()
		if run == nil || run.ID == undone.ID {
			continue
		}
		for _, other := range run.Destinations {
			paths = slices.DeleteFunc(paths, func(path string) bool { return isWithin(other, path) || isWithin(path, other) })
		}
	}
	return contextForRestore(ctx, db, before, paths)
}

func isWithin(path, top string) bool {
	_, within := Scope{Path: top}.relativePath(absolutePath(path))
	return within
}
