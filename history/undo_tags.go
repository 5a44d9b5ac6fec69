package history

// What an undo does to the tags of branches:
//
//   - A merge has moved or marked a tag in its own commit. An undo of the whole merge takes that back, so that the next
//     merge offers the same changes again. An undo of some of its files is a correction in the target, and leaves the tag.
//   - A directory that comes back gets a new entity, which the tags then name. A deleted branch gets its tag back.

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/inside"
)

// tagChange is a tag before and after the undone commit. after is nil if the commit has removed the tag.
type tagChange struct {
	before tree.Tag
	after  *tree.Tag
}

// changesTagsAsWork reports whether a commit without changes of nodes is a merge, or the undo of one. Other such commits
// only set tags, and cannot be undone.
func changesTagsAsWork(t *stardust.Transaction) bool {
	isUndo := t.Run() != nil && t.Run().Command == commandUndo && len(t.TagNames()) > 0
	isMerge := slices.ContainsFunc(t.Facts, func(f stardust.Fact) bool { return f.Entity == 0 && f.Attribute == tree.AttributeMerge })
	return !t.Forgotten && (isUndo || isMerge)
}

// readTagChanges fills u.tags. last is the last commit that is undone.
func (u *undoneCommit) readTagChanges(db *stardust.DB, last *stardust.Transaction, o *UndoOptions) error {
	before, errBefore := inside.Of(db).TagsIn(u.before)
	after, errAfter := inside.Of(db).TagsIn(u.after)
	selected := absolutePath(o.Scope.Path + "/" + o.Path)
	if len(u.changes) == 0 && (selected != "" || !changesTagsAsWork(last)) {
		return cmp.Or(errBefore, errAfter)
	}
	isSelected := func(t *tree.Tag) bool {
		if t.Target == nil {
			return false
		}
		at, err := reads.PathIn(u.after, t.Target.Directory)
		return err == nil && isWithin(at, selected)
	}
	for _, tag := range before {
		isWritten := func(f stardust.Fact) bool { return f.Entity == 0 && f.Attribute == tree.TagPrefix+tag.Name }
		c := tagChange{tag, (&branchGraph{tags: after}).tagNamed(tag.Name)}
		if slices.ContainsFunc(last.Facts, isWritten) && (selected == "" || c.after == nil || isSelected(&tag) || isSelected(c.after)) {
			u.tags = append(u.tags, c)
		}
	}
	return cmp.Or(errBefore, errAfter)
}

// restoredDirectories returns the paths of the removed directories that the undo brings back, by their former entities.
func (u *undoPlan) restoredDirectories() map[int64]string {
	paths := make(map[int64]string)
	for _, n := range u.nodes {
		isBack := n.after == nil && n.result != nil && n.before.Record.Kind == stardust.KindDirectory
		if isBack && u.NodeOrNil(u.now.Get(n.before.Record.Entity)) == nil {
			paths[n.before.Record.Entity] = n.result.Path
		}
	}
	return paths
}

// tagUndo is what an undo does to tags.
type tagUndo struct {
	*undoneCommit
	restored map[int64]string // see restoredDirectories
}

// movedBack returns the tags whose moves and marks go back, with their new values. It refuses the undo of a merge after
// which the branch was merged again.
func (u *tagUndo) movedBack(g *branchGraph) (tags []tree.Tag, _ error) {
	for _, c := range u.tags {
		now := g.tagNamed(c.before.Name)
		if c.after == nil || now == nil {
			continue
		}
		back := *now
		switch {
		case c.before.Revision == c.after.Revision:
			back.Merged = valueAfterUndo(c.before.Merged, c.after.Merged, now.Merged)
			back.Unclear = valueAfterUndo(c.before.Unclear, c.after.Unclear, now.Unclear)
		case now.Target != nil && (c.after.Target == nil || now.Target.Since != c.after.Target.Since) && now.Revision == c.after.Revision:
			// The target was merged onward and deleted, so the undo finds nothing to take back.
		case now.Revision == c.after.Revision:
			back = u.beforeMove(g, &c, now)
		case now.Revision != c.before.Revision && now.Target != nil:
			at, exists := g.pathOf(now.Branch)
			if exists {
				describe := func(Conflict) string { return fmt.Sprintf("the branch %q was merged again since then", at) }
				return nil, conflictsError([]Conflict{{at, "merged it", "merged it again"}}, describe, "undo the later merges first, or undo only some files")
			}
		}
		if !back.Equal(now) {
			tags = append(tags, back)
		}
	}
	return tags, g.Err
}

