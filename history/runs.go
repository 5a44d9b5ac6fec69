package history

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/stardustdb/stardust"
)

// Entry is a line of the log: a commit, or all commits of one run.
type Entry struct {
	// Transaction is the last of them, and Run what it says of its run, if it has one.
	Transaction stardust.Transaction
	Run         *stardust.Run
	// Changes are those of all of them.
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
		err := o.each(ctx, db, func(entry Entry) bool { return yield(entry, nil) })
		if err != nil {
			yield(Entry{}, err)
		}
	}
}

// each calls yield with each entry, until that returns false.
func (o *LogOptions) each(ctx context.Context, db *stardust.DB, yield func(Entry) bool) error {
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
	err = cmp.Or(err, o.narrow(ctx, db, l.runs))
	if err != nil {
		return err
	}
	var waiting *Entry // for the time of the next commit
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
		if !o.hasEntry(&t, l.runs) {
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

// hasEntry reports whether an entry ends with a commit.
func (o *LogOptions) hasEntry(t *stardust.Transaction, runs runIndex) bool {
	return o.Commits || !t.Forgotten && runs.endsWith(t.ID)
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

// narrow raises From to the end of the first of the last entries. It looks further and further
// back, so it reads commits in proportion to those entries.
func (o *LogOptions) narrow(ctx context.Context, db *stardust.DB, runs runIndex) error {
	if o.Last == 0 {
		return nil
	}
	for span := int64(min(o.Last, 1<<20)) * 4; ; span *= 4 {
		from := max(o.From, o.Until-span)
		var ends []int64
		for t, err := range between(db, from-1, o.Until) {
			err = cmp.Or(err, ctx.Err())
			if err != nil {
				return err
			}
			if o.hasEntry(&t, runs) {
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
