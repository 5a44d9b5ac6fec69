package rescue

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"path"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history/replay"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/tree"
)

// merger works out the latest tree, path by path, from three trees. Theirs is the bucket's own latest.
// Ours is the last lost state. The base is the state before the lost ones.
//
// An import that mirrors is a state, so where both sides have imported, and theirs is a later mirror, it decides alone.
// If ours is the later import, it replaces what theirs left, but nothing that they have changed since.
// Elsewhere our change is taken, unless they have changed that path too. It removes nothing where they have imported.
type merger struct {
	*rescuer
	// theirImports and ourImports have the last run into each destination since the common revision. A run that
	// the bucket had before this rescue may be in both.
	theirImports, ourImports map[string]*state
	// theirMirrors is theirImports without the runs that only add.
	theirMirrors map[string]*state
	// destinations are those of both sides' imports, sorted.
	destinations []string
	// rootAt returns the root of a revision of either side.
	rootAt func(db *stardust.DB, revision int64) (node, error)
	// puts has what isPut has found.
	puts map[commitOf]bool
}

// returnToLatest commits the tree that is to be the latest, if a state was brought back.
func (r *rescuer) returnToLatest(ctx context.Context) error {
	now, err := r.bucket.Snapshot()
	if err != nil || now.Revision() == r.latest {
		return err
	}
	base, ours, theirs, err := r.roots(ctx)
	if err != nil {
		return err
	}
	m, err := r.newMerger(ctx, base.exists())
	if err != nil {
		return err
	}
	e := r.newEditor()
	if err := e.reach(ctx, m.merged(theirs, base, ours, theirs)); err != nil {
		return err
	}
	last, err := m.stamp(ctx, base, ours, theirs)
	if err != nil {
		return err
	}
	part := &commit.Stamp{Notes: map[string][]byte{}}
	part.Notes[noteRescuing], _ = json.Marshal(r.latest) // never fails for a number
	if err := noteMark(part, tree.RunMark{ID: "repair", Command: "repair"}); err != nil {
		return err
	}
	_, err = e.commit(ctx, part, last)
	return err
}

func (r *rescuer) newMerger(ctx context.Context, hasBase bool) (*merger, error) {
	rootAt := func(db *stardust.DB, revision int64) (node, error) {
		if db == r.lost {
			return r.rootOf(ctx, db, revision, r.ofBucket)
		}
		return r.rootOf(ctx, db, revision)
	}
	m := &merger{r, make(map[string]*state), make(map[string]*state), make(map[string]*state), nil, rootAt, make(map[commitOf]bool)}
	for i := range r.states {
		s := &r.states[i]
		if s.present {
			noteImport(m.ourImports, s)
		}
	}
	since := r.common
	if !hasBase { // an earlier import into one of our destinations then shows what they have changed there
		since = 0
	}
	isOurs := func(destination string) bool { return m.ourImports[destination] != nil }
	theirs, err := statesOf(ctx, r.bucket, since, true)
	for i := range theirs {
		s := &theirs[i]
		if s.revision > r.latest || s.revision <= r.common && !slices.ContainsFunc(s.mark.Destinations, isOurs) {
			continue
		}
		noteImport(m.theirImports, s)
		if s.mirrors() {
			noteImport(m.theirMirrors, s)
		}
	}
	m.destinations = slices.AppendSeq(slices.Collect(maps.Keys(m.ourImports)), maps.Keys(m.theirImports))
	slices.Sort(m.destinations)
	return m, err
}

func noteImport(imports map[string]*state, s *state) {
	for _, destination := range s.mark.Destinations {
		if imports[destination] == nil || !s.time.Before(imports[destination].time) {
			imports[destination] = s
		}
	}
}

// lastImport returns the latest run into a path or above it, or nil.
func lastImport(imports map[string]*state, at string) (last *state) {
	for ; ; at = path.Dir(at) {
		s := imports[at]
		if s != nil && (last == nil || s.time.After(last.time)) {
			last = s
		}
		if at == "/" {
			return last
		}
	}
}

// roots returns those of the three trees. If the bucket's latest takes account of the last lost
// state already, all three are that.
func (r *rescuer) roots(ctx context.Context) (base, ours, theirs node, err error) {
	theirs, err = r.rootOf(ctx, r.bucket, r.latest)
	from, to := r.common, r.common
	for _, s := range r.states {
		if s.settled && !s.detour {
			from = s.revision
		}
		if s.present && !s.detour {
			to = s.revision
		}
	}
	if err != nil || from == to {
		return theirs, theirs, theirs, err
	}
	ours, err = r.rootOf(ctx, r.lost, to, r.ofBucket)
	// A base that is too early is worse than none: a change that the bucket has undone would be made again.
	if err != nil || from == r.common && !r.exact {
		return base, ours, theirs, err
	}
	// Without a base, nothing is removed, and what both have stays theirs.
	base, err = r.baseAt(ctx, from)
	return base, ours, theirs, err
}

// merged returns the goal of a path at which both sides have a directory, and which gets the attributes of one.
func (m *merger) merged(chosen, base, ours, theirs node) goal {
	return goal{chosen, func(at string) (map[string]goal, error) {
		bases, errBase := base.children(at)
		ourOwn, errOurs := ours.children(at)
		theirOwn, errTheirs := theirs.children(at)
		if err := cmp.Or(errBase, errOurs, errTheirs); err != nil {
			return nil, err
		}
		goals := make(map[string]goal)
		for _, name := range namesOf(ourOwn, theirOwn) {
			want, err := m.goalOf(path.Join(at, name), bases[name], ourOwn[name], theirOwn[name])
			if err != nil {
				return nil, err
			}
			goals[name] = want
		}
		return goals, nil
	}}
}

