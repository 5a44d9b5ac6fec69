package stardust

import (
	"iter"

	"github.com/stardustdb/stardust/internal/db/query"
)

// Filter is a set of conditions on attributes, in the style of MongoDB. A node matches if all of them hold.
// docs/reference/queries.md has the rules. The values are those that [json.Marshal] takes.
//
//	stardust.Filter{"owner": "ada", "year": stardust.Filter{"$gte": 2020}}
//
// A value must equal the attribute, or an element of it. An object is matched member by member. The operators are
// $gt, $gte, $lt, $lte, $in and $exists.
type Filter map[string]any

// MaxFilterValues is the largest number of values, at any depth, in a [Filter] and [FindOptions.Where] together.
const MaxFilterValues = query.MaxValues

// FindOptions are the options of [Tree.Find]. A nil pointer means the zero value. All conditions must hold.
type FindOptions struct {
	// Where has conditions on attributes as a person types them, such as "owner=ada" and "year>=2020". The condition
	// "year=2020" finds the number and the text.
	Where []string
	// Name is a pattern for a node's name, with *, ?, [a-z] and {a,b}. IName is the same, but ignores case. Path is a
	// pattern for the path, from the root or from the directory that is searched. It also takes ** for any number
	// of directories.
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
	OrderBy string
	// Limit is the largest number of matches. Zero means all.
	Limit int
	// After is the [Match.Cursor] of an earlier call with the same OrderBy. The matches continue after that match, in
	// the revision that the earlier call has read. A snapshot or a batch continues in its own state instead.
	After string
	// OmitAttributes leaves [Match.Attributes] nil, which is faster.
	OmitAttributes bool
}

// Match is a node that [Tree.Find] has found.
type Match struct {
	// Path begins at the root, with a slash.
	Path   string
	Record Record
	// Attributes is an object with the attributes that were written to the node. It lacks those that Record has.
	Attributes *Document

	cursor query.Cursor
}

// Cursor returns the [FindOptions.After] that continues after this match. It is safe in a URL.
func (m Match) Cursor() string { return m.cursor.String() }

// Find yields the nodes at and beneath path that match a filter and the options. The root itself never matches. A nil
// filter matches every node. All matches come from one revision. Without OrderBy they are in the order of [Tree.Walk].
//
// An index finds equal values and ranges of the attributes that programs write. Memory does not grow with the
// matches, except for at most 32 MiB to sort them.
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
