package tree

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// IsDue reports whether a run that has changed nothing must be recorded all the same, for one of its
// Destinations or Files. It must if another job has stored its files first, so that its series would
// lack that state. brings reports whether a node is one of the run's own.
//
// Other changes do not count, since each recorded run pushes an older one out of its series. Nor does
// another host's job count for a run without a name: that host's copy would diverge from its bucket.
func (m *RunInfo) IsDue(v *catalog.View, path string, brings func(entity int64) bool) (bool, error) {
	now, err := nodeAt(v, path)
	if now == nil {
		return false, err
	}
	name := runPrefix
	i := slices.Index(m.Destinations, path)
	if i >= 0 {
		name = m.Attributes()[i]
	} else {
		brings = func(entity int64) bool { return entity == now.Entity }
	}
	if m.Series == "" {
		shares, err := m.sharesWithOwnHost(v, path)
		if err != nil || !shares {
			return false, err
		}
	}
	last, err := m.lastOfSeries(v, name, path)
	if err != nil || last == 0 {
		return err == nil, err
	}
	return differs(v, last, path, now, brings)
}

// sharesWithOwnHost reports whether another job of the run's host imports to a path, above it or beneath it.
func (m *RunInfo) sharesWithOwnHost(v *catalog.View, path string) (shares bool, _ error) {
	var bad error
	own := m.ForRetention()
	err := v.Annotations(runPrefix, func(a *catalog.AttributeRow) bool {
		var other RunInfo
		other, bad = ParseRunInfo(a.Value)
		shares = other.Host == m.Host && other.ForRetention().Overlaps(path) && !own.Follows(other.ForRetention(), path)
		return bad == nil && !shares
	})
	return shares, cmp.Or(err, bad)
}

// lastOfSeries returns the last readable revision that ends a run of m's series at a path, or zero.
func (m *RunInfo) lastOfSeries(v *catalog.View, name, path string) (last int64, _ error) {
	gaps, err := v.Gaps()
	if err != nil {
		return 0, err
	}
	var bad error
	own := m.ForRetention()
	err = v.AnnotationValues(name, func(a *catalog.AttributeRow) bool {
		var other RunInfo
		other, bad = ParseRunInfo(a.Value)
		if other.Finished && !gaps.Has(a.Revision) && own.Follows(other.ForRetention(), path) {
			last = a.Revision
		}
		return bad == nil && last == 0
	})
	return last, cmp.Or(err, bad)
}

// nodeAt returns the node at a path, or nil.
func nodeAt(v *catalog.View, path string) (*catalog.Node, error) {
	names, err := SplitPath(path)
	var at Prefix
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

// differs reports whether a node at or beneath a path, of those that a run brings, had other content or
// file metadata at a revision. now is the node at the path.
func differs(v *catalog.View, revision int64, path string, now *catalog.Node, brings func(int64) bool) (changed bool, _ error) {
	latest, errLatest := v.LastRevision()
	then, errThen := nodeAt(v.At(revision), path)
	err := cmp.Or(errLatest, errThen)
	if err != nil || then == nil {
		return err == nil, err
	}
	var errWas, errIs error
	err = Compare(operandAt(v, revision, then), operandAt(v, latest, now), true, func(p Pair) bool {
		if p.After == nil || !brings(p.After.Entity) {
			return true
		}
		changed = p.Before == nil || p.Before.Digest != p.After.Digest
		if !changed {
			var was, is []byte
			was, errWas = FileAttribute(v.At(revision), p.Before.Entity)
			is, errIs = FileAttribute(v, p.After.Entity)
			changed = !bytes.Equal(was, is)
		}
		return !changed && errWas == nil && errIs == nil
	})
	return changed, cmp.Or(err, errWas, errIs)
}

// operandAt returns the side of a comparison that has a node at a revision, read through a view.
func operandAt(v *catalog.View, revision int64, top *catalog.Node) Operand {
	return Operand{Read: func(fn func(*catalog.View) error) error { return fn(v.At(revision)) }, At: revision, Top: top}
}
