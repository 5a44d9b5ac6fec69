package stardust

import (
	"encoding/json"
	"iter"
	"strings"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/inside"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/readset"
)

// This file has what other packages of this module reach by [inside.Of]. Programs cannot.

type (
	dbDoor    = inside.Door[dbInside]
	batchDoor = inside.Door[batchInside]
)

// dbInside has the further methods of a DB.
type dbInside struct{ db *DB }

// For implements what [inside.Of] asks for.
func (dbInside) For(db *DB) dbInside { return dbInside{db} }

// Compare is [Tree.Compare] of two paths, which may differ.
func (dbInside) Compare(before Tree, beforePath string, after Tree, afterPath string) iter.Seq2[EntryPair, error] {
	return after.compareAt(afterPath, before, beforePath)
}

// TagsIn returns all tags that are stored at the revision of a tree.
func (dbInside) TagsIn(at Tree) (tags []tree.Tag, _ error) {
	err := at.read(func(v *catalog.View) (err error) {
		tags, err = tree.AllTags(v)
		return err
	})
	return tags, withOp("tags", err)
}

// UnmarkedBatches returns the entities that each batch after a revision has read, by the batch's revision. It leaves out
// the batches that are marked as merges. Of the forgotten batches between two kept revisions, it finds only the last.
func (i dbInside) UnmarkedBatches(after int64) (map[int64][]int64, error) {
	batches := make(map[int64][]int64)
	err := i.db.Tree().withoutCatchUp().read(func(v *catalog.View) error {
		err := v.AnnotationValues(readset.NodesAnnotation, func(row *catalog.AttributeRow) bool {
			var read []int64
			if row.Revision > after && json.Unmarshal(row.Value, &read) == nil {
				batches[row.Revision] = read
			}
			return row.Revision > after
		})
		if err != nil {
			return err
		}
		return v.AnnotationValues(tree.AttributeMerge, func(row *catalog.AttributeRow) bool {
			delete(batches, row.Revision)
			return row.Revision > after
		})
	})
	return batches, withOp(opHistory, err)
}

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
