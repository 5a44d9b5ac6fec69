package mirror

import "github.com/stardustdb/stardust/objectstore"

// Options.Immutable is a promise of the caller, on which this mirror and the mirrors of other nodes skip their
// confirmations. The mirror reports each overwrite of an immutable copy that it sees, whichever client made it.

// An ImmutableNamer is an optional interface of a [Policy] that knows which of its objects never change. Those are
// treated as if Options.Immutable named them, so their reads cost no request.
type ImmutableNamer interface {
	// IsImmutable reports whether the object at path is never overwritten with other bytes. It must be cheap, and
	// must not call the mirror.
	IsImmutable(path objectstore.Path) bool
}

// withNamesOf extends Options.Immutable, which may be nil, by the names that a policy knows to be immutable.
func withNamesOf(policy Policy, immutable func(objectstore.Path) bool) func(objectstore.Path) bool {
	namer, ok := policy.(ImmutableNamer)
	switch {
	case !ok:
		return immutable
	case immutable == nil:
		return namer.IsImmutable
	}
	return func(path objectstore.Path) bool { return namer.IsImmutable(path) || immutable(path) }
}

func (m *Mirror) isImmutable(path objectstore.Path) bool {
	return m.options.Immutable != nil && m.options.Immutable(path)
}

// checkImmutableWrite reports a successful write through the mirror that has replaced the version of an immutable
// copy. It must be called before that copy is dropped.
func (m *Mirror) checkImmutableWrite(path objectstore.Path, newETag string) {
	e := m.local.Index.Get(path)
	if e != nil && newETag != "" && !e.HasETag(newETag) && m.isImmutable(path) {
		m.reportImmutableOverwrite(path)
	}
}

func (m *Mirror) reportImmutableOverwrite(path objectstore.Path) {
	m.immutableOverwrite.Store(&path)
	addToCounter(&m.counters.ImmutableOverwrites, 1)
	m.logger.Error("an immutable name was overwritten, so reads may have got its old bytes; declare only names that are never used again", "path", path)
}
