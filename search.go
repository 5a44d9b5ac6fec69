package stardust

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/query"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// This file is the machinery of Find, which also serves the C library, the server and the commands.

// search is a call of Find that its caller advances a page at a time. It is not safe for concurrent use.
type search struct {
	search   *query.Search
	withTree treeLender
	recordOf func(*catalog.Node) Record
	unpin    func()
	isFailed bool
}

// treeLender calls fn with the tree of a search. mayScan says that fn may take long.
type treeLender func(mayScan bool, fn func(*query.Tree) error) error

// Search begins [Tree.Find]. The caller must close the result.
func (i treeInside) Search(path string, filter Filter, options *FindOptions) (*search, error) {
	v := i.v
	q, err := newQuery(filter, options, v.now())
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
	s := &search{search: q.Search(names, top, pinned.revision), recordOf: newRecord, unpin: unpin}
	s.withTree = func(mayScan bool, fn func(*query.Tree) error) error {
		return pinned.lookupPinnedRows(mayScan, func(l *catalog.Lookup) error {
			t, err := query.Committed(l)
			if err != nil {
				return err
			}
			return t.Interruptible(pinned.context(), fn)
		})
	}
	return s, nil
}

// Search begins [Batch.Find]. The caller must close the result.
func (i batchInside) Search(path string, filter Filter, options *FindOptions) (*search, error) {
	b := i.b
	q, err := newQuery(filter, options, b.tree.now())
	if err != nil {
		return nil, withOp(opFind, err)
	}
	s := &search{unpin: func() {}}
	err = b.read(commit.Stat, path, func(_ *catalog.View, found *commit.Found) error {
		names, _ := tree.SplitPath(path) // read has checked the path
		b.view.staging.TrackSearch(&found.Node)
		s.search, s.recordOf = q.Search(names, found.Node, b.view.snapshot.revision), b.view.recordOf
		s.withTree = b.treeLender()
		return nil
	})
	if err != nil {
		return nil, err
	}
	return s, nil
}

// treeLender lends the tree as the batch sees it now, even if the batch makes more edits meanwhile. b.mu must be held.
func (b *Batch) treeLender() treeLender {
	b.firstQueryTime = cmp.Or(b.firstQueryTime, b.tree.now().UTC())
	revision, staging, edits, editCount := b.view.snapshot.revision, b.view.staging, b.edits, b.editCount
	return func(_ bool, fn func(*query.Tree) error) (refusal error) {
		err := b.withView(func() error {
			if staging == b.view.staging && editCount != b.editCount { // the batch's own staging moves on with its edits
				staging = commit.NewStaging(revision)
			}
			return b.tree.db.engine().Catalog.Read(b.tree.context(), revision, func(view *catalog.View) error {
				err := staging.Stage(view, edits)
				if err != nil {
					return err
				}
				err = query.WithEdits(view, staging.Tree(), b.firstQueryTime).Interruptible(b.tree.context(), fn)
				isQueryCanceled := errors.Is(err, context.Canceled) && b.tree.context().Err() == nil
				if tree.Refused(err) || isQueryCanceled { // neither ends the batch
					refusal, err = err, nil
				}
				return err
			})
		})
		return cmp.Or(err, refusal)
	}
}

// now returns the time by the database's clock. The zero Tree has none, and fails every read.
func (v Tree) now() time.Time {
	if v.db == nil {
		return time.Time{}
	}
	return v.db.options.Now()
}

func newQuery(filter Filter, options *FindOptions, now time.Time) (*query.Query, error) {
	text, err := json.Marshal(filter)
	var document dust.Value
	if err == nil {
		document, err = dust.Parse(text, dust.JSON)
	}
	if err != nil {
		return nil, invalidArgumentError("filter: %v", err)
	}
	return query.New(document, query.Options(orZero(options)), now)
}

// Done reports whether the search has ended, after its last match or at an error.
func (s *search) Done() bool { return s.isFailed || s.search.Done() }

// NextPage calls yield with the next matches and errors, as Find does, and reports whether yield wanted all of them.
// It does a bounded amount of work, so it may yield nothing although the search is not done.
func (s *search) NextPage(yield func(Match, error) bool) bool {
	var page []query.Match
	err := s.withTree(s.search.MayScan(), func(t *query.Tree) (err error) {
		page, err = s.search.NextPage(t)
		return err
	})
	for i := range page {
		found := &page[i]
		m := Match{Path: found.Path, Modified: found.Modified}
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

// Count counts the matches of a new search, and closes the search.
func (s *search) Count(ctx context.Context) (count int64, err error) {
	defer s.Close()
	err = s.withTree(true, func(t *query.Tree) (err error) {
		count, err = s.search.Count(ctx, t)
		return err
	})
	if err != nil {
		return 0, withOp(opFind, err)
	}
	return count, nil
}

// Facets counts an attribute's values among the matches of a new search, and closes the search.
func (s *search) Facets(ctx context.Context, attribute string) ([]Facet, error) {
	defer s.Close()
	var found []query.Facet
	err := s.withTree(true, func(t *query.Tree) (err error) {
		found, err = s.search.Facets(ctx, t, attribute)
		return err
	})
	if err != nil {
		return nil, withOp(opFind, err)
	}
	facets := make([]Facet, len(found))
	for i, f := range found {
		facets[i] = Facet{scalarOf(f.Value), f.Count}
	}
	return facets, nil
}

// scalarOf converts a number, a text or a boolean for [Facet.Value].
func scalarOf(value dust.Value) any {
	literal, isNumber := value.Literal()
	text, isText := value.Text()
	isTrue, _ := value.Bool()
	switch {
	case isNumber:
		return json.Number(literal)
	case isText:
		return text
	}
	return isTrue
}

// Close releases the revision that the search reads. It may be called again.
func (s *search) Close() { s.unpin() }

// checkedQuery is a checked filter with its options. It is immutable.
type checkedQuery struct{ query *query.Query }

// ParseQuery checks the arguments of [Tree.Find] without a database. It returns StatusInvalidArgument for a bad one.
func (dbInside) ParseQuery(filter Filter, options *FindOptions) (*checkedQuery, error) {
	q, err := newQuery(filter, options, time.Now()) //nolint:forbidigo // there is no database with a clock
	return &checkedQuery{q}, withOp(opFind, err)
}

// AttributeNames returns the names of the attributes that the query tests or orders by.
func (q *checkedQuery) AttributeNames() []string { return q.query.AttributeNames() }

// Revision returns the revision that [FindOptions.After] belongs to, or zero without a cursor.
func (q *checkedQuery) Revision() int64 {
	revision, _ := q.query.Revision()
	return revision
}

// Matches reports whether Find would yield a node in a search of the directory top. Both paths are from the root.
// Matches calls treeOf for a tree that has the node only if it needs the node's attributes.
func (q *checkedQuery) Matches(top, path string, r *Record, treeOf func() (Tree, error)) (bool, error) {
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
