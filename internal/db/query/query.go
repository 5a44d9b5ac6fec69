package query

import (
	"cmp"
	"reflect"
	"strings"
	"time"

	"github.com/bmatcuk/doublestar/v4"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/base/spelling"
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
	Select            []string
	FrontEnd          FrontEndOptions
}

// FrontEndOptions are the options that only the front ends of this module set.
type FrontEndOptions struct {
	// NamePart selects the names that contain it, in any case. With a * or a ?, it also selects the names that fit it
	// as a pattern.
	NamePart string
	// Words selects the nodes that have each word in their name, or in a text or a number of an attribute within
	// WordScope. Case and spelling do not matter. A word with a * or a ? also selects the names that fit it as a pattern.
	Words     []string
	WordScope WordScope
	// ValuePart selects the facets whose values contain it, in any case.
	ValuePart string
	// LooseAccents reads the search as the page's box does. Words and ValuePart ignore accents, an unquoted value in a
	// typed condition ignores case and accents, and a number such as 1.250 is ambiguous.
	LooseAccents bool
	// Uncompared selects the nodes that a range in a typed condition passes over, because their value has another type
	// than its bound, and that meet the other conditions.
	Uncompared bool
	// OmitTop leaves out the searched node itself.
	OmitTop bool
	// OmitModified saves reading the times of the matches.
	OmitModified bool
	// Root is the directory that the caller is confined to, or empty. No node outside it decides how a typed condition
	// is read.
	Root string
	// Zone is the time zone of typed conditions. Nil means the local one.
	Zone *time.Location
}

func (o *Options) needsFile() bool {
	return o.Kind == kindFile || o.Kind == kindSymlink || o.testsContent()
}

// testsContent reports whether an option needs a file's size or digest.
func (o *Options) testsContent() bool { return o.MinSize != nil || o.MaxSize != nil || o.Digest != "" }

// newPart prepares a word or a ValuePart for searching.
func (o *FrontEndOptions) newPart(text string) spelling.Part {
	if o.LooseAccents {
		return spelling.NewLoosePart(text)
	}
	return spelling.NewPart(text)
}

// testsNodes reports whether an option needs a node's row to decide whether the node matches. A new option counts as
// such unless it is named here.
func (o *Options) testsNodes() bool {
	c := *o
	c.OrderBy, c.Limit, c.After, c.OmitAttributes, c.Select = "", 0, "", false, nil
	c.FrontEnd.ValuePart, c.FrontEnd.OmitModified, c.FrontEnd.Root, c.FrontEnd.Uncompared = "", false, "", false
	c.Where, c.FrontEnd.Zone, c.FrontEnd.OmitTop, c.FrontEnd.WordScope, c.FrontEnd.LooseAccents = nil, nil, false, InNames, false
	return !reflect.ValueOf(c).IsZero()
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
	options    Options    // with Digest in lower case, and without decorations in Path
	document   dust.Value // the filter as it was given
	filter     filter
	doubts     []doubt
	suspicions []suspicion
	names      []pattern // a node's name must match all
	nameLike   string    // see Options.nameLike
	path       pattern
	words      []word
	order      order
	selected   map[string]bool // the names in Options.Select; nil if that is nil
	cursor     *Cursor         // nil without Options.After
}

// New checks a filter document and options. A null document is no filter. Typed times such as "yesterday" count from
// now. All errors are refusals with the reason [tree.Invalid].
func New(document dust.Value, o Options, now time.Time) (*Query, error) {
	q := &Query{options: o, document: document, order: parseOrder(o.OrderBy)}
	q.options.Digest = strings.TrimPrefix(strings.ToLower(strings.TrimSpace(o.Digest)), "sha256:")
	if len(o.Path) > 1 {
		q.options.Path = strings.TrimSuffix(strings.TrimPrefix(o.Path, "./"), "/")
	}
	for _, name := range []pattern{newPattern(o.Name, false), newPattern(o.IName, true), newPattern(patternOfPart(o.FrontEnd.NamePart), true)} {
		if name.text.Written != "" {
			q.names = append(q.names, name)
		}
	}
	if o.Select != nil {
		q.selected = make(map[string]bool, len(o.Select))
	}
	for _, name := range o.Select {
		q.selected[name] = true
	}
	for _, text := range o.FrontEnd.Words {
		q.words = append(q.words, newWord(text, &o.FrontEnd))
	}
	q.path, q.nameLike = newPattern(q.options.Path, false), q.options.nameLike()
	err := cmp.Or(q.checkOptions(), q.parseConditions(document, now.In(cmp.Or(o.FrontEnd.Zone, time.Local))))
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
	case len(o.FrontEnd.Words) > MaxWords:
		return invalid("a search takes at most %d words", MaxWords)
	case o.Limit < 0:
		return invalid("limit: %d is negative", o.Limit)
	case o.Since < 0:
		return invalid("since: %d is no revision", o.Since)
	case o.OrderBy != "" && q.order.field == "":
		return tree.Within("order", checkAttributeName(q.order.attribute))
	}
	return nil
}

