package commit

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"

	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// commitGroup writes a group durably and tells each caller the outcome of its
// write.
func (q *Queue) commitGroup(group []*request) {
	if q.holder != nil {
		q.proposeAll(group)
		return
	}
	pending := slices.DeleteFunc(q.runAlone(group), q.refuses)
	if len(pending) == 0 {
		return
	}
	wait := q.beginFlush(pending)
	defer wait()
	err := q.apply(pending)
	if err == nil {
		finish(pending)
		return
	}
	if q.retry(pending, err) {
		return
	}
	if upstream, ok := errors.AsType[*UpstreamError](err); ok {
		for _, r := range pending {
			r.fail(upstream.Of(r.err))
		}
		return
	}
	if len(pending) == 1 && !(pending[0].Frees && errors.Is(err, catalog.ErrFull)) {
		pending[0].fail(err)
		return
	}
	// Something in the group can't be applied. Alone, each write succeeds or
	// fails for its own reasons.
	for i, r := range pending {
		err := q.applyAlone(r)
		if q.retry(pending[i:], err) {
			return
		}
		if err != nil {
			r.fail(err)
			continue
		}
		finish([]*request{r})
	}
}

func (q *Queue) applyAlone(r *request) error {
	apply := func() error { return q.apply([]*request{r}) }
	if r.Frees && q.WithRoom != nil {
		return q.WithRoom(apply)
	}
	return apply()
}

// refuses ends a write whose turn has come, if its caller has given up or writes are held, and reports whether it did.
func (q *Queue) refuses(r *request) bool {
	switch err := r.ctx.Err(); {
	case r.decided.Swap(true): // its caller has returned
	case !r.always && q.Held():
		r.fail(ErrHeld)
	case err != nil:
		r.fail(err)
	default:
		return false
	}
	return true
}

// beginFlush begins to make the chunks that a group publishes durable. The disk does that while the
// rows are prepared, and their commit waits for it.
func (q *Queue) beginFlush(group []*request) (wait func()) {
	if q.carries(group) {
		return func() {}
	}
	flushed, needed := sync.OnceValue(q.syncChunks), false
	for _, r := range group {
		if r.Chunks {
			r.flushed, needed = flushed, true
		}
	}
	if !needed {
		return func() {}
	}
	wait = func() { _ = flushed() } // awaitFlush has the error
	go wait()
	runtime.Gosched() // the disk takes longer, so it starts first
	return wait
}

// mostCarried is how many bytes of records a commit carries. Beyond that, writing them twice costs more than a fast disk's flush.
const mostCarried = 16 << 10

// carries reports whether a group's commit is to carry its records, in place of their flush.
// With an upstream it never does: the records must be safe before that gets the commit.
func (q *Queue) carries(group []*request) bool {
	var bytes int64
	for _, r := range group {
		if r.Chunks {
			bytes += cmp.Or(r.RecordBytes, mostCarried)
		}
	}
	return bytes < mostCarried && q.catalog.HasFastCommits() && !q.HasUpstream()
}

// awaitFlush returns nil once the chunks that a group publishes are durable.
func awaitFlush(group []*request) error {
	for _, r := range group {
		if r.flushed != nil {
			return r.flushed() // which they all share
		}
	}
	return nil
}

// write runs a group in one SQLite transaction. Refused writes get their error here; an
// error returned means that nothing of the group was written here. appended reports
// whether the upstream has the group anyway.
func (q *Queue) write(group []*request) (appended bool, err error) {
	next := q.next
	err = q.catalog.Write(context.Background(), func(tx *catalog.Tx) (err error) {
		var before catalog.Position
		if q.HasUpstream() {
			if before, err = tx.Position(); err != nil {
				return err
			}
		}
		now, judged := q.now(), false
		for _, r := range group {
			r.revision, r.err = 0, nil
			if r.Chunks && r.flushed == nil {
				tx.SkipFlush()
			}
			p := &Plan{tx: tx, next: next}
			bytes, changes := tx.AddedBytes(), tx.Changes()
			if err := q.plan(p, &r.Write); err != nil {
				if !tree.Refused(err) || tx.Changes() != changes { // only a rollback takes back what it wrote
					return err
				}
				r.err, judged = err, judged || !r.Local
				continue
			}
			if p.replayed != 0 {
				r.revision, next = p.replayed, p.next
				continue
			}
			p.stamp(r.ctx)
			at := cmp.Or(p.time, now)
			if r.run != nil {
				if err := r.run.sign(r, p, tx.AddedBytes()-bytes); err != nil {
					return err
				}
				at = cmp.Or(r.run.time, now)
			}
			if len(p.facts) == 0 {
				judged = judged || !r.Local
				continue
			}
			p.noteAuthor(r.ctx)
			t := p.transaction(at)
			if err := tx.Apply(t); err != nil {
				return err
			}
			r.revision, next = t.ID, p.next
		}
		if next != q.next && q.CheckFence != nil {
			if err := q.CheckFence(); err != nil {
				return err
			}
		}
		if err := awaitFlush(group); err != nil {
			return err
		}
		if q.HasUpstream() {
			appended, err = q.appendUpstream(tx, group, before, judged)
		}
		return err
	})
	if err == nil {
		q.next = next
	}
	return appended, err
}

func (r *request) fail(err error) {
	r.revision, r.err = 0, err
	close(r.finished)
}

func finish(group []*request) {
	for _, r := range group {
		close(r.finished)
	}
}