func valueAfterUndo(before, after, now int64) int64 {
	if now == after {
		return before
	}
	return now
}

// beforeMove returns a tag as it was before the undone commit moved it.
func (u *tagUndo) beforeMove(g *branchGraph, c *tagChange, now *tree.Tag) tree.Tag {
	back := c.before
	back.Unclear = valueAfterUndo(c.before.Unclear, c.after.Unclear, now.Unclear)
	back.Branch, back.Origin = now.Branch, now.Origin
	if now.Branch != c.before.Branch { // an undo has brought the branch back since
		back.Base = cmp.Or(c.before.Base, c.before.Branch)
	}
	if back.Target == nil || now.Target == nil {
		return back
	}
	target, changed := *back.Target, now.Target.Directory
	hasGotUndoneWork := func(t tree.Tag) bool {
		return t.Branch == changed && t.Revision >= u.revision || t.Origin != nil && t.Origin.Directory == changed && t.Origin.Revision >= u.revision
	}
	switch {
	case target.Directory == c.after.Target.Directory:
		target.Directory = changed
		target.Except = append(slices.Clone(target.Except), [2]int64{u.revision, tree.ThisCommit})
	case slices.ContainsFunc(g.tags, hasGotUndoneWork):
		back.Unclear = tree.ThisCommit
	}
	back.Target = &target
	return back
}

// addTo adds the edits of the tags to a graph's batch, which has all other edits of the undo.
func (u *tagUndo) addTo(g *branchGraph) error {
	tags, err := u.movedBack(g)
	for _, tag := range tags {
		if tag.Revision == g.tagNamed(tag.Name).Revision {
			g.amend(tag)
		} else {
			g.set(tag)
		}
	}
	for _, c := range u.tags {
		_, isBack := u.restored[c.before.Branch]
		if c.after == nil && isBack && g.tagNamed(c.before.Name) == nil {
			g.set(c.before)
		}
	}
	successors := make(map[int64]int64)
	successorOf := func(former int64) int64 {
		at, isBack := u.restored[former]
		if isBack && successors[former] == 0 {
			entity, err := g.now.EntityAt(at)
			g.Fail(err)
			successors[former] = entity
			if g.tagOf(entity) != nil { // another branch has taken the path
				successors[former] = former
			}
		}
		return cmp.Or(successors[former], former)
	}
	for _, tag := range slices.Clone(g.tags) {
		renamed := tag.Renumbered(successorOf, func(revision int64) int64 { return revision })
		renamed.Base, renamed.Altered = tag.Base, tag.Altered // these name nodes of the tag's revision
		if renamed.Branch != tag.Branch {
			renamed.Base = cmp.Or(tag.Base, tag.Branch)
		}
		if !renamed.Equal(&tag) {
			g.amend(renamed)
		}
	}
	return cmp.Or(err, g.Err)
}

// concerns reports whether the undo may have to edit one of some tags.
func (u *tagUndo) concerns(tags []tree.Tag) (isConcerned bool) {
	note := func(entity int64) int64 {
		_, isBack := u.restored[entity]
		isConcerned = isConcerned || isBack
		return entity
	}
	for _, tag := range tags {
		tag.Renumbered(note, func(revision int64) int64 { return revision })
	}
	return isConcerned || len(u.tags) > 0
}
