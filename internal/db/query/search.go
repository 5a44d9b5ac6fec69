package query

import (
	"errors"
	"io"
	"strings"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// The problem: there are two ways to find matches, and no statistics say which is faster.
//
//   - A stream visits nodes in the order of the results: the tree by path, or the index by the attribute to order by.
//     It needs no memory and can stop at the limit. It is slow if few of its nodes match.
//   - A lookup lists all nodes that meet one condition, and sorts them. It is slow if there are many.
//
// Invariants:
//
//   - Both ways yield candidates in the same order, and yield every match. So a search can change its way at any
//     position.
//   - Every candidate is checked against its own verified rows. So the index decides only how long a search takes.
//
// Steps:
//
//  1. Use a lookup at once, if it has few candidates.
//  2. Otherwise begin the stream, and count its misses.
//  3. Whenever the misses have doubled, count the lookups' candidates again, up to a few times the misses. Change to
//     the first lookup that stays within that number.
//
// So a search takes at most a few times as long as the better way would have.

const (
	// candidatesPerMiss is how many candidates a lookup may have for each miss of the stream. A stream whose misses are
	// fewer than this many times its matches is never abandoned.
	candidatesPerMiss = 4
	// firstMisses is the number of misses that the first decision assumes.
	firstMisses = 64
)

// A page ends after maxSteps candidates, or when its attributes have maxPageBytes bytes. The
// first page has at most firstPageMatches matches, since many callers look only at the first ones.
const (
	maxSteps         = 1024
	maxPageBytes     = 1 << 20
	firstPageMatches = 64
)

// maxCachedDirectories bounds the directories that a search remembers to build paths from.
const maxCachedDirectories = 16_384

// Tree is one state of the tree, as a [catalog.View] or a transaction shows it. The View describes the methods.
type Tree interface {
	tree.State
	CountValues(name string, keys valuekey.Set, most int) (int, error)
	KeyedValues(name string, keys valuekey.Range, from *catalog.KeyedValue, descending bool, fn func(catalog.KeyedValue) bool) error
	UnkeyedValues(name string, keys valuekey.Set, fn func(entity int64, value []byte) bool) error
	FilesWithDigest(d digest.Digest, fn func(entity int64) bool) error
}

// editedTree is a Tree with uncommitted edits.
type editedTree interface {
	IsEdited(entity int64) bool
}

// cachedTree is a Tree whose nodes and attributes come from the row cache where possible.
type cachedTree struct {
	*catalog.View
	lookup *catalog.Lookup
}

// Cached returns the Tree that a lookup shows.
func Cached(l *catalog.Lookup) (Tree, error) {
	view, err := l.View()
	return cachedTree{view, l}, err
}

// Node implements tree.Nodes.
func (t cachedTree) Node(entity int64) (catalog.Node, bool, error) { return t.lookup.Node(entity) }

// Match is a result of a search, or a report of damage that the search has met.
type Match struct {
	Path       string // from the root, with a slash in front
	Node       catalog.Node
	Attributes dust.Value // an object; null with [Options.OmitAttributes]
	Cursor     Cursor
	// Damage is not nil if the nodes at or beneath Path could not be read. No other field is then set.
	Damage error
}

// Search is a query under way. It holds no view between its pages. It is not safe for concurrent use.
type Search struct {
	query    *Query
	revision int64
	top      catalog.Node // the node that is searched
	topPath  string       // empty for the root

	tree        Tree // the argument of the current call of NextPage
	directories map[int64]catalog.Node
	source      source
	after       *position // the position of the last candidate, or nil at the start

	matches, misses int
	nextDecision    int // the number of misses at which the lookups are counted again
	isDone          bool
}

// Search begins to search a node and all that is beneath it. names is the node's path. revision is the revision that
// the cursors of the matches will name.
func (q *Query) Search(names []string, top catalog.Node, revision int64) *Search {
	s := &Search{query: q, revision: revision, top: top, directories: make(map[int64]catalog.Node)}
	if len(names) > 0 {
		s.topPath = "/" + strings.Join(names, "/")
	}
	if q.cursor != nil {
		s.after = &q.cursor.position
	}
	s.source = new(pathStream)
	if q.order.attribute != "" && (s.after == nil || s.after.key != "") {
		s.source = newKeyStream(q)
	}
	return s
}

// Done reports whether the search has returned its last match, or an error.
func (s *Search) Done() bool { return s.isDone }

// NextPage returns the next matches. It does a bounded amount of work, so a page may be empty although the search is
// not done. t must show the same state in every call.
func (s *Search) NextPage(t Tree) ([]Match, error) {
	s.tree = t
	defer func() { s.tree = nil }()
	var page []Match
	mostMatches, bytes := max(firstPageMatches, s.matches), 0
	for steps := 0; !s.isDone && steps < maxSteps && len(page) < mostMatches && bytes < maxPageBytes; steps++ {
		m, size, err := s.step()
		if m != nil {
			page, bytes = append(page, *m), bytes+size
		}
		s.isDone = err != nil || s.matches > 0 && s.matches == s.query.options.Limit
		if err != nil && !errors.Is(err, io.EOF) {
			return page, err
		}
	}
	return page, nil
}

// step checks at most one candidate. It returns a match with the size of its attributes in bytes, or nil. It returns
// io.EOF after the last candidate.
func (s *Search) step() (m *Match, size int, err error) {
	err = s.chooseSource()
	if err != nil {
		return nil, 0, err
	}
	c, err := s.source.next(s)
	if c != nil && err == nil {
		s.after = &c.position
		m, size, err = s.check(c)
	}
	switch {
	case c != nil && errors.Is(err, catalog.ErrCorrupt):
		return &Match{Path: s.topPath + c.path, Damage: err}, 0, nil
	case m != nil:
		s.matches++
	case c != nil:
		s.misses++
	}
	return m, size, err
}

// chooseSource replaces a stream by a lookup, if it is time to decide and a lookup has few enough candidates.
func (s *Search) chooseSource() error {
	_, isLookup := s.source.(*lookup)
	if isLookup || s.misses < s.nextDecision || s.misses < candidatesPerMiss*s.matches {
		return nil
	}
	misses := max(s.misses, firstMisses)
	s.nextDecision = 2 * misses
	entities, found, err := s.smallestLookup(candidatesPerMiss * misses)
	if errors.Is(err, catalog.ErrCorrupt) { // the stream reports the damage, if it lies in the searched part
		return nil
	}
	if found && err == nil {
		s.source = &lookup{entities: entities}
	}
	return err
}

// check returns the candidate as a match with the size of its attributes in bytes, or nil if it does not match.
func (s *Search) check(c *candidate) (_ *Match, size int, _ error) {
	isBeneath, err := s.load(c)
	if err != nil || !isBeneath {
		return nil, 0, err
	}
	q, path := s.query, s.topPath+c.path
	if !s.isChangedSince(c.node) || !q.matchesRecord(s.topPath, path, c.node) {
		return nil, 0, nil
	}
	var attributes dust.Value
	if len(q.filter) > 0 || q.order.attribute != "" || !q.options.OmitAttributes {
		attributes, size, err = s.attributesOf(c.node)
	}
	if err != nil || !q.filter.holds(attributes) {
		return nil, 0, err
	}
	value, _ := attributes.Member(q.order.attribute)
	if sortKey(value) != c.key { // the node stands elsewhere in the order
		return nil, 0, nil
	}
	m := &Match{Path: path, Node: *c.node, Cursor: Cursor{q.options.OrderBy, s.revision, c.position}}
	if c.key != "" {
		m.Cursor.position.path = ""
	}
	if !q.options.OmitAttributes {
		m.Attributes = attributes
	}
	return m, size, nil
}

// attributesOf returns a node's attributes, and their size in bytes. A walk does not use the row cache, since it would
// evict everything else.
func (s *Search) attributesOf(n *catalog.Node) (object dust.Value, size int, _ error) {
	cached, hasCache := s.tree.(cachedTree)
	_, isWalk := s.source.(*pathStream)
	if !hasCache || isWalk {
		return tree.AttributeObject(s.tree, n.Entity)
	}
	a, err := cached.lookup.AttributeObject(n, func(view *catalog.View) (a catalog.AttributeObject, err error) {
		a.Object, a.Size, err = tree.AttributeObject(view, n.Entity)
		return a, err
	})
	object, _ = a.Object.(dust.Value) // after an error there is no object
	return object, a.Size, err
}

// isChangedSince reports whether a node meets [Options.Since]. An uncommitted edit is later than every revision.
func (s *Search) isChangedSince(n *catalog.Node) bool {
	edited, hasEdits := s.tree.(editedTree)
	return n.Revision > s.query.options.Since || hasEdits && edited.IsEdited(n.Entity)
}

// load sets a candidate's node and path, unless they are set. It reports whether the node exists, and is the searched
// node or lies beneath it.
func (s *Search) load(c *candidate) (isBeneath bool, _ error) {
	if c.node != nil {
		return true, nil
	}
	n, found, err := s.tree.Node(c.entity)
	if err != nil || !found {
		return false, err
	}
	path := "/" + n.Name
	err = tree.Climb(directoryCache{s.tree, s.directories}, n.Parent, func(directory *catalog.Node) error {
		path = "/" + directory.Name + path
		return nil
	})
	if err != nil {
		return false, err
	}
	relative, hasPrefix := strings.CutPrefix(path, s.topPath)
	if !hasPrefix || relative != "" && relative[0] != '/' {
		return false, nil
	}
	c.node, c.path = &n, relative
	return true, nil
}

// directoryCache remembers the nodes that it finds by entity, since many candidates have the same ancestors.
type directoryCache struct {
	tree.Nodes
	known map[int64]catalog.Node
}

// Node implements tree.Nodes.
func (d directoryCache) Node(entity int64) (catalog.Node, bool, error) {
	n, found := d.known[entity]
	if found {
		return n, true, nil
	}
	n, found, err := d.Nodes.Node(entity)
	if len(d.known) == maxCachedDirectories {
		clear(d.known)
	}
	if found && err == nil {
		d.known[entity] = n
	}
	return n, found, err
}
