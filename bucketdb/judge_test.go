package bucketdb

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
)

// observeReplicas checks the files that a pull or a session has changed.
func (w *world) observeReplicas() {
	for i, m := range w.members {
		if m.db.at == m.seen.at && m.db.forgot == m.seen.forgot && slices.Equal(m.db.chunks, m.seen.chunks) {
			continue
		}
		now := m.db.tables()
		w.tell("member %d: %+v", i, now.at)
		if err := now.checkPast(); err != nil {
			w.fail("equal: replica %d: %v", i, err)
		}
		if !now.keeps(m.seen) {
			w.fail("kept: replica %d lost a commit or a payload between %+v and %+v", i, m.seen.at, now.at)
		}
		// The chunks of a later state may go ahead of it.
		if m.session != nil && !slices.ContainsFunc(w.oracle.states, func(s *memoryTables) bool {
			return now.equal(s) || w.oracle.last().Expiring && now.equalButChunks(s) && now.hasChunksOf(s)
		}) {
			w.fail("equal: a live replica is at %+v, where no batch ends, or has something else", now.at)
		}
		m.seen = now
	}
}

// judge verifies the result that a process reported.
func (w *world) judge(p *process) {
	err, meanwhile := p.err, w.oracle.states[p.length:]
	switch {
	case err == nil && p.kind == "push":
		w.judgePush(p)
	case err == nil && p.kind == "pull":
		w.judgePull(p)
	case err == nil:
	case errors.Is(err, ErrDiverged):
		w.judgeDiverged(p)
		p.of.use(w.empty()) // as its owner eventually would
	case errors.Is(err, ErrBehind):
		if !slices.ContainsFunc(meanwhile, func(s *memoryTables) bool {
			return s.keeps(p.began) && (!p.began.includes(s) || !p.began.hasChunksOf(s))
		}) {
			w.fail("told: a %s was told to pull, and there is nothing, or it has diverged: %v", p.kind, err)
		}
	case errors.Is(err, ErrUnknown):
		if !p.doubtful {
			w.fail("told: a %s does not know what it could: %v", p.kind, err)
		}
		w.count("unknown outcomes", 1)
	case errors.Is(err, stardust.StatusNotFound) && p.at != 0:
		if !w.lacksRevision(p) {
			w.fail("told: a %s did not find a revision that is there: %v", p.kind, err)
		}
	case errors.Is(err, stardust.StatusConflict) && p.at != 0:
		if p.kind == "push" && w.oracle.db.at.Transaction <= p.at || p.kind == "pull" && p.began.at.Transaction <= p.at {
			w.fail("told: a %s took revision %d for passed: %v", p.kind, p.at, err)
		}
	case errors.Is(err, errCut), errors.Is(err, context.DeadlineExceeded), errors.Is(err, errFull):
		if p.rate == 0 && p.kind != "live" || errors.Is(err, ErrDamaged) {
			w.fail("told: a %s failed for no reason: %v", p.kind, err)
		}
	default:
		w.fail("told: %s: %v", p.kind, err)
	}
	// No part of a failed push may arrive later.
	if p.kind != "gc" && p.err != nil && !errors.Is(p.err, ErrUnknown) {
		w.failed[p] = true
	}
}

// upTo returns the last commit up to a revision, or zero for the latest.
func (c *pastCommit) upTo(revision int64) *pastCommit {
	for revision != 0 && c != nil && c.record.ID > revision {
		c = c.parent
	}
	return c
}

// judgePush checks that the log has what the replica had when the push began.
func (w *world) judgePush(p *process) {
	head := w.oracle.head()
	if !head.commit.follows(p.began.commit.upTo(p.at)) || p.at == 0 && !head.includes(p.began) {
		w.fail("acknowledged: a push of %+v succeeded, and the log is at %+v, or has something else", p.began.at, head.at)
	}
	w.count("pushes that succeeded", 1)
}

// judgePull checks that the replica has what the log had when the pull began.
func (w *world) judgePull(p *process) {
	db, then := p.of.db.tables(), w.oracle.states[p.length]
	switch {
	case p.at != 0:
		if db.commit != w.oracle.db.commit.upTo(p.at) {
			w.fail("equal: after a pull of revision %d the replica is at %+v", p.at, db.at)
		}
	case slices.ContainsFunc(w.oracle.states[p.length:], db.equal):
	case !db.includes(then), then.includes(db) && !db.hasChunksOf(then):
		w.fail("equal: after a pull the replica is at %+v, and batch %d at %+v", db.at, p.length, then.at)
	}
	w.count("pulls that succeeded", 1)
}

// lacksRevision reports whether the revision that a process was to stop at is not to be had. In
// the log, it is there from the first batch that has it until a GC may free it.
func (w *world) lacksRevision(p *process) bool {
	if p.kind == "push" {
		return p.of.db.gaps.Has(p.at)
	}
	o := &w.oracle
	first := slices.IndexFunc(o.states, func(s *memoryTables) bool { return s.at.Transaction >= p.at })
	return first < 0 || first > p.length || o.states[max(int64(first), o.trusted().Number)].gaps.Has(p.at)
}

// judgeDiverged checks that the file and the log each had something that the other lacked. A
// forget that only the file has does not count, nor do the chunks of one unfinished push.
func (w *world) judgeDiverged(p *process) {
	o, db := &w.oracle, p.of.db.tables()
	if strings.Contains(p.err.Error(), "another file is being pushed") && slices.ContainsFunc(o.batches[p.length:], func(b loggedBatch) bool { return b.Abandons }) {
		return
	}
	for _, s := range o.states[p.length:] {
		if !s.keeps(db) && !db.includes(s) {
			w.count("divergences", 1)
			return
		}
	}
	for n := p.length; n < len(o.states); n++ {
		if w.proofIsGone(p.began, n) || w.proofIsGone(db, n) {
			w.count("divergences for want of proof", 1)
			return
		}
	}
	w.fail("told: a %s said that two have diverged which have not: %v", p.kind, p.err)
}

// proofIsGone reports whether one of a file and the log after batch n is ahead of the other, but
// has forgotten what would show that.
func (w *world) proofIsGone(db *memoryTables, n int) bool {
	return false
}
