package tree

import (
	"slices"

	"github.com/stardustdb/stardust/internal/catalog"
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
		var refusal error
		err := v.History(id.Entity, func(one *catalog.Version) bool {
			if versions[catalog.VersionID{Entity: one.Entity, Revision: one.Revision}] {
				refusal = checkDrop(one, &before, tags)
			} else {
				before = *one
			}
			return refusal == nil
		})
		if err != nil {
			return err
		}
		if refusal != nil {
			return refusal
		}
	}
	return nil
}

func checkDrop(one, before *catalog.Version, tags []Tag) error {
	why := ""
	switch shows := func(t Tag) bool { return one.Revision <= t.Revision && t.Revision < one.Until }; {
	case !one.File:
		why = "is a directory"
	case one.Until == 0:
		why = "is the current one"
	case before.Entity != 0 && (before.Parent != one.Parent || before.Name != one.Name):
		why = "began with a move"
	case slices.ContainsFunc(tags, shows):
		why = "is kept by a tag"
	default:
		return nil
	}
	return Refuse(Invalid, "the version of revision %d of %s %s", one.Revision, Quote(one.Name), why)
}
