package core

import (
	"context"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// StoreTag sets a tag with all its fields. Without mayMove, it refuses a tag that exists with CodeNameTaken.
func (db *DB) StoreTag(ctx context.Context, tag tree.Tag, mayMove bool) error {
	const op = "set_tag"
	if err := tree.CheckTag(tag.Name); err != nil {
		return WithOp(op, err)
	}
	if err := db.CheckWritable(); err != nil {
		return WithOp(op, err)
	}
	tag.Time = db.Now().UTC()
	_, err := db.Commit(ctx, commit.Write{Plan: func(p *commit.Plan) error {
		err := checkCommitted(&p.Tx().View, tag.Revision)
		if err == nil {
			err = p.Tx().CheckRevisionReadable(tag.Revision)
		}
		if err == nil && !mayMove {
			err = tree.CheckTagIsFree(&p.Tx().View, tag.Name)
		}
		if err != nil {
			return err
		}
		stored := tag // the plan may run again
		old, err := tree.LookUpTag(&p.Tx().View, tag.Name)
		if old != nil && tag.Branch == 0 {
			stored.TakeBranchFrom(old)
		}
		p.Annotate(tree.TagPrefix+tag.Name, stored.Value())
		return err
	}})
	return WithOp(op, err)
}

// StoredTag is [tree.LookUpTag].
func (db *DB) StoredTag(name string) (tag *tree.Tag, _ error) {
	err := db.ViewLatest(context.Background(), false, func(v *catalog.View) (err error) {
		tag, err = tree.LookUpTag(v, name)
		return err
	})
	return tag, WithOp("tags", err)
}

// StoredTags is stardust.DB.Tags with all fields of each tag.
func (db *DB) StoredTags() (tags []tree.Tag, _ error) {
	err := db.ViewLatest(context.Background(), false, func(v *catalog.View) (err error) {
		tags, err = tree.AllTags(v)
		return err
	})
	return tags, WithOp("tags", err)
}

// TagRevision returns the revision that a tag points to. It returns StatusNotFound when
// there is no such tag.
func (db *DB) TagRevision(name string) (int64, error) {
	var tag tree.Tag
	err := db.ViewLatest(context.Background(), false, func(v *catalog.View) (err error) {
		tag, err = tree.FindTag(v, name)
		return err
	})
	return tag.Revision, WithOp("tags", err)
}

// RecentTags is [tree.RecentTags].
func (db *DB) RecentTags() (tags []tree.Tag, after int64, _ error) {
	err := db.readLocal(func(v *catalog.View) (err error) {
		tags, after, err = tree.RecentTags(v)
		return err
	})
	return tags, after, err
}

// Tags returns all tags that are stored at the tree's revision.
func (v Tree) Tags() (tags []tree.Tag, _ error) {
	err := v.Read(func(view *catalog.View) (err error) {
		tags, err = tree.AllTags(view)
		return err
	})
	return tags, WithOp("tags", err)
}
