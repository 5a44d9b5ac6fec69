package tree

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/retain"
)

// IsDue reports whether a run that has changed nothing must be recorded all the same, for one of its
// Destinations or Files. It must if its series has no run there, or if the last one left something else.
// Another job has then stored the change first, and the series would lack that state.
func (m *RunMark) IsDue(v *catalog.View, path string) (bool, error) {
	now, err := nodeAt(v, path)
	if now == nil {
		return false, err
	}
	name, since := runPrefix, now.Revision // no earlier put can have left this version
	i := slices.Index(m.Destinations, path)
	if i >= 0 {
		name, since = m.Attributes()[i], 0
	}
	last, err := m.lastOfSeries(v, name, since, path)
	if err != nil || last == 0 {
		return err == nil, err
	}
	return differs(v, last, path, now)
}

// lastOfSeries returns the last readable revision, from one on, that ends a run of the mark's series at a path, or zero.
func (m *RunMark) lastOfSeries(v *catalog.View, name string, since int64, path string) (last int64, _ error) {
	gaps, err := v.Gaps()
	if err != nil {
		return 0, err
	}
	var bad error
	err = v.NoteValues(name, since, func(a *catalog.AttributeRow) bool {
		var other RunMark
		other, bad = ParseRunMark(a.Value)
		if other.Finished && !gaps.Has(a.Revision) && m.job().Follows(other.job(), path) {
			last = a.Revision
		}
		return bad == nil && last == 0
	})
	return last, cmp.Or(err, bad)
}

func (m *RunMark) job() *retain.Run {
	return &retain.Run{Series: m.Series, Ended: m.Ended, Host: m.Host, Destinations: m.Destinations, Files: m.Files}
}

// nodeAt returns the node at a path, or nil.
func nodeAt(v *catalog.View, path string) (*catalog.Node, error) {
	names, err := SplitPath(path)
	var at Place
	if err == nil {
		at, err = Find(v, path, names)
	}
	if Refused(err) || err == nil && at.Depth < len(names) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &at.Node, nil
}

// differs reports whether anything at or beneath a path has changed since a revision. now is the node there.
func differs(v *catalog.View, revision int64, path string, now *catalog.Node) (bool, error) {
	latest, errLatest := v.LastRevision()
	then, errThen := nodeAt(v.At(revision), path)
	if err := cmp.Or(errLatest, errThen); err != nil || then == nil {
		return err == nil, err
	}
	// The root has no versions, so only this shows a change of its metadata.
	was, errWas := FileAttribute(v.At(revision), then.Entity)
	is, errIs := FileAttribute(v, now.Entity)
	if err := cmp.Or(errWas, errIs); err != nil || !bytes.Equal(was, is) {
		return err == nil, err
	}
	side := func(at int64, top *catalog.Node) Side {
		return Side{Read: func(fn func(*catalog.View) error) error { return fn(v.At(at)) }, At: at, Top: top}
	}
	changed := false
	err := Compare(side(revision, then), side(latest, now), true, func(Pair) bool {
		changed = true
		return false
	})
	return changed, err
}
