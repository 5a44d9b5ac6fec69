package history

// What the log says of branches. It names each merge, and hides the tags by which branches remember their merges. Such a
// tag lies on the revision before its merge, where it would label somebody else's commit.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/history/reads"
)

// LoggedMerge is a merge in the log, with the absolute paths that its directories had then. A path is empty if no kept
// revision beside the merge has that directory.
type LoggedMerge struct {
	Source string `json:"source"`
	Target string `json:"target"`
}

// mergesOf returns the merges that a transaction tells of, after the kept revision previous.
func mergesOf(t *stardust.Commit, previous int64, before, after *scopeView) (merges []LoggedMerge, _ error) {
	var mark tree.Merge
	for _, f := range t.Facts {
		if value, isSet := f.Value.(*stardust.Document); isSet && f.Entity == 0 && f.Attribute == tree.AttributeMerge {
			_ = value.Decode(&mark) // the log is still right without the names of an unreadable merge
		}
	}
	for _, merge := range mark.Merges {
		if merge.Revision <= previous {
			continue
		}
		source, errSource := pathInEither(before, after, merge.Source)
		target, errTarget := pathInEither(after, before, merge.Target)
		if err := cmp.Or(errSource, errTarget); err != nil {
			return nil, err
		}
		if isWithin(target, after.scope.Path) || isWithin(after.scope.Path, target) {
			merges = append(merges, LoggedMerge{source, target})
		}
	}
	return merges, nil
}

// pathInEither returns the path of a directory in the first of two views that has it, or "".
func pathInEither(first, second *scopeView, entity int64) (string, error) {
	for _, view := range []*scopeView{first, second} {
		if at, err := reads.PathIn(view.tree, entity); !reads.IsAbsent(err) {
			return shownPath(at), err
		}
	}
	return "", nil
}

// addMerges adds those merges that are not listed yet.
func (all *Changes) addMerges(more []LoggedMerge) {
	for _, merge := range more {
		if !slices.Contains(all.Merges, merge) {
			all.Merges = append(all.Merges, merge)
		}
	}
}

// tagsByRevision returns the names of the tags that the log shows.
func tagsByRevision(tags []tree.Tag) map[int64][]string {
	names := make(map[int64][]string)
	for _, tag := range tags {
		if tag.Branch == 0 {
			names[tag.Revision] = append(names[tag.Revision], tag.Name)
		}
	}
	return names
}

// EditedTags returns the names of the tags that the entry's last commit has set or removed. If that commit has made,
// merged or deleted a branch, the branch's tag is left out.
func (e *Entry) EditedTags() []string {
	names := reads.TagNames(&e.Commit)
	if e.Changes.Total == 0 && e.Changes.Merges == nil {
		return names
	}
	for _, f := range e.Commit.Facts {
		name, isTag := strings.CutPrefix(f.Attribute, tree.TagPrefix)
		var tag tree.Tag
		if value, isSet := f.Value.(*stardust.Document); isTag && (!isSet || value.Decode(&tag) != nil || tag.Branch != 0) {
			names = slices.DeleteFunc(names, func(other string) bool { return other == name })
		}
	}
	return names
}
