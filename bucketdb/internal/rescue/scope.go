package rescue

import (
	"cmp"
	"context"
	"path"
)

// scope has the paths that the commit of a lost state may touch. Every other node keeps its identity and
// its history, on which share links, replays and restores depend.
type scope map[string]extent

// extent says how much of a path is in a scope.
type extent int

const (
	onTheWay   extent = iota // it need only be a directory
	itself                   // the node, without the children of a directory
	throughout               // the node, and all that is in it
)

func (s scope) add(at string, e extent) {
	s[at] = max(s[at], e)
	if at != "/" {
		s.add(path.Dir(at), onTheWay)
	}
}

// scopeOf returns the destinations of a lost state's run, and what has changed since an earlier lost revision.
// If a change lies in the destination of any lost run, the scope has that whole directory. A part of it
// would mix the files of several runs.
func (r *rescuer) scopeOf(ctx context.Context, from int64, to node, destinations []string) (scope, error) {
	s, err := r.changesSince(ctx, from, to)
	if err != nil {
		return nil, err
	}
	for at := range r.lostDestinations {
		_, changed := s[at]
		if changed {
			s.add(at, throughout)
		}
	}
	for _, at := range destinations {
		s.add(at, throughout)
	}
	return s, nil
}

// changesSince returns the paths at which a lost state differs from an earlier lost revision.
func (r *rescuer) changesSince(ctx context.Context, from int64, to node) (scope, error) {
	s := make(scope)
	base, err := r.baseAt(ctx, from)
	if err == nil && !base.exists() {
		base, err = r.rootBefore(ctx, from) // an earlier base makes the scope larger, which is safe
	}
	if err != nil {
		return nil, err
	}
	if base.db != to.db {
		return s, s.addChanges("/", base, to)
	}
	// Within one file, only what differs is visited.
	for pair, err := range to.tree.Compare(base.tree, "/") {
		if err != nil {
			return nil, err
		}
		s.add("/"+pair.Path, itself)
	}
	return s, nil
}

// addChanges adds the paths at which two trees differ.
func (s scope) addChanges(at string, before, after node) error {
	same, errSame := alike(before, after)
	if !same {
		s.add(at, itself)
	}
	befores, errBefore := before.children(at)
	afters, errAfter := after.children(at)
	err := cmp.Or(errSame, errBefore, errAfter)
	for _, name := range namesOf(befores, afters) {
		if err != nil {
			break
		}
		err = s.addChanges(path.Join(at, name), befores[name], afters[name])
	}
	return err
}

// baseAt returns the root of a lost or common revision, or nothing if both sides have forgotten it.
func (r *rescuer) baseAt(ctx context.Context, revision int64) (node, error) {
	base, err := r.rootOf(ctx, r.lost, revision, r.ofBucket)
	if isForgotten(err) {
		// What we have purged must not pass for something that we have removed.
		base, err = r.rootOf(ctx, r.bucket, revision, r.ofBucket, r.ofLost)
	}
	return base, unlessForgotten(err)
}

// rootBefore returns the root of the last revision before another that the lost side has kept.
func (r *rescuer) rootBefore(ctx context.Context, revision int64) (node, error) {
	kept, err := r.lost.KeptBefore(revision)
	if err != nil {
		return node{}, err
	}
	return r.rootOf(ctx, r.lost, kept.Revision(), r.ofBucket)
}
