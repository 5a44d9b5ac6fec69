package stardust

import (
	"strings"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// batchInside has the further methods of a Batch. Their errors end the batch, as those of its reads do.
type batchInside struct{ b *Batch }

// For implements what [inside.Of] asks for.
func (batchInside) For(b *Batch) batchInside { return batchInside{b} }

// Revision returns the revision that the batch reads.
func (i batchInside) Revision() (revision int64, _ error) {
	err := i.b.withView(func() error {
		revision = i.b.view.snapshot.revision
		return nil
	})
	return revision, err
}

// MakeSeparable sets [BatchOptions.Separable].
func (i batchInside) MakeSeparable() {
	i.b.mu.Lock()
	defer i.b.mu.Unlock()
	i.b.isSeparable = true
}

// Tags returns all tags as the batch sees them. The commit does not validate this read.
func (i batchInside) Tags() (tags []tree.Tag, _ error) {
	err := i.b.read(verbUnvalidatedStat, "", func(v *catalog.View, _ *commit.Found) error {
		stored, err := tree.AllTags(v)
		tags = i.b.branching.Tags(stored)
		return err
	})
	return tags, err
}

// EntityAt returns the number by which a tag names the node at a path, which is negative for a node that the batch has
// made. It has the errors of [Batch.Stat]. The commit does not validate this read.
func (i batchInside) EntityAt(path string) (entity int64, _ error) {
	b := i.b
	at, _ := pathTarget(path) // read checks the path
	err := b.read(verbUnvalidatedStat, path, func(_ *catalog.View, found *commit.Found) error {
		entity, b.edits = b.branching.EntityInTags(b.view.staging, b.edits, at, found.Node.Entity)
		if len(b.edits) > len(b.labels) {
			b.labels, b.drafts = append(b.labels, editLabel{}), append(b.drafts, nil)
		}
		return nil
	})
	return entity, err
}

// PathOf is the inverse of EntityAt. It returns StatusNotFound for a node that the batch does not see.
func (i batchInside) PathOf(entity int64) (path string, _ error) {
	err := i.b.read(verbUnvalidatedStat, "", func(*catalog.View, *commit.Found) error {
		staging := i.b.view.staging
		names, err := tree.Path(staging.Tree(), staging.StagedEntity(entity))
		path = "/" + strings.Join(names, "/")
		return err
	})
	return path, err
}

// EditTag adds the edit of a tag. The commit conflicts unless the tag is as the edit expects.
func (i batchInside) EditTag(e commit.TagEdit) error {
	return i.b.withView(func() error {
		i.b.branching.EditTag(e)
		return nil
	})
}

// AddMerge marks the batch's commit as a merge; see [commit.Branching.AddMerge].
func (i batchInside) AddMerge(merge tree.MergeOf, isAlone bool) {
	i.b.mu.Lock()
	defer i.b.mu.Unlock()
	i.b.branching.AddMerge(merge, isAlone)
}

// GuardRemoval makes the commit conflict if the batch removes the directory at a path, or a part of it, and another
// writer has changed anything there. It does nothing if the path is missing.
func (i batchInside) GuardRemoval(path string) {
	names, _ := tree.SplitPath(path) // read checks the path
	_ = i.b.read(verbUnvalidatedStat, path, func(_ *catalog.View, found *commit.Found) error {
		i.b.branching.GuardRemoval(names, found.Node)
		return nil
	})
}

// AddCopy notes that the batch's last edits have made a branch. It fills in c.End.
func (i batchInside) AddCopy(c commit.Copy) {
	i.b.mu.Lock()
	defer i.b.mu.Unlock()
	c.End = len(i.b.edits)
	i.b.branching.AddCopy(c)
}

// RequireUnchangedTree makes the commit conflict as [Batch.Find] does, and has its errors. It reports whether the batch
// itself has edited a node at or beneath path.
func (i batchInside) RequireUnchangedTree(path string) (isEdited bool, _ error) {
	b := i.b
	top, _ := tree.SplitPath(path) // read checks the path
	err := b.read(commit.Stat, path, func(_ *catalog.View, found *commit.Found) error {
		b.view.staging.TrackSearch(&found.Node)
		isEdited = commit.ChangesWithin(b.edits, top)
		return nil
	})
	return isEdited, err
}

// DeferCleanup is for a caller that adds edits on an event loop. A failed edit then ends the batch and its turn, but
// only [Batch.Close] frees the batch's content, which waits for the disk.
func (i batchInside) DeferCleanup() {
	b := i.b
	b.mu.Lock()
	defer b.mu.Unlock()
	b.defersCleanup = true
}

// Fail ends the batch as a failed edit does. Later calls return StatusClosed.
func (i batchInside) Fail() {
	b := i.b
	if b.tree.db.beginCall() != nil { // DB.Close ends the batch
		return
	}
	defer b.tree.db.activeCalls.Done()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = errBatchEnded()
	b.failLocked(nil)
}
