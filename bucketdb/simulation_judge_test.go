package bucketdb

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/replica"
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
		if !now.keeps(m.seen.withChunkRowsOf(now)) {
			w.fail("kept: replica %d lost a commit or a payload between %+v and %+v", i, m.seen.at, now.at)
		}
		if m.session != nil && !w.oracle.endsBatch(now) {
			w.fail("equal: a live replica is at %+v, where no batch ends, or has something else", now.at)
		}
		m.seen = now
	}
}

// endsBatch reports whether a replica is in the state after some batch. The chunks of a later
// state may go ahead of it, and stay if the reload is interrupted.
func (o *oracle) endsBatch(db *memoryTables) bool {
	return slices.ContainsFunc(o.states, func(s *memoryTables) bool {
		return db.equal(s) || o.last().IsFormat3 && db.equalButChunks(s) && db.hasChunksOf(s)
	})
}

// judge verifies the result that a process reported.
func (w *world) judge(p *process) {
	switch err := p.err; {
	case err == nil && p.kind == "push":
		w.judgePush(p)
	case err == nil && p.kind == "pull":
		w.judgePull(p)
	case err == nil:
	case errors.Is(err, ErrDiverged):
		w.judgeDiverged(p)
		w.followAdvice(p.kind, p.of.db)
		p.of.use(w.empty()) // as its owner eventually would
	case errors.Is(err, ErrBehind):
		w.judgeBehind(p)
		w.followAdvice(p.kind, p.of.db)
	case errors.Is(err, ErrUnknown):
		if !p.doubtful && w.oracle.trim.UpTo <= int64(p.length) {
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
	if !head.commit.follows(p.began.commit.upTo(p.at)) || p.at == 0 && !head.supersedes(p.began) {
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
	case !db.supersedes(then), then.includes(db) && !db.hasChunksOf(then):
		w.fail("equal: after a pull the replica is at %+v, and batch %d at %+v", db.at, p.length, then.at)
	}
	w.count("pulls that succeeded", 1)
}

// lacksRevision reports whether the revision that a process was to stop at is not to be had. In
// the log, it is there from the first batch that has it until a base stands for a forget of it.
// A file cannot take it from a batch that ends before one of its payloads.
func (w *world) lacksRevision(p *process) bool {
	if p.kind == "push" {
		return p.of.db.gaps.Has(p.at)
	}
	o := &w.oracle
	first := slices.IndexFunc(o.states, func(s *memoryTables) bool { return s.at.Transaction >= p.at })
	if first < 0 || first > p.length {
		return true
	}
	for first < len(o.batches) && slices.ContainsFunc(p.began.payloads, func(own replica.Payload) bool { return own.Row > o.states[first].at.Payload }) {
		first++
	}
	return o.states[max(int64(first), o.last().Base.Number)].gaps.Has(p.at)
}

// judgeBehind checks that the log had something that the file lacked, and all that it had.
func (w *world) judgeBehind(p *process) {
	wrote := p.of.db.at != p.began.at // beside the push, which may have seen only some of that
	for _, s := range w.oracle.states[p.length:] {
		if (wrote || s.keeps(p.began.withChunkRowsOf(s))) && (!p.began.includes(s) || !p.began.hasChunksOf(s)) {
			return
		}
	}
	if !strings.Contains(p.err.Error(), "is not known to have had") {
		w.fail("told: a %s was told to pull, and there is nothing, or it has diverged: %v", p.kind, p.err)
	}
	w.judgeDoubt(p)
}

// withChunkRowsOf returns the tables as a reload leaves their payloads: one that others have under the
// same number and digest is theirs, whichever rows its chunks have.
func (t *memoryTables) withChunkRowsOf(other *memoryTables) *memoryTables {
	reloaded := *t
	reloaded.payloads = slices.Clone(t.payloads)
	for i, own := range t.payloads {
		at := slices.IndexFunc(other.payloads, func(p replica.Payload) bool { return p.Row == own.Row && p.Digest == own.Digest })
		if at >= 0 {
			reloaded.payloads[i] = other.payloads[at]
		}
	}
	return &reloaded
}

// judgeDiverged checks that the file and the log each had something that the other lacked. A
// forget that only the file has does not count, nor do the chunks of one unfinished push.
func (w *world) judgeDiverged(p *process) {
	o, db := &w.oracle, p.of.db.tables()
	if strings.Contains(p.err.Error(), "another file is being pushed") && slices.ContainsFunc(o.batches[p.length:], func(b loggedBatch) bool { return b.AbandonsChunks }) {
		return
	}
	for _, s := range o.states[p.length:] {
		// The log has used the row number of one of the file's payloads for another.
		isTaken := func(p replica.Payload) bool { return p.Row <= s.at.Payload && !s.hasHad(p) }
		taken := slices.ContainsFunc(db.payloads, isTaken)
		// A forget of that payload does not help if the log has also used more chunk numbers, since a position never goes back.
		for f := db.forgot; f != nil && db.at.Chunk < s.at.Chunk; f = f.parent {
			taken = taken || slices.ContainsFunc(f.payloads, isTaken)
		}
		eachHasMore := !s.keeps(db) && !db.includes(s)
		if eachHasMore || taken || db.storedApartFrom(s) {
			w.count("divergences", 1)
			return
		}
	}
	if !strings.Contains(p.err.Error(), "that would tell") {
		w.fail("told: a %s said that two have diverged which have not: %v", p.kind, p.err)
	}
	w.judgeDoubt(p)
}

// storedApartFrom reports whether the tables have never had a chunk that a log got before one of its payloads.
// If they have that payload too, then each side has stored it without knowing of the other.
func (t *memoryTables) storedApartFrom(log *memoryTables) bool {
	if t.forgot != nil || log.forgot != nil || len(log.payloads) == 0 || !t.includes(log) || log.keeps(t) {
		return false
	}
	last := log.payloads[len(log.payloads)-1].LastChunk()
	return slices.ContainsFunc(log.chunks, func(c replica.Chunk) bool { return c.Row < last && !slices.Contains(t.chunks, c) })
}

// judgeDoubt checks a refusal which says that the file and the log cannot be related: they must not have had the means.
func (w *world) judgeDoubt(p *process) {
	o, file := &w.oracle, p.of.db
	w.count("refusals in doubt", 1)
	if o.mayLackProof(file.tables(), p.err) {
		return
	}
	for n := p.length; n < len(o.states); n++ {
		if !o.mustRelate(file, n) {
			return
		}
	}
	w.fail("told: a %s does not know what it could: %v", p.kind, p.err)
}

// mustRelate reports whether a file can tell how it stands to the log after batch n. It can if the side that is ahead has
// not forgotten, if a bookmark has the state of the other side, or if that side's last commit and unnamed content still show.
func (o *oracle) mustRelate(file *memoryDB, n int) bool {
	db, log, bookmarked := file.tables(), o.states[n], new(memoryTables)
	if len(file.bookmarks) > 0 {
		bookmarked = o.states[file.bookmarks[0].Batch]
	}
	if db.includes(log) {
		knowsForget := log.forgot == nil || slices.ContainsFunc(db.journal, func(e memoryEntry) bool { return e.last == log.at.Forgets })
		showsUnnamed := !log.endsWithPayloadNotIn(db) && !db.lostTraceOfPayloadIn(log)
		return db.forgot == log.forgot || bookmarked.equalButChunks(log) || knowsForget && db.hadLastOf(log) && showsUnnamed
	}
	if !log.keeps(db) || log.forgot == nil || bookmarked.keeps(db) || slices.ContainsFunc(o.states[:n], db.equal) {
		return true
	}
	return !db.endsWithPayloadNotIn(log) && (bookmarked.commit == db.commit || o.showsLastOf(db, log))
}

// showsLastOf reports whether the log shows a file's last commit: in its state, at the end of a batch, or within one.
func (o *oracle) showsLastOf(db, log *memoryTables) bool {
	first := slices.IndexFunc(o.states, func(s *memoryTables) bool { return s.commit.follows(db.commit) })
	isLast := func(r replica.Record) bool { return r.ID == db.at.Transaction }
	return db.commit == nil || slices.ContainsFunc(log.records, isLast) ||
		o.states[first].commit == db.commit && db.hadLastOf(o.states[first]) ||
		o.holds(o.batches[first-1].path) && slices.ContainsFunc(o.batches[first-1].Rows.Records, isLast)
}

// hadLastOf reports whether the tables have or remember the last record of others.
func (t *memoryTables) hadLastOf(other *memoryTables) bool {
	return other.commit == nil || t.had(func(r replica.Record) bool { return sameRecord(r, other.records[len(other.records)-1]) })
}

// endsWithPayloadNotIn reports whether other tables lack one of the payloads after the last that has a name.
func (t *memoryTables) endsWithPayloadNotIn(other *memoryTables) bool {
	named := namedBy(t.records)
	for i := len(t.payloads) - 1; i >= 0 && !named[t.payloads[i].Digest]; i-- {
		if !listsPayload(other.payloads, t.payloads[i]) {
			return true
		}
	}
	return false
}

// lostTraceOfPayloadIn reports whether the tables have forgotten an unnamed payload of a log, and the names of all
// later ones, too long ago for their journal. They then look like a clone that has never had that payload.
func (t *memoryTables) lostTraceOfPayloadIn(log *memoryTables) bool {
	removal, _ := (&memoryDB{memoryTables: *t}).RemovalSince(context.Background(), log.at) // it never fails
	if removal != nil {
		return false
	}
	namedInLog, named := namedBy(log.records), namedBy(t.records)
	for _, p := range slices.Backward(log.payloads) {
		has := listsPayload(t.payloads, p)
		if has && named[p.Digest] {
			return false
		}
		if !has && !namedInLog[p.Digest] {
			return true
		}
	}
	return false
}
