package catalog

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// The cache keeps verified rows of the latest state, so that a small read needs no query.
//
// The one rule of invalidation: a row is used only if no commit since it was read can have changed it.
//
//   - A commit of this catalog drops the nodes that it changes, and the latest revision. If it does anything but apply
//     transactions and add content, it drops everything. SQLite counts the changed rows, so no new kind
//     of write can be overlooked. It drops them before it becomes visible, and keeps them out until then.
//   - A commit of another process shows as a change of [Options.Stamp], and drops the same (cache.go).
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

// Content is a payload, with the row of its chunk if it has just one.
type Content struct {
	Payload
	// Only is the zero Chunk if the payload has none or several, or if that row is damaged.
	Only Chunk
}

// Summary is what a stat says of one version of a node, besides its row.
type Summary struct {
	Mode     fs.FileMode
	Modified time.Time
}

// Lookup reads single rows of one snapshot, from the cache where it can. It belongs to one goroutine,
// and is valid only within the call that received it.
type Lookup struct {
	catalog *Catalog
	ctx     context.Context //nolint:containedctx // of the one call that it serves
	view    View            // has no connection until a row is missing
	pooled  *conn           // is borrowed beside the express too, so that Close waits
	from    *pool           // which has lent that
	cached  bool            // it may use the cache
	last    *cachedRow      // of the node that it found last
	read    []keyedRow      // from the tables
}

// ErrWouldWait says that a read under [AtOnce] needs the disk.
var ErrWouldWait = errors.New("the answer is not in memory")

type atOnceKey struct{}

// AtOnce returns a context whose lookups, and reads of whole payloads, answer from memory or return ErrWouldWait.
func AtOnce(ctx context.Context) context.Context { return context.WithValue(ctx, atOnceKey{}, true) }

// IsAtOnce reports whether a context comes from AtOnce.
func IsAtOnce(ctx context.Context) bool { return ctx.Value(atOnceKey{}) != nil }

// Look is [Catalog.ReadFew] through the cache. It calls fn a second time if a commit came in between,
// and then only that call counts. When it returns, what fn saw was either still the latest state after
// fn, or was held by a read transaction during fn.
func (c *Catalog) Look(ctx context.Context, at int64, fn func(*Lookup) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	for cached := true; ; cached = false {
		epoch := c.cache.epoch.Load()
		l := &Lookup{catalog: c, ctx: ctx, view: View{at: at}, cached: cached}
		err := l.run(fn)
		current := !c.options.ReadOnly || c.observe(ctx)
		if current && c.cache.epoch.Load() == epoch {
			c.cache.add(epoch, l.read)
			return err
		}
		if !cached {
			return err
		}
	}
}

func (l *Lookup) run(fn func(*Lookup) error) (err error) {
	defer func() {
		if l.pooled == nil {
			return
		}
		if l.view.conn == l.pooled {
			err = l.view.endSnapshot(err)
		} else {
			l.catalog.express.giveBack()
		}
		l.from.giveBack(l.pooled)
	}()
	if l.view.at != Live {
		_, err = l.row(key{kind: ofRevision, a: l.view.at}, func(v *View, _ *cachedRow) (bool, error) { return true, v.readable() })
	}
	if err != nil {
		return err
	}
	return fn(l)
}

// View returns the tables themselves, in the same snapshot.
func (l *Lookup) View() (_ *View, err error) {
	if l.view.conn != nil {
		return &l.view, nil
	}
	if IsAtOnce(l.ctx) {
		return nil, ErrWouldWait
	}
	var early bool
	l.pooled, l.from, early, err = l.catalog.borrowWarm(l.ctx)
	if err != nil {
		return nil, err
	}
	l.view.conn = l.pooled
	if !early {
		l.view.conn = cmp.Or(l.catalog.borrowExpress(), l.pooled)
	}
	if !l.view.conn.sq.GetAutocommit() {
		return &l.view, nil
	}
	return &l.view, l.view.conn.exec(`BEGIN`)
}

// row returns the row of a key, or nil if there is none. Unless it is cached, read fills it in.
func (l *Lookup) row(k key, read func(*View, *cachedRow) (found bool, err error)) (*cachedRow, error) {
	if l.cached {
		r := l.catalog.cache.get(k)
		if r != nil {
			return r, nil
		}
	}
	v, err := l.View()
	if err != nil {
		return nil, err
	}
	r := new(cachedRow)
	found, err := read(v, r)
	if err != nil || !found {
		return nil, err
	}
	if k.kind == ofChild {
		k.name = r.node.Name // the caller's is part of a longer path
	}
	l.read = append(l.read, keyedRow{k, r})
	return r, nil
}

// Child is [View.Child].
func (l *Lookup) Child(parent int64, name string) (Node, bool, error) {
	r, err := l.row(childKey(parent, name), func(v *View, r *cachedRow) (bool, error) {
		return v.readRow(r, childWithContent, selectChild, parent, []byte(name))
	})
	if err != nil {
		return Node{}, false, err
	}
	return l.nodeOr(r, func(v *View) (Node, bool, error) { return v.Child(parent, name) })
}

