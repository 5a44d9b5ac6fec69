package catalog

import (
	"cmp"
	"slices"
	"time"
)

// The problem: a process has computed something from one revision of the tree. It wants to know which nodes differ
// in another revision, although others may have forgotten the first one meanwhile.
//
// Invariants:
//
//   - A commit names in its record each node that it creates, changes or removes.
//   - A forget rewrites records, so the transaction log alone may no longer name a node. The journal names each node
//     whose facts a forget has changed.
//   - Whatever else changes the history leaves a trace that is checked here: a purge writes [AttributePurge], and a
//     reload from a bucket or a forget by a release without a journal breaks the journal's chain.
//
// Steps:
//
//  1. Check that the tables still have the history that the mark has seen, apart from forgets in the journal.
//  2. List the nodes that those forgets name.
//  3. List the nodes that the transactions between the two revisions name.

// Mark identifies a revision together with the history that the tables had when it was read. It is comparable with ==.
type Mark struct {
	revision int64
	// last is the newest transaction, and lastTime its commit time in nanoseconds since 1970.
	last, lastTime int64
	lastPurge      int64 // the revision of the newest purge, or zero
	forgets        ForgetGeneration
}

// Mark returns the mark of the view, which must be in a transaction.
func (v *View) Mark() (m Mark, _ error) {
	latest := v.At(LatestRevision)
	errLast := latest.CommitTimes(func(id int64, at time.Time) bool {
		m.last, m.lastTime = id, at.UnixNano()
		return false
	})
	purge, errPurge := latest.Annotation(AttributePurge)
	forgets, err := v.ForgetGeneration()
	m.revision, m.lastPurge, m.forgets = min(v.at, m.last), purge.Revision, forgets
	return m, cmp.Or(errLast, errPurge, err)
}

// Change is a node that may differ between two revisions.
type Change struct {
	Entity int64
	// MayHaveMoved is false if no node has got another path because of this node, apart from nodes that are listed too.
	MayHaveMoved bool
}

// ChangesBetween calls fn with each node that differs between the revisions of two marks, and perhaps with others. A
// node can come several times. now must be the view's mark, and its revision may be the earlier one.
//
// It reports false if it cannot tell, if that takes more than maxLogBytes of the transaction log, or if fn has returned
// false.
func (v *View) ChangesBetween(then, now Mark, maxLogBytes int64, fn func(Change) bool) (isComplete bool, _ error) {
	if then == now {
		return true, nil
	}
	isSame, err := v.continuesHistory(then, now)
	if err != nil || !isSame {
		return false, err
	}
	after, through := min(then.revision, now.revision), max(then.revision, now.revision)
	bytes, err := v.LogBytes(after, through, maxLogBytes)
	if err != nil || bytes >= maxLogBytes {
		return false, err
	}
	change := func(entity int64, mayHaveMoved bool) bool {
		// A node that was created after the earlier revision holds only nodes that were created or moved since.
		return entity == Root || fn(Change{entity, mayHaveMoved && entity <= after})
	}
	if then.forgets != now.forgets {
		isComplete, err = v.changesByForgets(then.forgets, now.forgets, after, through, change)
		if err != nil || !isComplete {
			return false, err
		}
	}
	return v.changesByCommits(after, through, change)
}

// continuesHistory reports whether the newest transaction of an earlier mark is still in the transaction log, unless
// a forget may have deleted it, and whether nothing was purged since.
func (v *View) continuesHistory(then, now Mark) (bool, error) {
	if then.lastPurge != now.lastPurge || then.last > now.last {
		return false, nil
	}
	at, found, err := v.At(LatestRevision).CommitTime(then.last)
	if !found {
		return then.forgets != now.forgets, err
	}
	return at.UnixNano() == then.lastTime, err
}

// changesByForgets is the part of ChangesBetween for the forgets between two generations. The revisions between after
// and through are those that are compared.
func (v *View) changesByForgets(then, now ForgetGeneration, after, through int64, change func(entity int64, mayHaveMoved bool) bool) (isComplete bool, _ error) {
	reached := now.Count
	err := v.eachJournalEntry(func(e *journalEntry) (bool, error) {
		if e.last != reached || reached <= then.Count || e.first == e.last {
			isComplete = e.last == reached && then == ForgetGeneration{e.last, e.id}
			return false, nil
		}
		c, err := decodeChanges(e.changes)
		if err != nil || c.purge {
			return false, err
		}
		for _, record := range c.records {
			// The facts of a rewritten record lead from the last kept version, and may lack a move that was undone.
			mayHaveMoved := after < record.id && record.id <= through || e.lastListedTransaction < through
			if slices.ContainsFunc(record.entities, func(entity int64) bool { return !change(entity, mayHaveMoved) }) {
				return false, nil
			}
		}
		reached = e.first
		isComplete = reached == 0 && then == ForgetGeneration{} // the first forget follows no entry
		return !isComplete, nil
	})
	return isComplete, err
}

// changesByCommits is the part of ChangesBetween for the transactions after one revision, up to and including another.
func (v *View) changesByCommits(after, through int64, change func(entity int64, mayHaveMoved bool) bool) (isComplete bool, _ error) {
	moves := func(f Fact) bool { return f.Attribute == AttributeParent || f.Attribute == AttributeName }
	isComplete = true
	err := v.At(through).Transactions(after+1, func(t *Transaction) bool {
		for facts := range ByEntity(t.Facts) {
			isComplete = isComplete && change(facts[0].Entity, slices.ContainsFunc(facts, moves))
		}
		return isComplete
	})
	return isComplete, err
}
