package catalog

import (
	"sync"
	"sync/atomic"
)

// The cache keeps verified rows of the latest state, so that a small read needs no query.
//
// The one rule of invalidation: a row is used only if no commit since it was read can have changed it.
//
//   - A commit of this catalog drops the nodes that it changes, and the latest revision. If it does anything but apply
//     transactions and add content, it drops everything. SQLite counts the changed rows, so no new kind
//     of write can be overlooked. It drops them before it becomes visible, and keeps them out until then.
//   - A commit of another process shows as a change of [Options.Stamp], and drops the same (follow.go).
//
// Absence is never kept, so new rows concern nobody. Each drop begins a new epoch. A [Lookup] that
// ends in the epoch in which it began has seen one snapshot; any other is made again without the cache.

// Stamp is a value that every commit changes.
type Stamp = [48]byte

// Budget lends the cache its memory, in bytes. It is never called with a lock held.
type Budget interface {
	// Lend reports whether the cache, which has some bytes, may have more.
	Lend(has, more int64) bool
	Return(bytes int64)
}

const (
	// rowCost is the memory of a row with its place in the map, besides its name.
	rowCost = 400
	// loanStep is how much memory the cache asks for at a time.
	loanStep = 64 << 10
	// mostChanged is how many keys a commit drops one by one.
	mostChanged = 4096
)

// key names a cached row.
type key struct {
	kind keyKind
	a, b int64
	name string
}

type keyKind int64

const (
	ofChild    keyKind = iota // a parent and a name
	ofNode                    // an entity
	ofDigest                  // its bytes, as the name
	ofSummary                 // an entity and a revision
	ofRevision                // one that is readable
	ofLast                    // the latest revision, which every transaction changes
)

func childKey(parent int64, name string) key { return key{kind: ofChild, a: parent, name: name} }
func nodeKey(entity int64) key               { return key{kind: ofNode, a: entity} }

// cachedRow is what the cache has for a key. It never changes.
type cachedRow struct {
	node    Node
	content Content
	summary Summary
	last    int64
}

func (r *cachedRow) cost() int64 { return rowCost + int64(len(r.node.Name)) }

// keyedRow is a row on its way into the cache.
type keyedRow struct {
	key key
	row *cachedRow
}

// changed says which cached rows a Tx has made untrue.
type changed struct {
	keys map[key]bool
	all  bool
	// accounted counts the Tx's changes of rows that concern no other keys.
	accounted int64
}

func (c *changed) any() bool { return c.all || len(c.keys) > 0 }

// noteChange is told of a node's row before it is changed or removed.
func (t *Tx) noteChange(n *Node) { t.changed.addNode(n) }

func (c *changed) addNode(n *Node) {
	c.add(childKey(n.Parent, n.Name))
	c.add(nodeKey(n.Entity))
}

func (c *changed) add(k key) {
	if len(c.keys) >= mostChanged {
		c.all = true
		return
	}
	if c.keys == nil {
		c.keys = make(map[key]bool)
	}
	c.keys[k] = true
}

// account declares the changes of rows since a count of SQLite's harmless, but for those told to noteChange.
func (t *Tx) account(since int64) { t.changed.accounted += t.conn.sq.TotalChanges() - since }

// cache may be used concurrently. Without a budget it keeps nothing.
type cache struct {
	budget Budget
	epoch  atomic.Int64 // changes only while mu is held

	mu         sync.RWMutex
	rows       map[key]*cachedRow
	used, lent int64
	committing changed
	of         state // in a catalog that is read-only
}

// SetBudget lets the cache keep rows. Call it before the first [Catalog.Look].
func (c *Catalog) SetBudget(b Budget) { c.cache.budget = b }

// DropCache returns the memory of cached rows and pages to the budget, and reports whether there was any.
func (c *Catalog) DropCache() bool {
	m := &c.cache
	lent := c.express.drop()
	m.mu.Lock()
	lent += m.lent
	m.rows, m.used, m.lent = nil, 0, 0
	m.mu.Unlock()
	if lent > 0 {
		m.budget.Return(lent)
	}
	return lent > 0
}

func (m *cache) get(k key) *cachedRow {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.rows[k]
}

// remove drops the row of a key, if there is one. m.mu is held.
func (m *cache) remove(k key) {
	r := m.rows[k]
	if r != nil {
		m.used -= r.cost()
		delete(m.rows, k)
	}
}

// setCommitting drops the rows that a commit changes, and keeps them out until it is called again.
func (m *cache) setCommitting(c changed) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.committing = c
	m.drop(c)
}

// drop begins a new epoch without some rows. m.mu is held.
func (m *cache) drop(c changed) {
	m.epoch.Add(1)
	if c.all {
		m.rows, m.used = nil, 0
	}
	for k := range c.keys {
		m.remove(k)
	}
}

func (m *cache) state() state {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.of
}

// advance takes the cache from one state to another, unless it has left the first.
func (m *cache) advance(from, to *state, c changed) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.of == *from {
		m.of = *to
		m.drop(c)
	}
}

// add keeps rows that were read in an epoch, unless that is over. When it is full, random rows make way.
func (m *cache) add(epoch int64, rows []keyedRow) {
	if len(rows) == 0 || m.budget == nil {
		return
	}
	m.mu.RLock()
	lent, nearlyFull := m.lent, m.lent-m.used < loanStep/4
	m.mu.RUnlock()
	more := nearlyFull && m.budget.Lend(lent, loanStep)
	m.mu.Lock()
	defer m.mu.Unlock()
	if more {
		m.lent += loanStep
	}
	if m.epoch.Load() != epoch || m.committing.all {
		return
	}
	if m.rows == nil {
		m.rows = make(map[key]*cachedRow)
	}
	for _, r := range rows {
		if !m.committing.keys[r.key] && m.rows[r.key] == nil {
			m.rows[r.key] = r.row
			m.used += r.row.cost()
		}
	}
	for m.used > m.lent {
		for victim := range m.rows {
			m.remove(victim)
			break
		}
	}
}
