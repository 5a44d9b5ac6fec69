package nodes

import (
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/query"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Query is a checked filter with its options. It is immutable.
type Query struct{ query *query.Query }

// ParseQuery checks the options of [stardust.Tree.Find] without a database. It returns StatusInvalidArgument for a bad one.
func ParseQuery(options *stardust.FindOptions) (*Query, error) { return ParseFilter(nil, options) }

// ParseFilter is like ParseQuery, with a filter.
func ParseFilter(filter stardust.Filter, options *stardust.FindOptions) (*Query, error) {
	q, err := core.NewQuery(filter, query.Options(*options), time.Now()) //nolint:forbidigo // there is no database with a clock
	return &Query{q}, core.WithOp(core.OpFind, err)
}

// AttributeNames returns the names of the attributes that the query tests or orders by.
func (q *Query) AttributeNames() []string { return q.query.AttributeNames() }

// Revision returns the revision that [stardust.FindOptions.After] belongs to, or zero without a cursor.
func (q *Query) Revision() int64 {
	revision, _ := q.query.Revision()
	return revision
}

// Matches reports whether Find would yield a node in a search of the directory top. Both paths are from the root.
// Matches calls treeOf for a tree that has the node only if it needs the node's attributes.
func (q *Query) Matches(top, path string, r *stardust.Record, treeOf func() (stardust.Tree, error)) (bool, error) {
	n := catalog.Node{Entity: r.Entity, Revision: r.Revision, Name: r.Name, File: r.Kind == stardust.KindFile, Size: r.Size, Digest: r.Digest}
	withSlash := func(path string) string { return strings.TrimSuffix("/"+strings.Trim(path, "/"), "/") }
	return q.query.Matches(withSlash(top), withSlash(path), &n, func() (attributes dust.Value, _ error) {
		v, err := treeOf()
		if err != nil {
			return attributes, err
		}
		err = core.Tree(v).Read(func(view *catalog.View) (err error) {
			attributes, _, err = tree.AttributeObject(view, r.Entity)
			return err
		})
		return attributes, core.WithOp(core.OpFind, err)
	})
}
