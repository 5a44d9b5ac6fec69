package rescue

import (
	"cmp"
	"slices"

	"github.com/stardustdb/stardust"
)

// An import does not record what it excluded, and a job often excludes the directory of another. So in the
// destination of one import, an import from further up counts only for the paths that it has changed.

// imports are the runs that decide a path. Each may be nil.
type imports struct{ ours, theirs, theirMirror *state }

// choose returns ours or theirs. conflict says that a change of ours is left out, other than for a
// later mirror.
func (m *merger) choose(at string, base, ours, theirs node, same func(a, b node) (bool, error)) (chosen node, conflict bool, _ error) {
	last := imports{lastImport(m.ourImports, at), lastImport(m.theirImports, at), lastImport(m.theirMirrors, at)}
	chosen, conflict, err := m.chooseBy(last, at, base, ours, theirs, same)
	inner := m.innerDestination(at, ours.isDirectory() && theirs.isDirectory())
	if err != nil || inner == "" {
		return chosen, conflict, err
	}
	// unlessIdle returns a side's import into inner in place of its last, if that one may have excluded the path.
	var errSure error
	unlessIdle := func(last, inside *state, db *stardust.DB, now node) *state {
		if last == inside {
			return last
		}
		before, errBefore := base, error(nil)
		if inside != nil {
			before, errBefore = m.nodeAt(db, inside.revision, at)
		}
		idle, errIdle := same(now, before)
		errSure = cmp.Or(errSure, unlessForgotten(errBefore), errIdle)
		if idle || isForgotten(errBefore) {
			return inside
		}
		return last
	}
	sure := imports{
		unlessIdle(last.ours, m.ourImports[inner], m.lost, ours),
		unlessIdle(last.theirs, m.theirImports[inner], m.bucket, theirs),
		unlessIdle(last.theirMirror, m.theirMirrors[inner], m.bucket, theirs),
	}
	if errSure != nil || sure == last {
		return chosen, conflict, errSure
	}
	other, otherConflict, err := m.chooseBy(sure, at, base, ours, theirs, same)
	if err != nil || other.view == chosen.view {
		return chosen, conflict, err
	}
	if !slices.Contains(m.report.Unsure, inner) {
		m.report.Unsure = append(m.report.Unsure, inner)
	}
	if other.view != theirs.view && theirs.exists() && theirs.Kind != other.Kind {
		return theirs, true, nil // a guess removes nothing
	}
	return other, otherConflict, nil
}

// innerDestination returns the deepest destination of either side that a choice for a path affects, or "".
// The choice between two directories does not affect what is in them.
func (m *merger) innerDestination(at string, directories bool) (inner string) {
	for _, destination := range m.destinations {
		affected := isAtOrBeneath(at, destination) || !directories && isAtOrBeneath(destination, at)
		if affected && len(destination) > len(inner) {
			inner = destination
		}
	}
	return inner
}
