package history

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/history/reads"
)

// Entry is a line of the log: a commit, or all commits of one run.
type Entry struct {
	// Transaction is the entry's last commit. Run describes that commit's run, or is nil.
	Transaction stardust.Transaction
	Run         *stardust.Run
	// Changes are the changes of all the entry's commits.
	Changes Changes
	// Next is the time of the following commit, zero if there is none.
	Next time.Time
}

// LogOptions select the entries of [Log]. A nil pointer means the zero value.
type LogOptions struct {
	// From is the first revision, and Until the last; zero means no bound.
	From, Until int64
	// Last, if not zero, keeps that many of the newest entries; the others are not read.
	Last int
	// Commits gives each commit an entry of its own. Otherwise the entries are those of [Runs], and what remains of
	// forgotten commits is counted with the next kept one.
	Commits bool
	// Limit bounds the changes that an entry lists; zero lists all.
	Limit int
}

// Log yields what was done to a database, the oldest first. It ends at the first error, which
// is one of [stardust.DB.Transactions] or [ChangesOf]. It is safe for concurrent use.
func Log(ctx context.Context, db *stardust.DB, options *LogOptions) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		var o LogOptions
		if options != nil {
			o = *options
		}
		err := o.eachEntry(ctx, db, func(entry Entry) bool { return yield(entry, nil) })
		if err != nil {
			yield(Entry{}, err)
		}
	}
}

// eachEntry calls yield with each entry, until that returns false.
func (o *LogOptions) eachEntry(ctx context.Context, db *stardust.DB, yield func(Entry) bool) error {
	latest, err := db.Snapshot()
	if err != nil {
		return err
	}
	o.Until = min(cmp.Or(o.Until, latest.Revision()), latest.Revision())
	l := runLog{db: db, options: ChangesOptions{Limit: o.Limit}}
	if !o.Commits {
		l.runs, err = db.RunRevisions()
		for revision, run := range l.runs { // a run that goes on after Until ends there
			after, _ := slices.BinarySearch(run, o.Until+1)
			l.runs[revision] = run[:after]
		}
	}
	err = cmp.Or(err, o.narrowToLast(ctx, db, l.runs))
	if err != nil {
		return err
	}
	var waiting *Entry // an entry that is held back until the next commit's time is known
	for t, err := range db.Transactions(o.From) {
		if waiting != nil {
			waiting.Next = t.Time
			if !yield(*waiting) {
				return nil
			}
			waiting = nil
		}
		if err != nil || t.ID > o.Until {
			return err
		}
		if !o.endsEntry(&t, l.runs) {
			continue
		}
		entry := RunEntry{Entry: Entry{Transaction: t, Run: t.Run()}}
		if o.Commits {
			err = entry.add(ctx, db, &t, l.options)
		} else {
			err = l.addChanges(ctx, &entry)
		}
		if err != nil {
			return err
		}
		_, gone := db.AsOf(t.ID) // a forget may have come since the commit was read, and left only some changes
		entry.Transaction.Forgotten = t.Forgotten || errors.Is(gone, stardust.StatusNotFound)
		waiting = &entry.Entry
	}
	if waiting != nil {
		yield(*waiting)
	}
	return nil
}

// endsEntry reports whether commit t is the last commit of a log entry.
func (o *LogOptions) endsEntry(t *stardust.Transaction, runs runIndex) bool {
	return o.Commits || !t.Forgotten && runs.isLastOfRun(t.ID)
}

// add adds the changes of one of the entry's transactions.
func (e *Entry) add(ctx context.Context, db *stardust.DB, t *stardust.Transaction, o ChangesOptions) error {
	limit := o.Limit
	remaining := limit - len(e.Changes.List)
	if limit != 0 {
		remaining = max(remaining, 1)
	}
	more, err := ChangesOf(ctx, db, t, &ChangesOptions{Scope: o.Scope, Limit: max(remaining, 0)})
	if err != nil {
		return err
	}
	if limit == 0 || len(e.Changes.List) < limit {
		e.Changes.addAttributes(more.Attributes)
	}
	more.Attributes = e.Changes.Attributes
	for action, n := range e.Changes.Counts {
		more.Counts[action] += n
	}
	more.List, more.Total = append(e.Changes.List, more.List...), more.Total+e.Changes.Total
	if limit != 0 {
		more.List = more.List[:min(limit, len(more.List))]
	}
	e.Changes = more
	return nil
}

