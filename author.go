package stardust

import (
	"context"
	"encoding/json"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// WithAuthor returns a context whose commits, as through [Tree.WithContext], name their
// author. The name is for people, and nothing checks it; an empty one names nobody.
func WithAuthor(ctx context.Context, name string) context.Context {
	return commit.WithAuthor(ctx, name)
}

// Author returns who made the commit, as [WithAuthor] named them; empty if that is not known.
func (t *Transaction) Author() string {
	for i := range t.Facts {
		f := &t.Facts[i]
		if d, ok := f.Value.(*Document); ok && f.Entity == catalog.Root && f.Attribute == tree.AttributeAuthor {
			text, _ := d.JSON() // or it is empty, which names nobody
			return authorOf(text)
		}
	}
	return ""
}

// RevisionAuthor is [Transaction.Author] of one revision; empty if the log has no such
// transaction. It returns StatusEvaluationFailed for a damaged one, and StatusClosed.
func (db *DB) RevisionAuthor(revision int64) (name string, err error) {
	err = db.viewReaching(revision, func(v *catalog.View) error {
		return v.Transactions(revision, func(t *catalog.Transaction) bool {
			for i := range t.Facts {
				if f := &t.Facts[i]; t.ID == revision && f.Entity == catalog.Root && f.Attribute == tree.AttributeAuthor {
					name = authorOf(f.Value.Bytes)
				}
			}
			return false
		})
	})
	return name, withOp("revision_author", err)
}

func authorOf(value []byte) (name string) {
	_ = json.Unmarshal(value, &name) // another form names nobody
	return name
}
