package stardust

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"iter"
	"strings"
	"time"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/query"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Filter is a set of conditions on attributes, in the style of MongoDB. A node matches if all of them hold.
// docs/reference/queries.md has the rules. The values are those that [json.Marshal] takes.
//
//	stardust.Filter{"owner": "ada", "year": stardust.Filter{"$gte": 2020}}
//
// A value must equal the attribute, or an element of it. An object is matched member by member. Nil also matches a
// missing attribute. The operators under a name are $gt, $gte, $lt, $lte, $ne, $in, $nin, $all, $exists and
// $icontains, which finds a part of a text in any case. $or and $and take a slice of filters. Write times with [FormatTime].
type Filter map[string]any

// FormatTime returns a time as the bindings for Python and Node store one, such as "2026-05-01T12:00:00.000Z": in UTC,
// with milliseconds. For the years 0 to 9999, such texts sort as their times do. Use it for attributes and in a
// [Filter], since a [time.Time] itself is written with its own zone and precision.
func FormatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// MaxFilterValues is the largest number of values, at any depth, in a [Filter] and [FindOptions.Where] together.
const MaxFilterValues = query.MaxValues

// FindOptions are the options of [Tree.Find], [Tree.Count] and [Tree.Facets]. A nil pointer means the zero value.
// All conditions must hold.
type FindOptions struct {
	// Where has conditions on attributes as a person types them, such as "owner!=ada" and "due<yesterday". The
	// condition "year=2020" finds the number and the text. A time without a zone is local.
	Where []string
	// Name is a pattern for a node's name, with *, ?, [a-z] and {a,b}. IName is the same, but ignores case. Path is a
	// pattern for the path, from the root or from the directory that is searched. It also takes ** for any number
	// of directories. Composed and decomposed accents match each other.
	Name, IName, Path string
	// Kind is "file", "directory" or "symlink". A symbolic link is also a file.
	Kind string
	// MinSize and MaxSize, if not nil, select the files of at least and at most this many bytes.
	MinSize, MaxSize *int64
	// Digest selects the files whose SHA-256 begins with these 8 to 64 hexadecimal digits.
	Digest string
	// Since selects the nodes that have changed after this revision.
	Since int64

	// OrderBy names the attribute to order the matches by. A "-" in front reverses the order. Numbers come before
	// text, then false and true. Equal values are in the order in which their nodes were created. The nodes that have
	// no such value always come last, in the order of their paths.
	//
	// "$name", "$size" and "$modified" order by a node's name, a file's size and [Match.Modified].
	OrderBy string
	// Limit is the largest number of matches. Zero means all.
	Limit int
	// After is the [Match.Cursor] of an earlier call with the same OrderBy. The matches continue after that match, in
	// the revision that the earlier call has read. A snapshot or a batch continues in its own state instead.
	After string
	// OmitAttributes leaves [Match.Attributes] nil, which is faster.
	OmitAttributes bool
	// Select, if not nil, names the only attributes that [Match.Attributes] has. Conditions and the order may use
	// others. OmitAttributes takes precedence.
	Select []string

	// FrontEnd is for use within this module.
	FrontEnd query.FrontEndOptions `json:"-"`
}

// Match is a node that [Tree.Find] has found.
type Match struct {
	// Path begins at the root, with a slash.
	Path   string
	Record Record
	// Modified is the node's [FileInfo.ModTime], in UTC. In a batch, an edited node without a stored time has the time
	// of the batch's first query.
	Modified time.Time
	// Attributes is an object with the attributes that were written to the node. It lacks those that Record has.
	Attributes *Document

	cursor query.Cursor
}

// Cursor returns the [FindOptions.After] that continues after this match. It is safe in a URL.
func (m Match) Cursor() string { return m.cursor.String() }

// Find yields the nodes at and beneath path that match a filter and the options. The root itself never matches. A nil
// filter matches every node. All matches come from one revision. Without OrderBy they are in the order of [Tree.Walk].
//
// Indexes find the values, elements and members of the attributes that programs write. Memory is bounded, however
// many nodes match.
//
// It ends at an error of [Tree.Stat]; with StatusInvalidArgument for a bad filter or option; and with CodeForgotten
// if the revision of After has been forgotten. At damage it yields StatusEvaluationFailed with a Match that has only
// the path, and continues.
func (v Tree) Find(path string, filter Filter, options *FindOptions) iter.Seq2[Match, error] {
	return allMatches(func() (*Search, error) { return v.Search(path, filter, options) })
}

// Find is like [Tree.Find], on the tree as the batch sees it when the iteration begins. The commit conflicts if
// another writer has changed anything at or beneath path. If an earlier edit has moved a node to another directory,
// it conflicts with any change of the tree.
func (b *Batch) Find(path string, filter Filter, options *FindOptions) iter.Seq2[Match, error] {
	return allMatches(func() (*Search, error) { return b.Search(path, filter, options) })
}