// narrowToLast raises o.From so that only the newest o.Last entries remain. It searches backward in growing steps, so the
// commits that it reads are in proportion to those entries.
func (o *LogOptions) narrowToLast(ctx context.Context, db *stardust.DB, runs runIndex) error {
	if o.Last == 0 {
		return nil
	}
	for span := int64(min(o.Last, 1<<20)) * 4; ; span *= 4 {
		from := max(o.From, o.Until-span)
		var ends []int64
		for t, err := range transactionsBetween(db, from-1, o.Until) {
			err = cmp.Or(err, ctx.Err())
			if err != nil {
				return err
			}
			if o.endsEntry(&t, runs) {
				ends = append(ends, t.ID)
			}
		}
		if len(ends) >= o.Last {
			o.From = ends[len(ends)-o.Last]
			return nil
		}
		if from == o.From {
			return nil
		}
	}
}

const (
	// maxScopeVersions bounds the versions that Commits reads to find a scope's revisions.
	// For a scope with more, it goes through the log.
	maxScopeVersions = 20_000
	// logPage is how many transactions are in memory when going through the log backward.
	logPage = 128
)

// Commit is a transaction with what it did.
type Commit struct {
	Transaction stardust.Transaction
	Changes     Changes
}

// Commits yields the commits before a revision that may have changed a scope, the newest first.
// Those that did not have no changes; they are yielded so that the caller can bound the work,
// which for a scope of few versions does not depend on what was committed elsewhere.
//
// It ends at the first error, which is one of [stardust.DB.Transactions] or [ChangesOf]. It is
// safe for concurrent use.
func Commits(ctx context.Context, db *stardust.DB, before int64, options *ChangesOptions) iter.Seq2[Commit, error] {
	return func(yield func(Commit, error) bool) {
		transactions := transactionsBackward(ctx, db, before)
		if options != nil && absolutePath(options.Scope.Path) != "" {
			revisions, all, err := revisionsBeneath(db.Tree().WithContext(ctx), options.Scope.Path)
			if err != nil {
				yield(Commit{}, err)
				return
			}
			if all {
				n, _ := slices.BinarySearch(revisions, before)
				transactions = transactionsBackwardAmong(db, revisions[:n])
			}
		}
		for t, err := range transactions {
			c := Commit{Transaction: t}
			if err == nil {
				c.Changes, err = ChangesOf(ctx, db, &t, options)
			}
			if !yield(c, err) || err != nil {
				return
			}
		}
	}
}

// revisionsBeneath returns the revisions that began or ended a version at or beneath a path, in order. all is false
// if it gave up after maxScopeVersions.
func revisionsBeneath(tree stardust.Tree, path string) (revisions []int64, all bool, err error) {
	tree, unpin, err := tree.Pin()
	if err != nil {
		return nil, false, err
	}
	defer unpin()
	top, err := tree.PathHistory(0, path)
	found, read := make(map[int64]bool), 0
	for stack := []stardust.PathHistory{top}; err == nil && len(stack) > 0; {
		past := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		versions := past.Versions()
		for _, v := range versions {
			found[v.Since], found[v.Until] = true, true
		}
		if !slices.ContainsFunc(versions, isDirectory) {
			continue
		}
		for child, err := range past.Children("") {
			if read += len(child.Versions()); err != nil || read > maxScopeVersions {
				return nil, false, err
			}
			stack = append(stack, child)
		}
	}
	delete(found, 0)
	return slices.Sorted(maps.Keys(found)), err == nil, err
}

func isDirectory(v stardust.PathVersion) bool { return v.Record.Kind == stardust.KindDirectory }

// transactionsBackwardAmong yields the transactions of some revisions, the last first.
func transactionsBackwardAmong(db *stardust.DB, revisions []int64) iter.Seq2[stardust.Transaction, error] {
	return func(yield func(stardust.Transaction, error) bool) {
		for _, revision := range slices.Backward(revisions) {
			if t, err := reads.TransactionAt(db, revision); (err != nil || t.ID != 0) && !yield(t, err) {
				return
			}
		}
	}
}

// transactionsBackward yields the transactions before a revision, the last first.
func transactionsBackward(ctx context.Context, db *stardust.DB, before int64) iter.Seq2[stardust.Transaction, error] {
	return func(yield func(stardust.Transaction, error) bool) {
		// Entities take numbers too, and forgetting leaves gaps, so a span may be empty.
		for end, span := before, int64(logPage); end > 1; {
			from := max(1, end-span)
			var page []stardust.Transaction
			for t, err := range db.Transactions(from) {
				if err == nil {
					err = ctx.Err()
				}
				if err != nil {
					yield(t, err)
					return
				}
				if t.ID >= end {
					break
				}
				if page = append(page, t); len(page) > logPage {
					from, page = page[0].ID+1, page[1:]
				}
			}
			for _, t := range slices.Backward(page) {
				if !yield(t, nil) {
					return
				}
			}
			if end, span = from, span*2; len(page) > logPage/2 {
				span = logPage
			}
		}
	}
}
