package catalog

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ncruces/go-sqlite3"
)

// ForgottenError is returned for an attempt to read a revision that was forgotten.
type ForgottenError struct {
	Revision int64
	// Before and After are the nearest kept revisions before and after Revision. Before is zero if no earlier
	// revision is kept.
	Before, After int64
}

// Error implements error.
func (e *ForgottenError) Error() string {
	if e.Before == 0 {
		return fmt.Sprintf("revision %d was forgotten; the oldest remaining is %d", e.Revision, e.After)
	}
	return fmt.Sprintf("revision %d was forgotten; the nearest remaining are %d and %d", e.Revision, e.Before, e.After)
}

// revisionGap is a range of forgotten revisions, from first to last inclusive. The revisions outside all gaps are
// kept. The entity ids that directly follow a kept revision resolve to that revision, and belong to no gap.
type revisionGap struct {
	first, last int64
	time        time.Time // the commit time of the first revision
}

func (g *revisionGap) checksum() *rowChecksum {
	return newRowChecksum('f').ints(g.first, g.last, g.time.UnixNano())
}

// checkReadable returns a *ForgottenError when the view's revision was forgotten.
func (v *View) checkReadable() error {
	if v.at == LatestRevision {
		return nil
	}
	g, found, err := v.gapAt(v.at)
	if err != nil || !found {
		return err
	}
	before, err := v.LastKeptBefore(g.first)
	if err != nil {
		return err
	}
	return &ForgottenError{Revision: v.at, Before: before, After: g.last + 1}
}

// CheckRevisionReadable returns a *ForgottenError when a revision was forgotten.
func (v *View) CheckRevisionReadable(revision int64) error {
	past := View{v.conn, revision}
	return past.checkReadable()
}

// isValid reports whether the gap's row has the checksum crc and a well-formed range.
func (g *revisionGap) isValid(crc int64) bool {
	return g.checksum().sum() == crc && 0 < g.first && g.first <= g.last
}

const gapColumns = `first, last, time, crc`

func scanGap(s *sqlite3.Stmt, g *revisionGap) error {
	*g = revisionGap{s.ColumnInt64(0), s.ColumnInt64(1), time.Unix(0, s.ColumnInt64(2)).UTC()}
	if !g.isValid(s.ColumnInt64(3)) {
		return corrupt("forgotten revisions from %d: row checksum differs", g.first)
	}
	return nil
}

// gapAt returns the gap that contains a revision, and whether there is one.
func (v *View) gapAt(revision int64) (g revisionGap, found bool, err error) {
	if there, err := v.hasTable(`forgotten`); err != nil || !there {
		return g, false, err
	}
	err = v.conn.query(`SELECT `+gapColumns+` FROM forgotten WHERE first <= ? ORDER BY first DESC LIMIT 1`,
		func(s *sqlite3.Stmt) (bool, error) {
			err := scanGap(s, &g)
			found = g.last >= revision
			return false, err
		}, revision)
	return g, found, err
}

// Gaps are ranges of forgotten revisions.
type Gaps []revisionGap

// Gaps returns all ranges of forgotten revisions, in order.
func (v *View) Gaps() (Gaps, error) { return v.GapsBetween(0, LatestRevision) }

// GapsBetween returns, in order, at least those ranges of forgotten revisions that have a revision from first to last.
func (v *View) GapsBetween(first, last int64) (some Gaps, err error) {
	if there, err := v.hasTable(`forgotten`); err != nil || !there {
		return nil, err
	}
	err = v.conn.query(`SELECT `+gapColumns+` FROM forgotten WHERE first <= ? ORDER BY first DESC`, func(s *sqlite3.Stmt) (bool, error) {
		var g revisionGap
		err := scanGap(s, &g)
		some = append(some, g)
		return g.first > first, err
	}, last)
	slices.Reverse(some)
	return some, err
}

// HasForgotten reports whether any revision or payload was forgotten.
func (v *View) HasForgotten() (bool, error) {
	if last, err := v.GapsBetween(LatestRevision, LatestRevision); err != nil || len(last) > 0 {
		return len(last) > 0, err
	}
	if there, err := v.hasTable(`removed`); err != nil || !there {
		return false, err
	}
	last, err := v.maxRemovedID(kindUnlistedForget)
	return last != 0, err
}