// parseConditions fills q.filter from the filter document, the typed conditions and the kind.
func (q *Query) parseConditions(document dust.Value, now time.Time) error {
	p := typedParser{now: now, isForSearchBox: q.options.FrontEnd.LooseAccents, seeksUncompared: q.options.FrontEnd.Uncompared}
	add := func(f filter, err error) error {
		q.filter.add(f)
		return cmp.Or(err, f.checkNames())
	}
	if document.Kind() != dust.Null {
		err := add(p.parseDocument(document))
		if err != nil {
			return tree.Within("filter", err)
		}
	}
	for _, typed := range q.options.Where {
		err := add(p.parse(typed))
		if err != nil {
			return tree.Within("condition "+tree.Quote(typed), err)
		}
	}
	if p.seeksUncompared {
		q.filter.add(p.onlyUncompared())
	}
	q.doubts, q.suspicions = p.doubts, p.unexcusedSuspicions()
	if q.options.Kind != kindSymlink {
		return nil
	}
	isSymlink := dust.NewObject(dust.Member{Name: "type", Value: dust.NewString(attributes.Symlink)})
	return add(parseFilter(dust.NewObject(dust.Member{Name: attributes.NameFile, Value: isSymlink})))
}

// checkAttributeName refuses a name that no stored attribute can have. A query for it would silently find nothing.
func checkAttributeName(name string) error {
	if name == catalog.AttributeName || name == catalog.AttributeDigest || name == catalog.AttributeParent {
		return invalid("%s is part of a node's record; search by the path, or by the options for name and digest", name)
	}
	if outermost, _, _ := strings.Cut(name, "."); attributes.Shared(outermost) {
		return nil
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
func (q *Query) AttributeNames() []string {
	names := q.filter.names()
	if q.order.attribute != "" {
		names = append(names, q.order.attribute)
	}
	return names
}

// Matches reports whether a node meets all conditions. It calls load for the node's attributes only if it needs them.
// top is the directory that is searched. Both paths begin with a slash, and the root's is empty.
func (q *Query) Matches(top, path string, n *catalog.Node, load func() (dust.Value, error)) (bool, error) {
	if n.Revision <= q.options.Since || !q.matchesRecord(n) || !q.matchesPathAndDigest(top, path, n) {
		return false, nil
	}
	if !q.testsAttributes() {
		return true, nil
	}
	attributes, err := load()
	if err != nil || !q.hasWords(n.Name, attributes) {
		return false, err
	}
	return q.decide(&q.filter, attributes)
}

// testsAttributes reports whether a node's attributes can decide whether the node matches.
func (q *Query) testsAttributes() bool { return !q.filter.isEmpty() || q.words != nil }

// decide reports whether attributes meet the query's filter, or a part of it. It fails if that rests on a doubt.
func (q *Query) decide(f *filter, attributes dust.Value) (bool, error) {
	if !f.holds(attributes) {
		return false, nil
	}
	for _, d := range q.doubts {
		if d.stored.holds(memberOf(attributes, d.stored.name)) {
			return false, d.err
		}
	}
	return true, nil
}

// shownOf returns the part of a node's attributes that its match has.
func (q *Query) shownOf(attributes dust.Value) dust.Value {
	switch {
	case q.options.OmitAttributes:
		return dust.Value{}
	case q.selected == nil:
		return attributes
	}
	var shown []dust.Member
	for _, m := range attributes.Members() {
		if q.selected[m.Name] {
			shown = append(shown, m)
		}
	}
	return dust.NewObject(shown...)
}

// matchesRecord reports whether a node meets the conditions on its kind, size and name.
func (q *Query) matchesRecord(n *catalog.Node) bool {
	o := &q.options
	switch {
	case o.needsFile() && !n.File, o.Kind == kindDirectory && n.File:
		return false
	case o.MinSize != nil && n.Size < *o.MinSize, o.MaxSize != nil && n.Size > *o.MaxSize:
		return false
	}
	for i := range q.names {
		if !q.names[i].matches(n.Name) {
			return false
		}
	}
	return true
}

// matchesPathAndDigest reports whether a node meets the conditions that a scan cannot tell.
func (q *Query) matchesPathAndDigest(top, path string, n *catalog.Node) bool {
	o := &q.options
	if o.FrontEnd.OmitTop && path == top || o.Digest != "" && !strings.HasPrefix(n.Digest.String(), o.Digest) {
		return false
	}
	// A pattern for paths may begin at the root, with or without a slash, or at the directory that is searched.
	return q.path.matches(path) || q.path.matches(path[1:]) || q.path.matches(strings.TrimPrefix(path, top+"/"))
}

// leadsToPath reports whether a node beneath a directory may match the pattern for paths.
func (q *Query) leadsToPath(top, directory string) bool {
	return q.path.leadsTo(directory) || q.path.leadsTo(directory[1:]) || q.path.leadsTo(strings.TrimPrefix(directory, top+"/"))
}
