package main

import (
	"context"
	"math"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// warnMissed says if a time has selected a revision that was committed while an earlier one was lost, and so
// lacks its files. Damage is the command's to find.
func (r *revision) warnMissed(db *stardust.DB, number int64, say func(string, ...any)) {
	repairs, _ := db.Replica().Note(context.Background(), tree.AttributeRescued, math.MaxInt64)
	if !r.set || repairs.Value == nil {
		return
	}
	_, err := db.TagRevision(r.text)
	if err == nil {
		return
	}
	missed := missedBy(db, number, r.paths)
	if missed != 0 {
		say("warning: %s is revision %d, which lacks an earlier backup that a repair brought back; --at %d reads that one", r.text, number, missed)
	}
}

// missedBy returns the newest repaired revision whose files the given revision lacks. Such a revision has a higher
// number but no later time, and wrote to one of the paths. It returns zero if there is none, or if a newer import
// has replaced it.
func missedBy(db *stardust.DB, number int64, paths []string) int64 {
	when, _ := db.RevisionTime(number)
	var missed stardust.Transaction
	for t, err := range db.Transactions(number + 1) {
		if err != nil || t.Forgotten || t.Time.After(when) || t.Time.Before(missed.Time) || !isRescued(&t) {
			continue
		}
		if slices.ContainsFunc(paths, func(path string) bool { return wroteTo(db, &t, path) }) && !isReplaced(db, &t, number) {
			missed = t
		}
	}
	return missed.ID
}

func isRescued(t *stardust.Transaction) bool {
	return slices.ContainsFunc(t.Facts, func(f stardust.Fact) bool {
		_, set := f.Value.(*stardust.Document)
		return set && f.Entity == 0 && f.Attribute == tree.AttributeRescuing
	})
}

func destinationsOf(t *stardust.Transaction) []string {
	run := t.Run()
	if run == nil {
		return nil
	}
	return run.Destinations
}

// wroteTo reports whether a commit's run has a destination at, above or beneath a typed path. Without any
// destination, it reports whether the commit changed something there.
func wroteTo(db *stardust.DB, t *stardust.Transaction, path string) bool {
	destinations := destinationsOf(t)
	if len(destinations) > 0 {
		return slices.ContainsFunc(destinations, func(top string) bool { return overlap(cleanPath(top), cleanPath(path)) })
	}
	before, errBefore := db.AsOf(t.ID - 1)
	after, errAfter := db.AsOf(t.ID)
	if errBefore != nil || errAfter != nil {
		return true // in doubt, warn
	}
	for _, err := range after.Tree().Compare(before.Tree(), absolute(cleanPath(path))) {
		return err == nil
	}
	return false
}

// isReplaced reports whether a revision has a newer finished run into each destination of a lost one.
func isReplaced(db *stardust.DB, lost *stardust.Transaction, number int64) bool {
	destinations := destinationsOf(lost)
	for _, name := range (&tree.RunMark{Destinations: destinations}).Attributes() {
		note, _ := db.Replica().Note(context.Background(), name, number)
		mark, _ := tree.ParseRunMark(note.Value)
		when, _ := db.RevisionTime(note.Revision)
		if !mark.Finished || mark.Adds || !when.After(lost.Time) {
			return false
		}
	}
	return len(destinations) > 0
}
