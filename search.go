package stardust

import (
	"encoding/json"
	"strings"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/query"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// This file has the machinery of Find. Its exported names serve the C library, the server and the commands.

// Search is a call of Find that its caller advances a page at a time. It is not safe for concurrent use. It is for
// use within this module.
type Search struct {
	search   *query.Search
	readPage func() ([]query.Match, error)
	recordOf func(*catalog.Node) Record
	unpin    func()
	isFailed bool
}

// Search begins [Tree.Find]. The caller must close the result. It is for use within this module.
func (v Tree) Search(path string, filter Filter, options *FindOptions) (*Search, error) {
	q, err := newQuery(filter, options)
	if err != nil {
		return nil, withOp(opFind, err)
	}
	revision, hasCursor := q.Revision()
	if hasCursor && v.revision == catalog.LatestRevision && v.checkObjectsPluginEnabled() == nil {
		if _, err := v.db.AsOf(revision); err != nil {
			return nil, withOp(opFind, err)
		}
		v.revision = revision
	}
	pinned, unpin, err := v.Pin()
	var top catalog.Node
	if err == nil {
		top, err = pinned.nodeAtPath(path)
	}
	if err != nil {
		unpin()
		return nil, withOp(opFind, err)
	}
	names, _ := tree.SplitPath(path) // nodeAtPath has checked the path
	s := &Search{search: q.Search(names, top, pinned.revision), recordOf: newRecord, unpin: unpin}
	s.readPage = func() (page []query.Match, err error) {
		err = pinned.lookupPinnedRows(func(l *catalog.Lookup) error {
			t, err := query.Cached(l)
			if err == nil {
				page, err = s.search.NextPage(t)
			}
			return err
		})
		return page, err
	}
	return s, nil
}

// Search begins [Batch.Find]. The caller must close the result. It is for use within this module.
func (b *Batch) Search(path string, filter Filter, options *FindOptions) (*Search, error) {
	q, err := newQuery(filter, options)
	if err != nil {
		return nil, withOp(opFind, err)
	}
	s := &Search{unpin: func() {}}
	err = b.read(commit.Stat, path, func(_ *catalog.View, found *commit.Found) error {
		names, _ := tree.SplitPath(path) // read has checked the path
		b.view.staging.TrackSearch(&found.Node)
		s.search, s.recordOf = q.Search(names, found.Node, b.view.snapshot.revision), b.view.recordOf
		s.readPage = b.pageReader(s.search)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}

// pageReader returns a function that reads the next page of a search from the tree as the batch sees it now, even if
// the batch makes more edits meanwhile. b.mu must be held.
func (b *Batch) pageReader(search *query.Search) func() ([]query.Match, error) {
	revision, staging, edits, editCount := b.view.snapshot.revision, b.view.staging, b.edits, b.editCount
	return func() (page []query.Match, err error) {
		err = b.withView(func() error {
			if staging == b.view.staging && editCount != b.editCount { // the batch's own staging moves on with its edits
				staging = commit.NewStaging(revision)
			}
			return b.tree.db.engine().Catalog.Read(b.tree.context(), revision, func(view *catalog.View) error {
				err := staging.Stage(view, edits)
				if err == nil {
					page, err = search.NextPage(staging.Tree())
				}
				return err
			})
		})
		return page, err
	}
}

func newQuery(filter Filter, options *FindOptions) (*query.Query, error) {
	text, err := json.Marshal(filter)
	var document dust.Value
	if err == nil {
		document, err = dust.Parse(text, dust.JSON)
	}
	if err != nil {
		return nil, invalidArgumentError("filter: %v", err)
	}
	return query.New(document, query.Options(orZero(options)))
}

// Done reports whether the search has ended, after its last match or at an error.
func (s *Search) Done() bool { return s.isFailed || s.search.Done() }

// NextPage calls yield with the next matches and errors, as Find does, and reports whether yield wanted all of them.
// It does a bounded amount of work, so it may yield nothing although the search is not done.
func (s *Search) NextPage(yield func(Match, error) bool) bool {
	page, err := s.readPage()
	for i := range page {
		found := &page[i]
		m := Match{Path: found.Path}
		if found.Damage == nil {
			m.Record, m.cursor = s.recordOf(&found.Node), found.Cursor
		}
		if found.Attributes.Kind() == dust.Object {
			m.Attributes = newDocument(found.Attributes)
		}
		if !yield(m, withOp(opFind, found.Damage)) {
			return false
		}
	}
	s.isFailed = err != nil
	return err == nil || yield(Match{}, withOp(opFind, err))
}

// Close releases the revision that the search reads. It may be called again.
func (s *Search) Close() { s.unpin() }

// Query is a checked filter with its options. It is immutable. It is for use within this module.
type Query struct{ query *query.Query }

// ParseQuery checks the arguments of [Tree.Find] without a database. It returns StatusInvalidArgument for a bad one.
// It is for use within this module.
func ParseQuery(filter Filter, options *FindOptions) (*Query, error) {
	q, err := newQuery(filter, options)
	return &Query{q}, withOp(opFind, err)
}

// AttributeNames returns the names of the attributes that the query tests or orders by.
func (q *Query) AttributeNames() []string { return q.query.AttributeNames() }

// Revision returns the revision that [FindOptions.After] belongs to, or zero without a cursor.
func (q *Query) Revision() int64 {
	revision, _ := q.query.Revision()
	return revision
}

// Matches reports whether Find would yield a node in a search of the directory top. Both paths are from the root.
// Matches calls treeOf for a tree that has the node only if it needs the node's attributes.
func (q *Query) Matches(top, path string, r *Record, treeOf func() (Tree, error)) (bool, error) {
	n := catalog.Node{Entity: r.Entity, Revision: r.Revision, Name: r.Name, File: r.Kind == KindFile, Size: r.Size, Digest: r.Digest}
	withSlash := func(path string) string { return strings.TrimSuffix("/"+strings.Trim(path, "/"), "/") }
	return q.query.Matches(withSlash(top), withSlash(path), &n, func() (attributes dust.Value, _ error) {
		v, err := treeOf()
		if err != nil {
			return attributes, err
		}
		err = v.read(func(view *catalog.View) (err error) {
			attributes, _, err = tree.AttributeObject(view, r.Entity)
			return err
		})
		return attributes, withOp(opFind, err)
	})
}
