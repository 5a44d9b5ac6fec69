package stardust

import (
	"iter"
	"time"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/query"
)

// Filter is a set of conditions on attributes, in the style of MongoDB. A node matches if all of them hold.
// docs/reference/queries.md has the rules. The values are those that [json.Marshal] takes.
//
//	stardust.Filter{"owner": "ada", "year": stardust.Filter{"$gte": 2020}}
//
// A value must equal the attribute, or an element of it. An object is matched member by member, and may hold
// operators, so put a value from a request under $eq, which takes it as it is. The other operators under a name are
// $gt, $gte, $lt, $lte, $ne, $in, $nin, $all, $exists and $icontains, which finds a part of a text in any case. $or and
// $and take a slice of filters. Nil is refused as a value; $exists tests for a missing attribute. Write times with [FormatTime].
type Filter map[string]any

// FormatTime returns a time as the bindings for Python and Node store one, such as "2026-05-01T12:00:00.000Z": in UTC,
// with milliseconds. For the years 0 to 9999, such texts sort as their times do. Use it for attributes and in a
// [Filter], since a [time.Time] itself is written with its own zone and precision.
func FormatTime(t time.Time) string { return t.UTC().Format(parse.StoredTime) }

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

	// FrontEnd is for use within this module. Programs leave it alone.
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
	return allMatches(func() (*core.Search, error) { return v.core().Search(path, filter, query.Options(orZero(options))) })
}

// Find is like [Tree.Find], on the tree as the batch sees it when the iteration begins. The commit conflicts if
// another writer has changed anything at or beneath path. If an earlier edit has moved a node to another directory,
// it conflicts with any change of the tree.
func (b *Batch) Find(path string, filter Filter, options *FindOptions) iter.Seq2[Match, error] {
	return allMatches(func() (*core.Search, error) { return b.core().Search(path, filter, query.Options(orZero(options))) })
}

// Count returns how many nodes [Tree.Find] would yield without a limit, which is much faster than finding them. It
// ignores OrderBy and Limit, and takes only the revision from After. It has the errors of Find, and fails at damage.
func (v Tree) Count(path string, filter Filter, options *FindOptions) (int64, error) {
	s, err := v.core().Search(path, filter, query.Options(orZero(options)))
	if err != nil {
		return 0, err
	}
	return s.Count(v.core().Context())
}

// Count is like [Tree.Count], on the tree as the batch sees it. It conflicts as [Batch.Find] does.
func (b *Batch) Count(path string, filter Filter, options *FindOptions) (int64, error) {
	s, err := b.core().Search(path, filter, query.Options(orZero(options)))
	if err != nil {
		return 0, err
	}
	return s.Count(b.core().Tree().Context())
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
	s, err := v.core().Search(path, filter, query.Options(orZero(options)))
	if err != nil {
		return nil, err
	}
	return newFacets(s.Facets(v.core().Context(), attribute))
}

// Facets is like [Tree.Facets], on the tree as the batch sees it. It conflicts as [Batch.Find] does.
func (b *Batch) Facets(attribute, path string, filter Filter, options *FindOptions) ([]Facet, error) {
	s, err := b.core().Search(path, filter, query.Options(orZero(options)))
	if err != nil {
		return nil, err
	}
	return newFacets(s.Facets(b.core().Tree().Context(), attribute))
}

// allMatches begins a search for each iteration, and yields all that its pages have.
func allMatches(begin func() (*core.Search, error)) iter.Seq2[Match, error] {
	return func(yield func(Match, error) bool) {
		s, err := begin()
		if err != nil {
			yield(Match{}, err)
			return
		}
		defer s.Close()
		for more := true; more && !s.Done(); {
			more = s.NextPage(func(found *query.Match, err error) bool { return yield(newMatch(found), err) })
		}
	}
}

func newMatch(found *query.Match) Match {
	m := Match{Path: found.Path, Modified: found.Modified}
	if found.Damage == nil && found.Path != "" {
		m.Record, m.cursor = newRecord(&found.Node), found.Cursor
	}
	if found.Attributes.Kind() == dust.Object {
		m.Attributes = newDocument(found.Attributes)
	}
	return m
}

func newFacets(found []core.Facet, err error) ([]Facet, error) {
	if err != nil {
		return nil, err
	}
	facets := make([]Facet, len(found))
	for i, f := range found {
		facets[i] = Facet(f)
	}
	return facets, nil
}