// LastKeptBefore returns the last readable revision before id. If there is none, it returns zero, which is the revision
// of the empty tree. Revisions between two gaps are readable.
func (v *View) LastKeptBefore(id int64) (int64, error) {
	for {
		kept, err := v.CommitBefore(id)
		if err != nil || kept == 0 {
			return 0, err
		}
		g, found, err := v.gapAt(kept)
		if err != nil || !found {
			return kept, err
		}
		id = g.first
	}
}

// FirstKeptAtOrAfter returns the first readable revision at or after the given one. A kept version that began at the
// given revision can be read, unchanged, at the returned revision.
func (v *View) FirstKeptAtOrAfter(revision int64) (int64, error) {
	g, found, err := v.gapAt(revision)
	if found {
		revision = g.last + 1
	}
	return revision, err
}

// readableRecordHeaders calls fn with the record heads of the transactions outside the gaps, the newest first. It does
// not read the transactions inside the gaps.
func (v *View) readableRecordHeaders(gaps Gaps, fn func(*recordHeader)) error {
	yield := func(h *recordHeader) bool {
		fn(h)
		return true
	}
	last := v.at
	for _, g := range slices.Backward(gaps) {
		if err := v.recordHeadersBetween(g.last+1, last, yield); err != nil {
			return err
		}
		last = min(last, g.first-1)
	}
	return v.recordHeadersBetween(0, last, yield)
}

// Has reports whether a revision lies in one of the forgotten ranges. g must be sorted.
func (g Gaps) Has(revision int64) bool { return g.FirstKeptAtOrAfter(revision) != revision }

// FirstKeptAtOrAfter returns the first revision, at or after the given one, that lies in no forgotten range. g must be
// sorted.
func (g Gaps) FirstKeptAtOrAfter(revision int64) int64 {
	i, _ := slices.BinarySearchFunc(g, revision, func(g revisionGap, r int64) int { return cmp.Compare(g.last, r) })
	if i < len(g) && g[i].first <= revision {
		return g[i].last + 1
	}
	return revision
}

// union returns the ranges of g and others, sorted, with overlapping and adjacent ranges merged.
func (g Gaps) union(others Gaps) (joined Gaps) {
	all := slices.Concat(g, others)
	slices.SortFunc(all, func(a, b revisionGap) int { return cmp.Compare(a.first, b.first) })
	for _, one := range all {
		n := len(joined)
		if n == 0 || joined[n-1].last+1 < one.first {
			joined = append(joined, one)
		} else {
			joined[n-1].last = max(joined[n-1].last, one.last)
		}
	}
	return joined
}

// HasAfter reports whether any revision later than id was forgotten. g must be sorted.
func (g Gaps) HasAfter(id int64) bool { return len(g) > 0 && g[len(g)-1].last > id }

// Covers reports whether g has every revision that others has.
func (g Gaps) Covers(others Gaps) bool {
	return !slices.ContainsFunc(others, func(gap revisionGap) bool { return g.FirstKeptAtOrAfter(gap.first) <= gap.last })
}

// AlignToTransactions extends each range so that it ends just before an existing transaction, and returns the ranges sorted and
// merged. transactions lists the existing ids, ascending. A range that no transaction follows is dropped.
func (g Gaps) AlignToTransactions(transactions []int64) Gaps {
	var fit Gaps
	for _, one := range g {
		i, _ := slices.BinarySearch(transactions, one.last+1)
		if i < len(transactions) {
			one.last = transactions[i] - 1
			fit = append(fit, one)
		}
	}
	return fit.union(nil)
}

// RevisionAt returns the revision with the latest commit time that is not after when, and whether there is one.
// Commit times come from the writers' clocks. If several revisions have that time, it returns the last. The error
// is a *ForgottenError if that revision was forgotten. The latest revision also counts as committed now.
func (v *View) RevisionAt(when, now time.Time) (revision int64, found bool, err error) {
	gaps, errGaps := v.Gaps()
	latest, errLatest := v.LastRevision()
	if err := cmp.Or(errGaps, errLatest); err != nil {
		return 0, false, err
	}
	var best time.Time
	consider := func(id int64, at time.Time) bool {
		if !at.After(when) && (revision == 0 || cmp.Or(at.Compare(best), cmp.Compare(id, revision)) > 0) {
			revision, best = id, at
		}
		return true
	}
	consider(latest, now)
	for _, g := range gaps { // the first transaction of a gap may have been deleted from the transaction log
		consider(g.first, g.time)
	}
	if err := v.CommitTimes(consider); err != nil || revision == 0 {
		return 0, false, err
	}
	return revision, true, v.CheckRevisionReadable(revision)
}
