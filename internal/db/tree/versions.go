package tree

import (
	"cmp"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// CheckDrop refuses versions that cannot be taken out of their files' histories: the version
// before each takes its revisions, and must fit into their trees.
func CheckDrop(v *catalog.View, versions map[catalog.VersionID]bool) error {
	var tags []Tag
	if err := Tags(v, func(t Tag) bool { tags = append(tags, t); return true }); err != nil {
		return err
	}
	checked := make(map[int64]bool)
	for id := range versions {
		if checked[id.Entity] {
			continue
		}
		checked[id.Entity] = true
		var before catalog.Version
		var going []drop
		err := v.History(id.Entity, func(one *catalog.Version) bool {
			if versions[catalog.VersionID{Entity: one.Entity, Revision: one.Revision}] {
				going = append(going, drop{*one, before})
			} else {
				before = *one
			}
			return true
		})
		if err != nil {
			return err
		}
		for i := range going {
			if err := going[i].check(v, tags); err != nil {
				return err
			}
		}
	}
	return nil
}

// drop is a version that is to go, and the one that takes its revisions, if any.
type drop struct{ one, before catalog.Version }

func (d *drop) check(v *catalog.View, tags []Tag) error {
	one, before := &d.one, &d.before
	moved, err := directoryMoved(v, one.Parent, cmp.Or(before.Revision, one.Revision), cmp.Or(one.Until, catalog.LatestRevision))
	if err != nil {
		return err
	}
	shows := func(t Tag) bool { return one.Revision <= t.Revision && t.Revision < one.Until }
	why := ""
	switch {
	case !one.File:
		why = "is a directory"
	case one.Until == 0:
		why = "is the current one"
	case before.Entity != 0 && (before.Parent != one.Parent || before.Name != one.Name):
		why = "began with a move"
	case moved:
		why = "was moved with its directory, or follows one that was"
	case slices.ContainsFunc(tags, shows):
		why = "is kept by a tag"
	default:
		return nil
	}
	return Refuse(Invalid, "the version of revision %d of %s %s", one.Revision, Quote(one.Name), why)
}

// directoryMoved reports whether a directory had more than one path in the revisions [from, until).
func directoryMoved(v *catalog.View, directory, from, until int64) (bool, error) {
	seen := make(map[int64]bool) // against a loop in damaged tables
	for directory != catalog.Root && !seen[directory] {
		seen[directory] = true
		var first catalog.Node
		moved := false
		err := v.History(directory, func(one *catalog.Version) bool {
			if one.Revision >= until || one.Until != 0 && one.Until <= from {
				return true
			}
			if first.Entity == 0 {
				first = one.Node
			}
			moved = one.Parent != first.Parent || one.Name != first.Name
			return !moved
		})
		if err != nil || moved {
			return moved, err
		}
		directory = first.Parent
	}
	return false, nil
}
