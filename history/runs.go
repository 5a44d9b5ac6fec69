package history

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/stardustdb/stardust"
)

// Entry is a line of the log: a commit, or the commits of one run that follow each other.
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
	// Commits gives each commit an entry of its own.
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
		var entry Entry
		err := o.narrow(ctx, db)
		for t, failed := range db.Transactions(o.From) {
			if err != nil {
				break
			}
			run := t.Run()
			entry.Next = t.Time
			if ended := failed != nil || o.Until != 0 && t.ID > o.Until; ended || !o.joins(entry.Run, run) {
				if entry.Transaction.ID != 0 && !yield(entry, nil) {
					return
				}
				if entry, err = (Entry{}), failed; ended {
					break
				}
			}
			entry.Transaction, entry.Run, entry.Next = t, run, time.Time{}
			err = entry.add(ctx, db, &entry.Transaction, ChangesOptions{Limit: o.Limit})
		}
		if err != nil {
			yield(Entry{}, err)
		} else if entry.Transaction.ID != 0 {
			yield(entry, nil)
		}
	}
}

// joins reports whether a commit belongs to the entry of the one before it.
func (o *LogOptions) joins(before, run *stardust.Run) bool {
	return !o.Commits && before != nil && run != nil && before.ID == run.ID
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
	if _, gone := db.AsOf(t.ID); errors.Is(gone, stardust.StatusNotFound) {
		t.Forgotten = true // since it was read, so the changes may be only what remains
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

// narrow raises From to the first commit of the last entries. It looks further and further
// back, so its cost is in proportion to those.
func (o *LogOptions) narrow(ctx context.Context, db *stardust.DB) error {
	if o.Last == 0 {
		return nil
	}
	latest, err := db.Snapshot()
	if err != nil {
		return err
	}
	end := latest.Revision()
	if o.Until != 0 {
		end = min(end, o.Until)
	}
	for span := int64(min(o.Last, 1<<20)) * 4; ; span *= 4 {
		from := max(o.From, end-span)
		var starts []int64
		var before *stardust.Run
		for t, err := range db.Transactions(from) {
			if err == nil {
				err = ctx.Err()
			}
			if err != nil {
				return err
			}
			if t.ID > end {
				break
			}
			run := t.Run()
			if !o.joins(before, run) {
				starts = append(starts, t.ID)
			}
			before = run
		}
		if len(starts) > o.Last { // the first may have begun earlier
			o.From = starts[len(starts)-o.Last]
		}
		if len(starts) > o.Last || from == o.From {
			return nil
		}
	}
}