// Count returns how many nodes [Tree.Find] would yield without a limit, which is much faster than finding them. It
// ignores OrderBy and Limit, and takes only the revision from After. It has the errors of Find, and fails at damage.
func (v Tree) Count(path string, filter Filter, options *FindOptions) (int64, error) {
	s, err := v.Search(path, filter, options)
	if err != nil {
		return 0, err
	}
	return s.Count(v.context())
}

// Count is like [Tree.Count], on the tree as the batch sees it. It conflicts as [Batch.Find] does.
func (b *Batch) Count(path string, filter Filter, options *FindOptions) (int64, error) {
	s, err := b.Search(path, filter, options)
	if err != nil {
		return 0, err
	}
	return s.Count(b.tree.context())
}

// MaxFacets is the largest number of values that [Tree.Facets] returns.
const MaxFacets = query.MaxFacets

// Facet is a value of an attribute, and the number of nodes that have it.
type Facet struct {
	// Value is a string, a bool or a [json.Number]. A [Filter] takes it as it is.
	Value any   `json:"value"`
	Count int64 `json:"count"`
}

// Facets returns the values that an attribute has among the nodes that [Tree.Count] counts, the commonest first. Values
// with equal counts ascend. Each element of an array is a value, and a node counts
// once for each value. Null, objects and arrays within arrays are left out.
//
// [FindOptions.Limit] is the largest number of values. Zero means [MaxFacets], and a larger limit is refused. Facets
// has the errors of Count.
func (v Tree) Facets(attribute, path string, filter Filter, options *FindOptions) ([]Facet, error) {
	s, err := v.Search(path, filter, options)
	if err != nil {
		return nil, err
	}
	return s.Facets(v.context(), attribute)
}

// Facets is like [Tree.Facets], on the tree as the batch sees it. It conflicts as [Batch.Find] does.
func (b *Batch) Facets(attribute, path string, filter Filter, options *FindOptions) ([]Facet, error) {
	s, err := b.Search(path, filter, options)
	if err != nil {
		return nil, err
	}
	return s.Facets(b.tree.context(), attribute)
}

// allMatches begins a search for each iteration, and yields all that its pages have.
func allMatches(begin func() (*Search, error)) iter.Seq2[Match, error] {
	return func(yield func(Match, error) bool) {
		s, err := begin()
		if err != nil {
			yield(Match{}, err)
			return
		}
		defer s.Close()
		for more := true; more && !s.Done(); {
			more = s.NextPage(yield)
		}
	}
}

// The rest of this file is the machinery of Find. Its exported names serve the C library, the server and the commands.

// Search is a call of Find that its caller advances a page at a time. It is not safe for concurrent use. It is for
// use within this module.
type Search struct {
	search   *query.Search
	withTree treeLender
	recordOf func(*catalog.Node) Record
	unpin    func()
	isFailed bool
}

// treeLender calls fn with the tree of a search. mayScan says that fn may take long.
type treeLender func(mayScan bool, fn func(*query.Tree) error) error

// Search begins [Tree.Find]. The caller must close the result. It is for use within this module.
func (v Tree) Search(path string, filter Filter, options *FindOptions) (*Search, error) {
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
	s := &Search{search: q.Search(names, top, pinned.revision), recordOf: newRecord, unpin: unpin}
	s.withTree = func(mayScan bool, fn func(*query.Tree) error) error {
		return pinned.lookupPinnedRows(mayScan, func(l *catalog.Lookup) error {
			t, err := query.Committed(l)
			if err != nil {
				return err
			}
			return fn(t)
		})
	}
	return s, nil
}

// Search begins [Batch.Find]. The caller must close the result. It is for use within this module.
func (b *Batch) Search(path string, filter Filter, options *FindOptions) (*Search, error) {
	q, err := newQuery(filter, options, b.tree.now())
	if err != nil {
		return nil, withOp(opFind, err)
	}
	s := &Search{unpin: func() {}}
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
				err = fn(query.WithEdits(view, staging.Tree(), b.firstQueryTime))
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
func (s *Search) Done() bool { return s.isFailed || s.search.Done() }

// NextPage calls yield with the next matches and errors, as Find does, and reports whether yield wanted all of them.
// It does a bounded amount of work, so it may yield nothing although the search is not done.
func (s *Search) NextPage(yield func(Match, error) bool) bool {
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
func (s *Search) Count(ctx context.Context) (count int64, err error) {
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
func (s *Search) Facets(ctx context.Context, attribute string) ([]Facet, error) {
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
func (s *Search) Close() { s.unpin() }

// Query is a checked filter with its options. It is immutable. It is for use within this module.
type Query struct{ query *query.Query }

// ParseQuery checks the arguments of [Tree.Find] without a database. It returns StatusInvalidArgument for a bad one.
// It is for use within this module.
func ParseQuery(filter Filter, options *FindOptions) (*Query, error) {
	q, err := newQuery(filter, options, time.Now()) //nolint:forbidigo // there is no database with a clock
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
