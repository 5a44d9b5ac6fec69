package rescue

import (
	"cmp"
	"slices"

	"github.com/stardustdb/stardust"
)

// An import does not record what it excluded, and a job often excludes the directory of another. So in the
// destination of one import, an import from further up counts only for the paths that it has changed.
// Nor does an import outdate a file that was put, unless it has changed that path.

// imports are the runs that decide a path. Each may be nil.
type imports struct{ ours, theirs, theirMirror *state }

// choose returns ours or theirs. conflict says that a change of ours is left out, other than for a
// later mirror.
func (m *merger) choose(at string, base, ours, theirs node, same func(a, b node) (bool, error)) (chosen node, conflict bool, _ error) {
	put, err := m.isLostPut(base, ours, theirs, same)
	if err != nil || put {
		return ours, false, err
	}
	last := imports{lastImport(m.ourImports, at), lastImport(m.theirImports, at), lastImport(m.theirMirrors, at)}
	chosen, conflict, err = m.chooseBy(last, at, base, ours, theirs, same)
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

// isLostPut reports whether a lost commit has put a node where the bucket has changed nothing, and has no imported one.
func (m *merger) isLostPut(base, ours, theirs node, same func(a, b node) (bool, error)) (bool, error) {
	if ours.Revision <= m.common || theirs.exists() && theirs.Kind != ours.Kind {
		return false, nil
	}
	put, err := m.isPut(ours)
	if put && theirs.exists() {
		put, err = m.isPut(theirs)
	}
	if !put {
		return false, err
	}
	untouched, errTheirs := same(theirs, base)
	nothingNew, errOurs := same(ours, base)
	return untouched && !nothingNew, cmp.Or(errTheirs, errOurs)
}

type commitOf struct {
	db       *stardust.DB
	revision int64
}

// isPut reports whether a node's last change is known to be neither an import's nor a rescue's.
func (m *merger) isPut(n node) (bool, error) {
	key := commitOf{n.db, n.Revision}
	put, known := m.puts[key]
	if known {
		return put, nil
	}
	for t, err := range n.db.Transactions(n.Revision) {
		if err != nil {
			return false, err
		}
		run := t.Run()
		rescues := slices.ContainsFunc(t.Facts, func(f stardust.Fact) bool { return f.Attribute == noteRescued || f.Attribute == noteRescuing })
		put = t.ID == n.Revision && !t.Forgotten && !rescues && (run == nil || len(run.Destinations) == 0)
		break
	}
	m.puts[key] = put
	return put, nil
}