// Node is [View.Node].
func (l *Lookup) Node(entity int64) (Node, bool, error) {
	r, err := l.row(nodeKey(entity), func(v *View, r *cachedRow) (bool, error) {
		return v.readRow(r, nodeWithContent, selectNode, entity)
	})
	if err != nil {
		return Node{}, false, err
	}
	return l.nodeOr(r, func(v *View) (Node, bool, error) { return v.Node(entity) })
}

// nodeOr returns the latest node, of a row that may be nil, unless the lookup is of a time before it.
func (l *Lookup) nodeOr(latest *cachedRow, earlier func(*View) (Node, bool, error)) (Node, bool, error) {
	if latest != nil && latest.node.Revision <= l.view.at {
		l.last = latest
		return latest.node, true, nil
	}
	if l.view.at == Live {
		return Node{}, false, nil
	}
	v, err := l.View()
	if err != nil {
		return Node{}, false, err
	}
	return earlier(v)
}

// Content is [View.Payload], and returns nil if there is none. The result must not be changed. That
// of the file which was just found costs nothing more.
func (l *Lookup) Content(d digest.Digest) (*Content, error) {
	if l.last != nil && l.last.node.File && l.last.node.Digest == d {
		return &l.last.content, nil
	}
	r, err := l.row(key{kind: ofDigest, name: string(d[:])}, func(v *View, r *cachedRow) (bool, error) { return v.content(d, &r.content) })
	if r == nil {
		return nil, err
	}
	return &r.content, nil
}

// LastRevision is [View.LastRevision] of the latest state.
func (l *Lookup) LastRevision() (int64, error) {
	r, err := l.row(key{kind: ofLast}, func(v *View, r *cachedRow) (_ bool, err error) {
		r.last, err = v.At(Live).LastRevision()
		if err == nil && r.last != 0 { // the latest is never forgotten
			l.read = append(l.read, keyedRow{key{kind: ofRevision, a: r.last}, r})
		}
		return true, err
	})
	if err != nil {
		return 0, err
	}
	return r.last, nil
}

// Summary returns that of a node which this lookup has found. Unless it is cached, read makes it.
func (l *Lookup) Summary(entity, revision int64, read func(*View) (Summary, error)) (Summary, error) {
	r, err := l.row(key{kind: ofSummary, a: entity, b: revision}, func(v *View, r *cachedRow) (_ bool, err error) {
		r.summary, err = read(v)
		return true, err
	})
	if err != nil {
		return Summary{}, err
	}
	return r.summary, nil
}

const (
	onlyColumns      = `, c.offset, c.size, c.crc`
	onlyJoin         = ` LEFT JOIN chunk c ON c.id = p.chunk `
	byChild          = `WHERE n.parent = ? AND n.name = ?`
	byEntity         = `WHERE n.entity = ?`
	selectChild      = `SELECT ` + nodeColumns + nodeJoin + byChild
	selectNode       = `SELECT ` + nodeColumns + nodeJoin + byEntity
	childWithContent = `SELECT ` + nodeColumns + onlyColumns + nodeJoin + onlyJoin + byChild
	nodeWithContent  = `SELECT ` + nodeColumns + onlyColumns + nodeJoin + onlyJoin + byEntity
)

// readRow runs a query with onlyColumns. A damaged page of chunks must not hide a name, so it
// falls back on the same query without them.
func (v *View) readRow(r *cachedRow, query, without string, args ...any) (found bool, err error) {
	scan := func(s *sqlite3.Stmt) (bool, error) {
		found = true
		n := &r.node
		if err := scanNode(s, n); err != nil || !n.File {
			return false, err
		}
		r.content.Payload = Payload{ID: n.Payload, Digest: n.Digest, Size: n.Size, Chunks: s.ColumnInt64(8), Chunk: s.ColumnInt64(9)}
		const afterNode = 11 // the number of nodeColumns
		if s.ColumnCount() > afterNode {
			r.content.scanOnly(s, afterNode)
		}
		return false, nil
	}
	err = v.conn.query(query, scan, args...)
	if errors.Is(err, ErrCorrupt) {
		err = v.conn.query(without, scan, args...)
	}
	return found, err
}

func (v *View) content(d digest.Digest, c *Content) (found bool, err error) {
	err = v.conn.query(`SELECT p.*`+onlyColumns+` FROM (SELECT `+payloadColumns+` FROM payload `+byDigest+`) p`+onlyJoin,
		func(s *sqlite3.Stmt) (bool, error) {
			found, c.ID = true, s.ColumnInt64(5)
			err := scanPayload(s, &c.Payload, 0)
			c.scanOnly(s, 6)
			return false, err
		}, d[:])
	if found && err == nil && c.Digest != d {
		err = corrupt("payload row %d: the index names another digest", c.ID)
	}
	return found, err
}

// scanOnly reads onlyColumns, the first at column i. The row's checksum covers the digest, which an
// only chunk shares with its payload.
func (c *Content) scanOnly(s *sqlite3.Stmt, i int) {
	only := Chunk{ID: c.Chunk, Digest: c.Digest, Offset: s.ColumnInt64(i)}
	if c.Chunks == 1 && only.setSizes(s.ColumnInt64(i+1)) && only.Size == c.Size && only.sum().sum() == s.ColumnInt64(i+2) {
		c.Only = only
	}
}

