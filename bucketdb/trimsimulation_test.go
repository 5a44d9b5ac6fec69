package bucketdb

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// trimmingOffset is added to the seed of a schedule that trims, so that it begins unlike the others.
const trimmingOffset = 1_000_000

// TestSimulationOfTrimming is TestSimulation and TestSimulationOfLiveDatabases with GCs that delete tombstones. Its schedules
// are long, so it runs a twentieth as many, or 400 with STARDUST_LONG=1.
func TestSimulationOfTrimming(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	need.Long(t)
	t.Run("pushes", func(t *testing.T) { simulateAll(t, need.Seeds(t, schedules()/20, 400), variant{trims: true}) })
	t.Run("live", func(t *testing.T) {
		simulateAll(t, need.Seeds(t, schedules()/20, 400), variant{trims: true, live: true})
	})
}

// mayTrim reports whether a GC that starts now deletes tombstones. With an even seed the log first gets a
// base without that, so that some processes have found the trim missing.
func (w *world) mayTrim() bool {
	return w.trims && (w.seed%2 == 1 || w.oracle.trusted().Number > 0)
}

// leaveBehind lets a new member and some GCs move the log on, while all other processes stand still.
func (w *world) leaveBehind() {
	alone := func(p *process) {
		p.rate = 0
		w.hurry(p, mostCalls)
	}
	keep := time.Duration(0)
	if w.mayTrim() {
		keep = -1
	}
	m := new(member)
	m.use(w.empty())
	for range 1 + w.draw(3) {
		alone(w.pull(m))
		w.writeTo(m)
		w.writeTo(m)
		alone(w.push(m))
		o := w.gcOptions()
		o.Grace, o.KeepTombstones, o.sizes = -1, keep, []int64{3}
		alone(w.collect(o))
	}
}

// trimGrows checks a new trim.
func (w *world) trimGrows(data []byte) {
	o := &w.oracle
	trim, err := bucketformat.DecodeTrim(data, w.identity)
	if err != nil || o.trim.After != 0 && trim.After != o.trim.After || trim.UpTo < o.trim.UpTo {
		w.fail("trim: %+v follows %+v: %v", trim, o.trim, err)
	}
	if trim.Covers(trim.UpTo) && trim.UpTo >= o.trusted().Number {
		w.fail("trim: %+v reaches the base", trim)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	o.trim = trim
}

// inTrim counts a change of a number that is trimmed.
func (w *world) inTrim(data []byte) {
	switch {
	case len(data) == 0:
		w.count("tombstones deleted", 1)
	case !bucketformat.IsTombstone(data):
		w.count("strays", 1)
	}
}

// mayLackProof reports whether an error is a refusal for which deleted tombstones may be the reason. The
// error must be inexact or concern a payload without a name, and the replica must have no commit that the log got after the trim.
func (o *oracle) mayLackProof(db *memoryTables, err error) bool {
	diverged, ok := errors.AsType[*DivergedError](err)
	admits := ok && (diverged.inexact || strings.Contains(diverged.What, "has no name"))
	if !admits || !o.trim.Covers(o.trim.UpTo) {
		return false
	}
	trimmed := o.states[o.trim.UpTo].commit
	return !slices.ContainsFunc(o.states[o.trim.UpTo:], func(s *memoryTables) bool {
		return s.commit != trimmed && db.commit.follows(s.commit)
	})
}
