package query

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// candidate is a node that may match.
type candidate struct {
	position
	// node is nil until it is loaded. The position's path is known once the node is loaded.
	node      *catalog.Node
	wasLoaded bool // rows were read for this candidate alone
}

// maxRemembered bounds the directories, and the times of commits, that a search remembers.
const maxRemembered = 16_384

// check returns the candidate as a match with the size of its attributes in bytes, or nil if it does not match.
func (s *Search) check(c *candidate) (_ *Match, size int, _ error) {
	if s.sieve.rejects(c.entity) {
		return nil, 0, nil
	}
	isBeneath, err := s.load(c)
	if err != nil || !isBeneath || !s.mayMatch(c.node) {
		return nil, 0, err
	}
	q, path := s.query, s.topPath+c.path
	if !q.matchesPathAndDigest(s.topPath, path, c.node) {
		return nil, 0, nil
	}
	isRuledOut, err := s.failsFirstCondition(c)
	if err != nil || isRuledOut {
		return nil, 0, err
	}
	d, err := s.detailsOf(c)
	if err != nil || !q.hasWords(c.node.Name, d.attributes) {
		return nil, 0, err
	}
	holds, err := q.decide(&q.filter, d.attributes)
	if err != nil || !holds {
		return nil, 0, err
	}
	m := &Match{Path: path, Node: *c.node, Cursor: Cursor{q.options.OrderBy, s.revision, c.position}}
	if !q.options.FrontEnd.OmitModified || q.order.field == fieldModified {
		m.Modified, err = s.modifiedOf(c.node, d)
	}
	value, _ := memberOf(d.attributes, q.order.attribute)
	if err != nil || q.order.key(c.node, m.Modified, value) != c.key { // the node stands elsewhere in the order
		return nil, 0, err
	}
	if c.key != "" {
		m.Cursor.position.path = ""
	}
	m.Attributes = q.shownOf(d.attributes)
	return m, d.size, nil
}

// failsFirstCondition reports whether one attribute rules out a candidate. One is read faster than all, which pays in a
// walk where most nodes fail. Otherwise it reports false.
func (s *Search) failsFirstCondition(c *candidate) (bool, error) {
	_, isWalk := s.source.(*pathStream)
	conditions := s.query.filter.conditions
	if !isWalk || len(conditions) == 0 || s.sieve.included != nil || s.progress.misses <= s.progress.matches {
		return false, nil
	}
	c.wasLoaded = true
	value, exists, err := s.tree.value(c.entity, conditions[0].name)
	return !conditions[0].holds(value, exists), err
}

// mayMatch reports whether a node meets the options that a scan can tell. An uncommitted edit is later than every
// revision.
func (s *Search) mayMatch(n *catalog.Node) bool {
	return (n.Revision > s.query.options.Since || s.tree.isEdited(n.Entity)) && s.query.matchesRecord(n)
}

// details is what a search reads of one version of a node, beyond its row. The row cache shares it among searches.
type details struct {
	attributes dust.Value // null if they were not read
	size       int        // of the attributes, in bytes
	modified   atomic.Pointer[time.Time]
}

// detailsOf reads a candidate's attributes, if the query needs them. A walk does not use the row cache, since it would
// evict everything else.
func (s *Search) detailsOf(c *candidate) (*details, error) {
	q := s.query
	if !q.testsAttributes() && q.order.attribute == "" && q.options.OmitAttributes {
		return new(details), nil
	}
	c.wasLoaded = true
	read := func() (d *details, err error) {
		d = new(details)
		d.attributes, d.size, err = tree.AttributeObject(s.tree.state, c.entity)
		return d, err
	}
	_, isWalk := s.source.(*pathStream)
	if s.tree.cache == nil || isWalk {
		return read()
	}
	cached, err := s.tree.cache.AttributeObject(c.node, func(*catalog.View) (catalog.AttributeObject, error) {
		d, err := read()
		return catalog.AttributeObject{Object: d, Size: d.size}, err
	})
	d, _ := cached.Object.(*details) // after an error there is none
	return d, err
}

// modifiedOf returns a node's modification time, and keeps it in d.
func (s *Search) modifiedOf(n *catalog.Node, d *details) (at time.Time, err error) {
	known := d.modified.Load()
	if known != nil {
		return *known, nil
	}
	_, hasMetadata := d.attributes.Member(attributes.NameFile)
	if hasMetadata || d.attributes.Kind() == dust.Null || s.tree.isEdited(n.Entity) {
		at, err = s.tree.storedTime(n.Entity)
	}
	if err == nil {
		at, err = s.orCommitTime(at, n.Revision)
	}
	if err == nil {
		d.modified.Store(new(at))
	}
	return at, err
}

// orCommitTime returns a node's stored time, or the time of its revision if it has none.
func (s *Search) orCommitTime(stored time.Time, revision int64) (time.Time, error) {
	if !stored.IsZero() {
		return stored, nil
	}
	at, isKnown := s.commitTimes[revision]
	if isKnown {
		return at, nil
	}
	at, found, err := s.tree.commitTime(revision)
	if err != nil || !found {
		return time.Time{}, err
	}
	remember(s.commitTimes, revision, at.UTC())
	return at.UTC(), nil
}

func remember[Value any](known map[int64]Value, id int64, value Value) {
	if len(known) == maxRemembered {
		clear(known)
	}
	known[id] = value
}

// load sets a candidate's node and path, unless they are set. It reports whether the node exists, and is the searched
// node or lies beneath it.
func (s *Search) load(c *candidate) (isBeneath bool, _ error) {
	if c.node != nil {
		return true, nil
	}
	c.wasLoaded = true
	n, found, err := s.tree.node(c.entity)
	if err != nil || !found {
		return false, err
	}
	path, isBeneath, err := s.pathOf(&n)
	if isBeneath {
		c.node, c.path = &n, path[len(s.topPath):]
	}
	return isBeneath, err
}

// directoryPath is a directory with its path from the root. The zero value is the root.
type directoryPath struct {
	entity int64
	path   string
}

// pathOf returns a node's path from the root, and whether it is the searched node or lies beneath it.
func (s *Search) pathOf(n *catalog.Node) (path string, isBeneath bool, _ error) {
	if n.Parent != s.lastParent.entity {
		err := tree.Climb(directoryCache{s}, n.Parent, func(directory *catalog.Node) error {
			path = "/" + directory.Name + path
			return nil
		})
		if err != nil {
			return "", false, err
		}
		s.lastParent = directoryPath{n.Parent, path}
	}
	path = s.lastParent.path + "/" + n.Name
	relative, hasPrefix := strings.CutPrefix(path, s.topPath)
	return path, hasPrefix && (relative == "" || relative[0] == '/'), nil
}

// directoryCache remembers the nodes that it finds by entity, since many candidates have the same ancestors.
type directoryCache struct{ *Search }

// Child implements tree.Nodes.
func (d directoryCache) Child(parent int64, name string) (catalog.Node, bool, error) {
	return d.tree.state.Child(parent, name)
}

// Node implements tree.Nodes.
func (d directoryCache) Node(entity int64) (catalog.Node, bool, error) {
	n, found := d.directories[entity]
	if found {
		return n, true, nil
	}
	n, found, err := d.tree.node(entity)
	if found && err == nil {
		remember(d.directories, entity, n)
	}
	return n, found, err
}