func (m *merger) goalOf(at string, base, ours, theirs node) (goal, error) {
	directories := ours.isDirectory() && theirs.isDirectory()
	same := func(a, b node) (bool, error) {
		if directories {
			return alike(a, b) // what is in them is merged by itself
		}
		return alikeThroughout(at, a, b)
	}
	chosen, conflict, err := m.choose(at, base, ours, theirs, same)
	if directories {
		return m.merged(chosen, base, ours, theirs), err
	}
	if conflict {
		m.report.Conflicts = append(m.report.Conflicts, replay.Conflict{Name: at})
	}
	return whole(chosen), err
}

// chooseBy is choose if the imports are known to have covered the path.
func (m *merger) chooseBy(last imports, at string, base, ours, theirs node, same func(a, b node) (bool, error)) (chosen node, conflict bool, _ error) {
	ourImport, theirImport, theirMirror := last.ours, last.theirs, last.theirMirror
	if ourImport != nil && theirImport != nil && ourImport.settled && ourImport.mark.ID == theirImport.mark.ID {
		ourImport, theirImport, theirMirror = nil, nil, nil // it says nothing of either side's later changes
	}
	if ourImport != nil && theirImport != nil {
		if ourImport.time.After(theirImport.time) {
			return m.chooseAfterImports(at, ourImport, theirImport, base, ours, theirs, same)
		}
		if theirMirror != nil && !ourImport.time.After(theirMirror.time) {
			return theirs, false, nil
		}
	}
	for _, other := range []node{base, theirs} {
		nothingNew, err := same(ours, other)
		if err != nil || nothingNew {
			return theirs, false, err
		}
	}
	untouched, err := same(theirs, base)
	removes := theirs.exists() && theirs.Kind != ours.Kind
	onlyAdded := theirMirror == nil || ourImport != nil // whose import is later than their mirror
	if untouched && (theirImport == nil || onlyAdded && !removes) {
		return ours, false, err
	}
	return theirs, true, err
}

// chooseAfterImports is choose where our import is later than theirs.
func (m *merger) chooseAfterImports(at string, ourImport, theirImport *state, base, ours, theirs node, same func(a, b node) (bool, error)) (chosen node, conflict bool, _ error) {
	agree, err := same(ours, theirs)
	if err != nil || agree {
		return theirs, false, err
	}
	imported, err := m.nodeAt(m.bucket, theirImport.revision, at)
	if isForgotten(err) {
		imported, err = base, nil // so any change of theirs counts as a newer one
	}
	asImported, errImported := same(theirs, imported)
	untouched, errTheirs := same(theirs, base)
	nothingNew, errOurs := same(ours, base)
	err = cmp.Or(err, errImported, errTheirs, errOurs)
	// An import that came back may be older than the base, and has then left nothing in the latest tree.
	asImported = asImported || theirImport.detour && untouched
	// What an import has added to a directory is not outdated by another import that lacks it.
	outdated := ourImport.mirrors() && (theirImport.mirrors() || untouched)
	removes := theirs.exists() && theirs.Kind != ours.Kind
	if asImported && (outdated || !nothingNew && !removes) {
		return ours, false, err
	}
	return theirs, !nothingNew, err
}

// mirrors reports whether an import has left nothing in its destination but what its sources had.
func (s *state) mirrors() bool { return s.mark.Finished && !s.mark.Adds }

// nodeAt returns what a revision of either side has at a path.
func (m *merger) nodeAt(db *stardust.DB, revision int64, at string) (node, error) {
	root, err := m.rootAt(db, revision)
	if err != nil {
		return node{}, err
	}
	return root.find(at)
}

// stamp returns that of the last commit.
func (m *merger) stamp(ctx context.Context, base, ours, theirs node) (*commit.Stamp, error) {
	had, errHad := m.hadNote()
	stamp := &commit.Stamp{Notes: map[string][]byte{
		noteRescued: had, noteRescuing: nil, tree.AttributeMessage: []byte(`"the latest state, after a repair"`),
	}}
	root, _, errRoot := m.choose("/", base, ours, theirs, func(a, b node) (bool, error) {
		if !a.exists() || !b.exists() {
			return false, nil
		}
		one, errOne := a.db.Replica().RootMetadata(ctx, a.at)
		other, errOther := b.db.Replica().RootMetadata(ctx, b.at)
		return slices.Equal(one, other), cmp.Or(errOne, errOther)
	})
	return stamp, cmp.Or(errHad, errRoot, m.noteRoot(ctx, stamp, root), m.noteUnfinished(stamp))
}

// noteUnfinished marks each destination of a lost run whose last import, on either side, was cut short.
func (m *merger) noteUnfinished(stamp *commit.Stamp) error {
	for destination, last := range m.ourImports {
		theirs := lastImport(m.theirImports, destination)
		if theirs != nil && !last.time.After(theirs.time) {
			last = theirs
		}
		if last.mark.Finished {
			continue
		}
		if err := noteMark(stamp, m.withoutPurged(last.mark)); err != nil {
			return err
		}
	}
	return nil
}
