package bucketdb

import (
	"cmp"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/objectstore"
)

// A world chooses which waiting call passes, and what becomes of it.

// hurry lets up to n calls of one process pass, while all others wait.
func (w *world) hurry(p *process, n int) {
	for w.settle(); n > 0 && w.letGo(p); n-- {
		w.settle()
	}
}

// choose picks a waiting call of a process, or of any if that is nil. It returns nil if there is
// none.
func (w *world) choose(of *process) *call {
	w.mu.Lock()
	defer w.mu.Unlock()
	ready := slices.DeleteFunc(slices.Clone(w.waiting), func(c *call) bool {
		return of != nil && c.p != of || c.p.stalled > w.steps && !w.quiet
	})
	if len(ready) == 0 {
		return nil
	}
	slices.SortStableFunc(ready, func(a, b *call) int {
		return cmp.Or(a.p.id-b.p.id, strings.Compare(a.what, b.what), strings.Compare(a.task, b.task))
	})
	return ready[w.draw(len(ready))]
}

// letGo releases a waiting call, as choose picks it, and reports whether there was one.
func (w *world) letGo(of *process) bool {
	c := w.choose(of)
	if c == nil || w.stalls(c) {
		return false
	}
	w.mu.Lock()
	c.gone = true
	w.mu.Unlock()
	if c.p.stalled > 0 {
		c.p.stalled = -1
		w.advance(year)
		w.count("calls that were a year late", 1)
	}
	f := w.fate(c)
	w.tell("%d: %s: %d", c.p.id, c.what, f)
	c.grant <- f
	if w.live {
		synctest.Wait()
		w.sleep(time.Duration(w.draw(20)) * time.Millisecond)
	}
	return true
}

// stalls decides whether a process stops at a call for a good part of the schedule. That matters
// most at a write.
func (w *world) stalls(c *call) bool {
	odds := 150
	if strings.HasPrefix(c.what, "put ") {
		odds = 15
	}
	if w.quiet || c.p.rate == 0 || c.p.stalled != 0 || w.draw(odds) > 0 {
		return false
	}
	c.p.stalled = w.steps + 20 + w.draw(100)
	w.tell("%d: stalls at %s", c.p.id, c.what)
	return true
}

// fate decides the outcome of a call.
func (w *world) fate(c *call) fate {
	rate := c.p.rate
	op, path, _ := strings.Cut(c.what, " ")
	if rate > 0 && (op == "put" || op == "delete") && path != string(bucket.GenesisPath) {
		rate = w.rate // these are few, and matter most
	}
	if c.p.kind == "live" && c.p.of.session == nil {
		rate /= 10 // any fault ends an Open
	}
	if w.quiet || w.random.Float64() >= rate {
		return goesWell
	}
	switch op {
	case "put":
		return []fate{isLost, loseAnswer, isLate, isLate, isRepeated, arrivesTwice}[w.draw(6)]
	case "delete":
		return []fate{isLost, loseAnswer, isLate, isRepeated}[w.draw(4)]
	case "list":
		return []fate{isLost, isCut, isStale, isStale}[w.draw(4)]
	case objectstore.OpGet, objectstore.OpHead:
		return []fate{isLost, isCut}[w.draw(2)]
	case "bookmark":
		return isFull
	case "commit", "apply":
		if c.p.kind == "live" {
			return isFull
		}
	}
	return goesWell // a local commit
}