// A catalog that only reads must learn which of its cached rows another process's commits have changed.
// The log names the nodes. But a forget, a heal or a compaction changes rows that the log does not name.
//
// Call a commit plain if its writer drops only the rows of nodes (cache.go). A setting counts the plain
// commits, and SQLite counts all commits in the Stamp.
//
// Invariant: the cached rows are those of one state, and are used only while the Stamp is that state's.
//
// Steps, when the Stamp has changed:
//
//  1. Read the new state in a snapshot. Give up if the Stamp changes meanwhile: the next lookup tries again.
//  2. If both counts have grown alike, drop the nodes that the log names.
//  3. Otherwise drop everything. So do all commits of releases up to c762c764, which count nothing.

// settingPlain has the count of plain commits. It shares the page of the totals.
const settingPlain = "plain"

// mostFollowed is how many short records of the log a lookup reads, rather than drop everything.
const mostFollowed = 256

// state names the tables after one commit. It may be compared.
type state struct {
	stamp Stamp
	// counted says that the rest is known.
	counted         bool
	plain, revision int64
	forget          ForgetGeneration
}

// commits returns SQLite's count (https://sqlite.org/walformat.html).
func (s *state) commits() uint32 { return binary.LittleEndian.Uint32(s.stamp[8:]) }

// isPlainSince reports whether only plain commits lie between an earlier state and this one.
// SQLite counts anew after some crashes, so a forget is not left to the counts alone.
func (s *state) isPlainSince(earlier *state) bool {
	return earlier.counted && s.forget == earlier.forget && s.plain-earlier.plain == int64(s.commits()-earlier.commits())
}

func (v *View) plainCommits() (int64, error) {
	return v.conn.number(`SELECT CAST(value AS INTEGER) FROM setting WHERE name = ?`, []byte(settingPlain))
}

// countPlain counts a Tx that is plain. Tables without totals count nothing.
func (t *Tx) countPlain() (err error) {
	if t.keepsTotals && t.plain == 0 {
		t.plain, err = t.plainCommits()
	}
	if err != nil || !t.keepsTotals {
		return err
	}
	t.plain++
	return t.putSetting(settingPlain, strconv.FormatInt(t.plain, 10))
}

// observe reports whether the cache is of the latest state. If not, it tries to bring it there for later lookups.
func (c *Catalog) observe(ctx context.Context) (current bool) {
	from := c.cache.state()
	stamp, known := c.options.Stamp()
	if known && stamp == from.stamp {
		return true
	}
	if IsAtOnce(ctx) {
		return false
	}
	to, dropped := state{}, changed{all: true}
	if known {
		to.stamp = stamp
		err := c.Read(ctx, Live, func(v *View) error { return c.readState(v, &from, &to, &dropped) })
		if err != nil { // a lookup reports it, if it needs the same rows
			to.counted = false
		}
	}
	c.warmLeft.Store(warmReads)
	c.cache.advance(&from, &to, dropped)
	return false
}

// readState takes the steps. It fills in a state that has its stamp, and narrows what is dropped.
func (c *Catalog) readState(v *View, from, to *state, dropped *changed) (err error) {
	to.revision, err = v.LastRevision()
	if err != nil {
		return err
	}
	stamp, _ := c.options.Stamp()
	if stamp != to.stamp { // the snapshot may be of either
		*to, *dropped = *from, changed{}
		return nil
	}
	var errPlain, errForget error
	to.plain, errPlain = v.plainCommits()
	to.forget, errForget = v.ForgetGeneration()
	to.counted, err = true, cmp.Or(errPlain, errForget)
	if err != nil || !to.isPlainSince(from) {
		return err
	}
	*dropped, err = v.changedAfter(from.revision)
	return err
}

// changedAfter returns the rows of a revision that the later transactions have changed. It returns all after
// an error, and if the transactions are many.
func (v *View) changedAfter(revision int64) (changed, error) {
	records, err := v.conn.number(`SELECT sum(1 + size / ?) FROM (SELECT length(record) AS size FROM log WHERE id > ? LIMIT ?)`,
		int64(bytesOfRecord), revision, int64(mostFollowed+1))
	if err != nil || records > mostFollowed {
		return changed{all: true}, err
	}
	var entities []int64
	err = v.Transactions(revision+1, func(t *Transaction) bool {
		for facts := range ByEntity(t.Facts) {
			entity := facts[0].Entity
			if entity != Root && entity <= revision { // a greater one is new
				entities = append(entities, entity)
			}
		}
		return true
	})
	if err != nil || len(entities) > mostFollowed {
		return changed{all: true}, err
	}
	var rows changed
	rows.add(key{kind: ofLast})
	for _, entity := range entities {
		n, found, err := v.At(revision).endedNode(entity)
		if err != nil {
			return changed{all: true}, err
		}
		if found {
			rows.addNode(&n)
		}
	}
	return rows, nil
}
