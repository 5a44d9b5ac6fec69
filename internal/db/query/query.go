package query

import (
	"cmp"
	"strings"

	"github.com/bmatcuk/doublestar/v4"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Options are a query's conditions other than its filter, and its order. The fields are those of the public
// stardust.FindOptions, which describes them.
type Options struct {
	Where             []string
	Name, IName, Path string
	Kind              string
	MinSize, MaxSize  *int64
	Digest            string
	Since             int64
	OrderBy           string
	Limit             int
	After             string
	OmitAttributes    bool
}

// MaxValues is the largest number of values, at any depth, in a filter and its typed conditions together.
const MaxValues = 10_000

// The values of [Options.Kind].
const (
	kindFile      = "file"
	kindDirectory = "directory"
	kindSymlink   = "symlink"
)

// The shortest and the longest [Options.Digest], in hexadecimal digits.
const (
	shortestDigest = 8
	wholeDigest    = 2 * len(digest.Digest{})
)

// Query is a checked filter with its options. It is immutable, so goroutines may share it.
type Query struct {
	options Options // with IName and Digest in lower case, and without decorations in Path
	filter  filter
	order   order
	cursor  *Cursor // nil without Options.After
}

// New checks a filter document and options. A null document is no filter. All errors are refusals with the reason
// [tree.Invalid].
func New(document dust.Value, o Options) (*Query, error) {
	q := &Query{options: o}
	q.options.IName = lowerName(o.IName)
	q.options.Digest = strings.TrimPrefix(strings.ToLower(strings.TrimSpace(o.Digest)), "sha256:")
	if len(o.Path) > 1 {
		q.options.Path = strings.TrimSuffix(strings.TrimPrefix(o.Path, "./"), "/")
	}
	q.order.attribute, q.order.isDescending = strings.CutPrefix(o.OrderBy, "-")
	err := cmp.Or(q.checkOptions(), q.parseConditions(document))
	if err == nil && o.After != "" {
		q.cursor, err = parseCursor(o.After, o.OrderBy)
	}
	return q, err
}

func (q *Query) checkOptions() error {
	o := &q.options
	for _, pattern := range []string{o.Name, o.IName, o.Path} {
		if !doublestar.ValidatePattern(pattern) {
			return invalid("%s is not a pattern", tree.Quote(pattern))
		}
	}
	for _, pattern := range []string{o.Name, o.IName} {
		if strings.Contains(strings.TrimPrefix(pattern, "**/"), "/") && !strings.ContainsAny(pattern, "[{") {
			return invalid("%s matches no name, since names have no slash; the path option matches paths", tree.Quote(pattern))
		}
	}
	isHex := strings.Trim(o.Digest, "0123456789abcdef") == ""
	switch {
	case o.Kind != "" && o.Kind != kindFile && o.Kind != kindDirectory && o.Kind != kindSymlink:
		return invalid("kind: %s is none of %s, %s and %s", tree.Quote(o.Kind), kindFile, kindDirectory, kindSymlink)
	case o.Digest != "" && (!isHex || len(o.Digest) < shortestDigest || len(o.Digest) > wholeDigest):
		return invalid("digest: %s must be %d to %d hexadecimal digits", tree.Quote(o.Digest), shortestDigest, wholeDigest)
	case o.Limit < 0:
		return invalid("limit: %d is negative", o.Limit)
	case o.Since < 0:
		return invalid("since: %d is no revision", o.Since)
	case o.OrderBy != "":
		return tree.Within("order", checkAttributeName(q.order.attribute))
	}
	return nil
}

// parseConditions fills q.filter from the filter document, the typed conditions and the kind.
func (q *Query) parseConditions(document dust.Value) error {
	values := 0
	add := func(document dust.Value) error {
		values += countValues(document) - 1
		if values > MaxValues {
			return invalid("a query takes at most %d values; split it", MaxValues)
		}
		f, err := parseFilter(document)
		for i := range f {
			err = cmp.Or(err, checkAttributeName(f[i].name))
		}
		q.filter = q.filter.with(f)
		return err
	}
	if document.Kind() != dust.Null {
		err := add(document)
		if err != nil {
			return tree.Within("filter", err)
		}
	}
	for _, typed := range q.options.Where {
		document, err := typedAsDocument(typed)
		if err == nil {
			err = add(document)
		}
		if err != nil {
			return tree.Within("condition "+tree.Quote(typed), err)
		}
	}
	if q.options.Kind != kindSymlink {
		return nil
	}
	isSymlink := dust.NewObject(dust.Member{Name: "type", Value: dust.NewString(attributes.Symlink)})
	return add(dust.NewObject(dust.Member{Name: attributes.NameFile, Value: isSymlink}))
}

// checkAttributeName refuses a name that no stored attribute can have. A query for it would silently find nothing.
func checkAttributeName(name string) error {
	if name == catalog.AttributeName || name == catalog.AttributeDigest || name == catalog.AttributeParent {
		return invalid("%s is part of a node's record; search by the path, or by the options for name and digest", name)
	}
	return tree.CheckAttribute(name)
}

// Revision returns the revision that the query's cursor belongs to, and whether the query has a cursor.
func (q *Query) Revision() (revision int64, ok bool) {
	if q.cursor == nil {
		return 0, false
	}
	return q.cursor.revision, true
}

// AttributeNames returns the names of the attributes that the query tests or orders by.
func (q *Query) AttributeNames() (names []string) {
	for i := range q.filter {
		names = append(names, q.filter[i].name)
	}
	if q.order.attribute != "" {
		names = append(names, q.order.attribute)
	}
	return names
}

// Matches reports whether a node meets all conditions. It calls load for the node's attributes only if it needs them.
// top is the directory that is searched. Both paths begin with a slash, and the root's is empty.
func (q *Query) Matches(top, path string, n *catalog.Node, load func() (dust.Value, error)) (bool, error) {
	if n.Revision <= q.options.Since || !q.matchesRecord(top, path, n) {
		return false, nil
	}
	if len(q.filter) == 0 {
		return true, nil
	}
	attributes, err := load()
	return err == nil && q.filter.holds(attributes), err
}

// matchesRecord reports whether a node meets the conditions on its kind, content, name and path.
func (q *Query) matchesRecord(top, path string, n *catalog.Node) bool {
	o := &q.options
	needsFile := o.Kind == kindFile || o.Kind == kindSymlink || o.MinSize != nil || o.MaxSize != nil || o.Digest != ""
	switch {
	case needsFile && !n.File, o.Kind == kindDirectory && n.File:
		return false
	case o.MinSize != nil && n.Size < *o.MinSize, o.MaxSize != nil && n.Size > *o.MaxSize:
		return false
	case o.Digest != "" && !strings.HasPrefix(n.Digest.String(), o.Digest):
		return false
	case !matchesPattern(o.Name, n.Name), o.IName != "" && !matchesPattern(o.IName, lowerName(n.Name)):
		return false
	}
	// A pattern for paths may begin at the root, with or without a slash, or at the directory that is searched.
	return o.Path == "" || matchesPattern(o.Path, path) || matchesPattern(o.Path, path[1:]) ||
		matchesPattern(o.Path, strings.TrimPrefix(path, top+"/"))
}

// matchesPattern reports whether a stored name or path matches a valid pattern. The empty pattern matches everything.
// A name that is not UTF-8 matches as it is on disk, or as it is listed.
func matchesPattern(pattern, stored string) bool {
	if pattern == "" || doublestar.MatchUnvalidated(pattern, stored) {
		return true
	}
	local := localname.Unescape(stored)
	return local != stored && doublestar.MatchUnvalidated(localname.Letters(pattern), localname.Letters(local))
}

// lowerName returns a name or pattern in lower case. Bytes that are not UTF-8 stay distinct from each other.
func lowerName(name string) string {
	return strings.ToLower(localname.Letters(localname.Unescape(name)))
}
