package tree

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// The problem: the log and an undo need all commits of one run, and a database may have a million other runs.
//
// All commits of a run write one annotation, which is named after the run's destination. So the index reads the values
// of that annotation from the newest, until it meets the commit that counts itself as the run's first. A burst on a
// mount has no such count, so the search for one reads all values of the bursts' annotation.
//
// Invariant: the index has every value of an annotation from readFrom[name] up to until.

// RunIndex finds the runs that revisions belong to, and counts a burst as a run. It reads no value twice. It is not safe
// for concurrent use.
type RunIndex struct {
	read  Reader
	until int64 // the last revision that counts

	byID       map[string]*indexedRun
	byRevision map[int64]*indexedRun
	readFrom   map[string]int64
	allFrom    int64 // all annotations are read from this revision on
}

type indexedRun struct {
	annotation string
	found      []int64 // the revisions that were read so far, the newest first
	hasFirst   bool    // found has the commit that counts itself as the first
	kept       []int64 // the result of [RunIndex.Of], or nil before it is needed
}

// NewRunIndex returns an empty index in which the runs end at the revision until. read must give the latest state.
func NewRunIndex(read Reader, until int64) *RunIndex {
	return &RunIndex{
		read: read, until: until, allFrom: until + 1,
		byID: make(map[string]*indexedRun), byRevision: make(map[int64]*indexedRun), readFrom: make(map[string]int64),
	}
}

// Of returns, in order, the kept revisions of the run that a revision belongs to. For a forgotten revision, and for a commit
// outside a run, it returns only that revision. The caller must not change the result.
func (x *RunIndex) Of(revision int64) (kept []int64, err error) {
	if x.byRevision[revision] == nil && revision < x.allFrom {
		err = x.read(func(v *catalog.View) error { return x.readRunOf(v, revision) })
	}
	run := x.byRevision[revision]
	if err == nil && run != nil {
		kept, err = x.keptOf(run)
	}
	if _, isKept := slices.BinarySearch(kept, revision); !isKept {
		kept = []int64{revision}
	}
	return kept, err
}

// Has reports whether the index knows a revision as part of a run, without reading anything.
func (x *RunIndex) Has(revision int64) bool { return x.byRevision[revision] != nil }

// ReadSince reads which revisions belong to runs, from a revision on. For many revisions that is cheaper than to
// look into the commit of each.
func (x *RunIndex) ReadSince(revision int64) error {
	if revision >= x.allFrom {
		return nil
	}
	return x.read(func(v *catalog.View) error {
		names := []string{catalog.AttributeBurst}
		err := v.Annotations(runPrefix, func(newest *catalog.AttributeRow) bool {
			if newest.Revision >= revision {
				names = append(names, newest.Name)
			}
			return true
		})
		for _, name := range names {
			err = cmp.Or(err, x.readWhile(v, name, func(next int64) bool { return next >= revision }))
		}
		if err == nil {
			x.allFrom = revision
		}
		return err
	})
}

// RunsSince returns the kept revisions of each run that has a commit at or after a revision, in no order. It may leave out
// the runs that began after beganBy.
func (x *RunIndex) RunsSince(revision, beganBy int64) (runs [][]int64, _ error) {
	if err := x.ReadSince(revision); err != nil {
		return nil, err
	}
	for _, run := range slices.Collect(maps.Values(x.byID)) { // keptOf adds earlier runs
		if run.found[0] < revision || x.isComplete(run) && run.found[len(run.found)-1] > beganBy {
			continue
		}
		kept, err := x.keptOf(run)
		if err != nil {
			return nil, err
		}
		if len(kept) > 0 {
			runs = append(runs, kept)
		}
	}
	return runs, nil
}

func (x *RunIndex) isComplete(run *indexedRun) bool {
	return run.hasFirst || x.readFrom[run.annotation] == 1
}

// readRunOf finds in a revision's commit which annotation names its run, and reads that back to the revision.
func (x *RunIndex) readRunOf(v *catalog.View, revision int64) error {
	var name string
	err := v.At(revision).Transactions(revision, func(t *catalog.Transaction) bool {
		for _, f := range t.Facts {
			if f.Entity == catalog.Root && (IsRunAttribute(f.Attribute) || name == "" && f.Attribute == catalog.AttributeBurst) {
				name = f.Attribute
			}
		}
		return false
	})
	if err != nil || name == "" {
		return err
	}
	return x.readWhile(v, name, func(next int64) bool { return next >= revision })
}

// keptOf returns the kept revisions of a run, in order.
func (x *RunIndex) keptOf(run *indexedRun) ([]int64, error) {
	if run.kept != nil {
		return run.kept, nil
	}
	err := x.read(func(v *catalog.View) error {
		errRun := x.readWhile(v, run.annotation, func(int64) bool { return !run.hasFirst })
		gaps, errGaps := v.GapsBetween(run.found[len(run.found)-1], run.found[0])
		if err := cmp.Or(errRun, errGaps); err != nil {
			return err
		}
		run.kept = slices.DeleteFunc(slices.Sorted(slices.Values(run.found)), gaps.Has)
		return nil
	})
	return run.kept, err
}

// readWhile reads further values of an annotation, the newest first, as long as wants accepts the revision of the next.
func (x *RunIndex) readWhile(v *catalog.View, name string, wants func(next int64) bool) error {
	var bad error
	readsOn := true
	err := v.At(cmp.Or(x.readFrom[name], x.until+1)-1).AnnotationValues(name, func(a *catalog.AttributeRow) bool {
		readsOn = wants(a.Revision)
		if !readsOn {
			return false
		}
		var mark struct { // the members of a RunInfo or a Burst that matter here
			ID      string
			Commits int64
		}
		err := json.Unmarshal(a.Value, &mark)
		if err != nil && name != catalog.AttributeBurst { // a value of another form names no burst
			bad = corrupt("the mark of a run: %v", err)
			return false
		}
		x.readFrom[name] = a.Revision
		if mark.ID != "" {
			x.add(name, mark.ID, a.Revision, mark.Commits == 1)
		}
		return true
	})
	if readsOn && cmp.Or(err, bad) == nil {
		x.readFrom[name] = 1
	}
	return cmp.Or(err, bad)
}

func (x *RunIndex) add(annotation, id string, revision int64, isFirst bool) {
	run := x.byID[id]
	if run == nil {
		run = &indexedRun{annotation: annotation}
		x.byID[id] = run
	}
	if run.annotation == annotation { // each further destination of the run repeats its commits
		run.found, run.hasFirst = append(run.found, revision), run.hasFirst || isFirst
	}
	x.byRevision[revision] = run
}
