package core

import (
	"strings"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Tags returns all tags as the batch sees them. The commit does not validate this read.
func (b *Batch) Tags() (tags []tree.Tag, _ error) {
	err := b.Read(VerbUnvalidatedStat, "", func(v *catalog.View, _ *commit.Found) error {
		stored, err := tree.AllTags(v)
		tags = b.branching.Tags(stored)
		return err
	})
	return tags, err
}

// EntityAt returns the number by which a tag names the node at a path, which is negative for a node that the batch has
// made. It has the errors of stardust.Batch.Stat. The commit does not validate this read.
func (b *Batch) EntityAt(path string) (entity int64, _ error) {
	at, _ := PathTarget(path) // read checks the path
	err := b.Read(VerbUnvalidatedStat, path, func(_ *catalog.View, found *commit.Found) error {
		entity, b.edits = b.branching.EntityInTags(b.view.staging, b.edits, at, found.Node.Entity)
		if len(b.edits) > len(b.labels) {
			b.labels, b.drafts = append(b.labels, editLabel{}), append(b.drafts, nil)
		}
		return nil
	})
	return entity, err
}

// PathOf is the inverse of EntityAt. It returns StatusNotFound for a node that the batch does not see.
func (b *Batch) PathOf(entity int64) (path string, _ error) {
	err := b.Read(VerbUnvalidatedStat, "", func(*catalog.View, *commit.Found) error {
		staging := b.view.staging
		names, err := tree.Path(staging.Tree(), staging.StagedEntity(entity))
		path = "/" + strings.Join(names, "/")
		return err
	})
	return path, err
}

// EditTag adds the edit of a tag. The commit conflicts unless the tag is as the edit expects.
func (b *Batch) EditTag(e commit.TagEdit) error {
	return b.withView(func() error {
		b.branching.EditTag(e)
		return nil
	})
}

// AddMerge marks the batch's commit as a merge; see [commit.Branching.AddMerge].
func (b *Batch) AddMerge(merge tree.MergeOf, isAlone bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.branching.AddMerge(merge, isAlone)
}

// GuardRemoval makes the commit conflict if the batch removes the directory at a path, or a part of it, and another
// writer has changed anything there. It does nothing if the path is missing.
func (b *Batch) GuardRemoval(path string) {
	names, _ := tree.SplitPath(path) // read checks the path
	_ = b.Read(VerbUnvalidatedStat, path, func(_ *catalog.View, found *commit.Found) error {
		b.branching.GuardRemoval(names, found.Node)
		return nil
	})
}

// AddCopy notes that the batch's last edits have made a branch. It fills in c.End.
func (b *Batch) AddCopy(c commit.Copy) {
	b.mu.Lock()
	defer b.mu.Unlock()
	c.End = len(b.edits)
	b.branching.AddCopy(c)
}

// RequireUnchangedTree makes the commit conflict as stardust.Batch.Find does, and has its errors. It reports whether the batch
// itself has edited a node at or beneath path.
func (b *Batch) RequireUnchangedTree(path string) (isEdited bool, _ error) {
	top, _ := tree.SplitPath(path) // read checks the path
	err := b.Read(commit.Stat, path, func(_ *catalog.View, found *commit.Found) error {
		b.view.staging.TrackSearch(&found.Node)
		isEdited = commit.ChangesWithin(b.edits, top)
		return nil
	})
	return isEdited, err
}
