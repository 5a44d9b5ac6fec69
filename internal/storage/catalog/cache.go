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

// The row cache holds verified rows of the latest state, so that a small read needs no query.
//
// There is one invalidation rule: a cached row is used only if no commit since it was read can have changed it.
//
//   - A commit by this catalog evicts the nodes that it changes, and the cached latest revision. If the commit does
//     anything but apply transactions and add content, it evicts everything. SQLite counts the changed rows, so a
//     new kind of write cannot be overlooked. The rows are evicted before the commit becomes visible, and cannot be
//     cached again until it is visible.
//   - A commit by another process is detected as a change of [Options.CommitStamp], and evicts the same rows; see
//     Catalog.revalidateCache.
//
// The absence of a row is never cached, so inserts invalidate nothing. Each invalidation begins a new epoch. A
// [Lookup] that begins and ends in the same epoch has seen one snapshot. Any other lookup is repeated without the
// cache.

// CommitStamp is a value that every commit changes.
type CommitStamp = [48]byte

// MemoryBudget grants memory to the catalog's caches, in bytes. A cache never calls a MemoryBudget while it holds a lock.
type MemoryBudget interface {
	// TryReserve reports whether a borrower that already holds has bytes may take more bytes in addition.
	TryReserve(has, more int64) bool
	Release(bytes int64)
}

const (
	// cachedRowOverheadBytes is the memory in bytes of one cached row and its map entry, not counting the node's name.
	cachedRowOverheadBytes = 400
	// parsedBytesPerByte is the most memory that a parsed value takes for one byte of its JSON.
	parsedBytesPerByte = 12
	// cacheGrowthStep is how many bytes the row cache borrows from its MemoryBudget at a time.
	cacheGrowthStep = 64 << 10
	// maxInvalidatedKeys is how many cache keys a commit evicts individually. A commit that changes more empties
	// the cache.
	maxInvalidatedKeys = 4096
)

// cacheKey identifies a cached row. The meaning of a, b and name depends on kind.
type cacheKey struct {
	kind         cacheKeyKind
	id, revision int64
	name         string
}

type cacheKeyKind int64

const (
	keyChild            cacheKeyKind = iota // a node, by its parent (id) and name
	keyNode                                 // a node, by its entity (id)
	keyDigest                               // a payload, by its digest's bytes (name)
	keySummary                              // a FileSummary, by entity (id) and revision (revision)
	keyAttributes                           // an AttributeObject, by entity (id) and revision (revision)
	keyReadableRevision                     // present if the revision (id) is readable
	keyCommitTime                           // the time of a transaction (id), as a FileSummary
	keyLastRevision                         // the latest revision, which every transaction changes
)

func childKey(parent int64, name string) cacheKey {
	return cacheKey{kind: keyChild, id: parent, name: name}
}
func nodeKey(entity int64) cacheKey { return cacheKey{kind: keyNode, id: entity} }

// cachedRow is the value of a cache entry. The key's kind determines which fields are set. It is immutable once
// cached.
type cachedRow struct {
	node         Node
	content      Content // zero for a directory, and for a node that NodeAlone has read
	summary      FileSummary
	attributes   *AttributeObject
	lastRevision int64
}

func (r *cachedRow) cost() int64 {
	if r.attributes != nil {
		return cachedRowOverheadBytes + parsedBytesPerByte*int64(r.attributes.Size)
	}
	return cachedRowOverheadBytes + int64(len(r.node.Name))
}

// keyedRow is a row that a Lookup has read from the tables and will add to the cache.
type keyedRow struct {
	key cacheKey
	row *cachedRow
}

// invalidation lists the cached rows that a commit makes stale: the rows in keys, or every row if all is set.
type invalidation struct {
	keys map[cacheKey]bool
	all  bool
	// accountedRowChanges counts the Tx's row changes that are known to affect no cached row outside keys. If SQLite
	// counts more changes, the whole cache is invalidated.
	accountedRowChanges int64
}

func (c *invalidation) hasEntries() bool { return c.all || len(c.keys) > 0 }

// invalidateNode schedules the eviction of a node's cached rows. Call it before the node's row is changed or
// deleted.
func (t *Tx) invalidateNode(n *Node) { t.cacheInvalidation.addNode(n) }

func (c *invalidation) addNode(n *Node) {
	c.add(childKey(n.Parent, n.Name))
	c.add(nodeKey(n.Entity))
}

func (c *invalidation) add(k cacheKey) {
	if len(c.keys) >= maxInvalidatedKeys {
		c.all = true
		return
	}
	if c.keys == nil {
		c.keys = make(map[cacheKey]bool)
	}
	c.keys[k] = true
}

// markChangesAccounted declares that the recent row changes affect no cached row, except for nodes passed to
// invalidateNode. since is the value of SQLite's change counter before those changes.
func (t *Tx) markChangesAccounted(since int64) {
	t.cacheInvalidation.accountedRowChanges += t.conn.changeCount() - since
}

// rowCache caches verified rows of the latest state. It is safe for concurrent use. Without a budget it stores
// nothing.
type rowCache struct {
	budget MemoryBudget
	epoch  atomic.Int64 // changes only while mu is held

	mu                       sync.RWMutex
	rows                     map[cacheKey]*cachedRow
	usedBytes, borrowedBytes int64
	// pendingInvalidation lists the rows that the commit in progress changes, which must not be cached.
	pendingInvalidation invalidation
	tableState          tableState // the state that the cached rows belong to; used only in a read-only catalog
}

// SetBudget enables the row cache, with memory from b. Call it before the first [Catalog.WithLookup].
func (c *Catalog) SetBudget(b MemoryBudget) { c.cache.budget = b }

// DropCache frees the cached rows and pages, and returns their memory to the budget. It reports whether any
// memory was returned.
func (c *Catalog) DropCache() bool {
	m := &c.cache
	lent := c.lookupConn.drop()
	m.mu.Lock()
	lent += m.borrowedBytes
	m.rows, m.usedBytes, m.borrowedBytes = nil, 0, 0
	m.mu.Unlock()
	if lent > 0 {
		m.budget.Release(lent)
	}
	return lent > 0
}

func (m *rowCache) get(k cacheKey) *cachedRow {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.rows[k]
}

// remove evicts the row with key k, if it is cached. m.mu is held.
func (m *rowCache) remove(k cacheKey) {
	r := m.rows[k]
	if r != nil {
		m.usedBytes -= r.cost()
		delete(m.rows, k)
	}
}

// setPendingInvalidation evicts the rows that a commit in progress changes. Those rows cannot be cached again until
// the next call of setPendingInvalidation.
func (m *rowCache) setPendingInvalidation(c invalidation) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pendingInvalidation = c
	m.invalidate(c)
}

// invalidate evicts the rows that c lists, and begins a new epoch. m.mu is held.
func (m *rowCache) invalidate(c invalidation) {
	m.epoch.Add(1)
	if c.all {
		m.rows, m.usedBytes = nil, 0
	}
	for k := range c.keys {
		m.remove(k)
	}
}

func (m *rowCache) state() tableState {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.tableState
}

// advanceState moves the cache from the state from to the state to, and evicts the rows that c lists. It does nothing
// if the cache is no longer in the state from.
func (m *rowCache) advanceState(from, to *tableState, c invalidation) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.tableState == *from {
		m.tableState = *to
		m.invalidate(c)
	}
}

// add caches rows that were read during epoch, unless that epoch has ended. If the cache is full, it evicts random
// rows.
func (m *rowCache) add(epoch int64, rows []keyedRow) {
	if len(rows) == 0 || m.budget == nil {
		return
	}
	m.mu.RLock()
	lent, nearlyFull := m.borrowedBytes, m.borrowedBytes-m.usedBytes < cacheGrowthStep/4
	m.mu.RUnlock()
	more := nearlyFull && m.budget.TryReserve(lent, cacheGrowthStep)
	m.mu.Lock()
	defer m.mu.Unlock()
	if more {
		m.borrowedBytes += cacheGrowthStep
	}
	if m.epoch.Load() != epoch || m.pendingInvalidation.all {
		return
	}
	if m.rows == nil {
		m.rows = make(map[cacheKey]*cachedRow)
	}
	for _, r := range rows {
		if !m.pendingInvalidation.keys[r.key] && m.rows[r.key] == nil {
			m.rows[r.key] = r.row
			m.usedBytes += r.row.cost()
		}
	}
	for m.usedBytes > m.borrowedBytes {
		for victim := range m.rows {
			m.remove(victim)
			break
		}
	}
}

// Content is a payload's row, together with its chunk's row if the payload has exactly one chunk.
type Content struct {
	Payload
	// SingleChunk is the payload's only chunk. It is the zero Chunk if the payload has no chunk or several, or if the
	// chunk's row is damaged.
	SingleChunk Chunk
}

// FileSummary is the metadata that a stat call reports for one version of a node, beyond the node's row.
type FileSummary struct {
	Mode     fs.FileMode
	Modified time.Time
	IsLink   bool
}

// AttributeObject is the attributes of one version of a node.
type AttributeObject struct {
	Object any // in the parsed form that the caller has chosen; the catalog knows no documents
	Size   int // in bytes, as compact JSON
}

// Lookup reads single rows from one snapshot, using the row cache where possible. It must be used by one goroutine,
// and only within the callback that received it.
type Lookup struct {
	catalog  *Catalog
	ctx      context.Context //nolint:containedctx // of the one call that it serves
	view     View            // gets a connection at the first cache miss
	pooled   *conn           // borrowed even while the lookup connection is used, so that Close waits
	pool     *pool           // the pool that the borrowed connection came from
	useCache bool            // the lookup may use the row cache
	isLong   bool            // the lookup must not borrow the write connection
	lastNode *cachedRow      // the row of the node that was found last
	newRows  []keyedRow      // the rows read from the tables, which will be cached
}

// ErrWouldWait is returned by a read that would need the disk, if its context comes from [WithMemoryOnly].
var ErrWouldWait = errors.New("the answer is not in memory")

type memoryOnlyKey struct{}

// WithMemoryOnly returns a context under which lookups, and reads of whole payloads, never touch the disk. They answer from
// memory or return ErrWouldWait.
func WithMemoryOnly(ctx context.Context) context.Context {
	return context.WithValue(ctx, memoryOnlyKey{}, true)
}

// IsMemoryOnly reports whether a context comes from WithMemoryOnly.
func IsMemoryOnly(ctx context.Context) bool { return ctx.Value(memoryOnlyKey{}) != nil }

// WithLookup calls fn with a Lookup of revision at. It is like [Catalog.ReadFewRows], but uses the row cache. If a
// commit happens during fn, fn is called a second time, and only the second call counts. On return, the rows that fn
// saw were either still the latest state after fn, or came from one read transaction.
func (c *Catalog) WithLookup(ctx context.Context, at int64, fn func(*Lookup) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	for cached := true; ; cached = false {
		epoch := c.cache.epoch.Load()
		l := &Lookup{catalog: c, ctx: ctx, view: View{at: at}, useCache: cached}
		err := l.run(fn)
		current := !c.options.ReadOnly || c.revalidateCache(ctx)
		if current && c.cache.epoch.Load() == epoch {
			c.cache.add(epoch, l.newRows)
			return err
		}
		if !cached {
			return err
		}
	}
}

// WithPinnedLookup is like [Catalog.WithLookup], but calls fn only once. at must be a revision that has been committed,
// and that cannot be forgotten meanwhile. A commit during fn cannot change what such a revision shows. And a row that
// is cached after that revision was committed shows the same as the tables, if its node is not newer.
//
// If isLong is set, no write waits for fn.
func (c *Catalog) WithPinnedLookup(ctx context.Context, at int64, isLong bool, fn func(*Lookup) error) error {
	err := ctx.Err()
	if err != nil {
		return err
	}
	isCurrent := func() bool { return !c.options.ReadOnly || c.revalidateCache(ctx) }
	l := &Lookup{catalog: c, ctx: ctx, view: View{at: at}, useCache: isCurrent(), isLong: isLong}
	epoch := c.cache.epoch.Load()
	err = l.run(fn)
	if isCurrent() {
		c.cache.add(epoch, l.newRows)
	}
	return err
}

// run checks that the lookup's revision is readable, calls fn, and then releases the lookup's connections.
func (l *Lookup) run(fn func(*Lookup) error) (err error) {
	defer func() {
		if l.pooled == nil {
			return
		}
		if l.view.conn == l.pooled {
			err = l.view.endSnapshot(err)
		} else {
			l.catalog.lookupConn.giveBack()
		}
		l.catalog.lookupConn.countMisses(len(l.newRows) - 1)
		l.pool.giveBack(l.pooled)
	}()
	if l.view.at != LatestRevision {
		_, err = l.row(cacheKey{kind: keyReadableRevision, id: l.view.at}, func(v *View, _ *cachedRow) (bool, error) { return true, v.checkReadable() })
	}
	if err != nil {
		return err
	}
	return fn(l)
}

// View returns a view that queries the tables directly, in the lookup's snapshot.
func (l *Lookup) View() (_ *View, err error) {
	if l.view.conn != nil {
		return &l.view, nil
	}
	if IsMemoryOnly(l.ctx) {
		return nil, ErrWouldWait
	}
	var early bool
	if l.isLong {
		l.pool = l.catalog.readers
		l.pooled, err = l.pool.borrow(l.ctx)
	} else {
		l.pooled, l.pool, early, err = l.catalog.borrowWarmCacheConn(l.ctx)
	}
	if err != nil {
		return nil, err
	}
	l.view.conn = l.pooled
	if !early {
		l.view.conn = cmp.Or(l.catalog.borrowLookupConn(), l.pooled)
	}
	if !l.view.conn.sqlite.GetAutocommit() {
		return &l.view, nil
	}
	return &l.view, l.view.conn.exec(`BEGIN`)
}

// row returns the row with key k, or nil if there is none. On a cache miss, it calls read to load the row.
func (l *Lookup) row(k cacheKey, read func(*View, *cachedRow) (found bool, err error)) (*cachedRow, error) {
	if l.useCache {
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
	if k.kind == keyChild {
		k.name = r.node.Name // the caller's string would keep a longer path in memory
	}
	l.newRows = append(l.newRows, keyedRow{k, r})
	return r, nil
}

// Child returns a directory's child by name, like [View.Child], but uses the row cache.
func (l *Lookup) Child(parent int64, name string) (Node, bool, error) {
	r, err := l.row(childKey(parent, name), func(v *View, r *cachedRow) (bool, error) {
		return v.readRow(r, selectChildWithContent, selectChild, parent, []byte(name))
	})
	if err != nil {
		return Node{}, false, err
	}
	return l.nodeAtRevision(r, func(v *View) (Node, bool, error) { return v.Child(parent, name) })
}

// Node returns the node of an entity, like [View.Node], but uses the row cache.
func (l *Lookup) Node(entity int64) (Node, bool, error) {
	return l.node(entity, func(v *View, r *cachedRow) (bool, error) {
		return v.readRow(r, selectNodeWithContent, selectNode, entity)
	})
}

// NodeAlone is like [Lookup.Node], for a caller that will not read the node's content. It saves reading a chunk's row.
func (l *Lookup) NodeAlone(entity int64) (Node, bool, error) {
	return l.node(entity, func(v *View, r *cachedRow) (found bool, err error) {
		r.node, found, err = v.At(LatestRevision).Node(entity)
		return found, err
	})
}

func (l *Lookup) node(entity int64, read func(*View, *cachedRow) (found bool, err error)) (Node, bool, error) {
	r, err := l.row(nodeKey(entity), read)
	if err != nil {
		return Node{}, false, err
	}
	return l.nodeAtRevision(r, func(v *View) (Node, bool, error) { return v.Node(entity) })
}

// nodeAtRevision returns the node in latest, if that version already existed at the lookup's revision. Otherwise a
// lookup of the past calls earlier to find an older version. latest is nil if the node does not exist now.
func (l *Lookup) nodeAtRevision(latest *cachedRow, earlier func(*View) (Node, bool, error)) (Node, bool, error) {
	if latest != nil && latest.node.Revision <= l.view.at {
		l.lastNode = latest
		return latest.node, true, nil
	}
	if l.view.at == LatestRevision {
		return Node{}, false, nil
	}
	v, err := l.View()
	if err != nil {
		return Node{}, false, err
	}
	return earlier(v)
}

// Content returns the payload with digest d, or nil if there is none. The caller must not modify the result. Asking
// for the payload of the file that was just looked up needs no further read.
func (l *Lookup) Content(d digest.Digest) (*Content, error) {
	if l.lastNode != nil && l.lastNode.content.ID != 0 && l.lastNode.node.Digest == d {
		return &l.lastNode.content, nil
	}
	r, err := l.row(cacheKey{kind: keyDigest, name: string(d[:])}, func(v *View, r *cachedRow) (bool, error) { return v.readContent(d, &r.content) })
	if r == nil {
		return nil, err
	}
	return &r.content, nil
}

// LastRevision returns the database's latest revision, even if the lookup is of a past revision.
func (l *Lookup) LastRevision() (int64, error) {
	r, err := l.row(cacheKey{kind: keyLastRevision}, func(v *View, r *cachedRow) (_ bool, err error) {
		r.lastRevision, err = v.At(LatestRevision).LastRevision()
		if err == nil && r.lastRevision != 0 { // the latest revision is never forgotten, so it is readable
			l.newRows = append(l.newRows, keyedRow{cacheKey{kind: keyReadableRevision, id: r.lastRevision}, r})
		}
		return true, err
	})
	if err != nil {
		return 0, err
	}
	return r.lastRevision, nil
}

// Summary returns the FileSummary of a node version that this lookup has found. On a cache miss, it calls read to
// compute the FileSummary.
func (l *Lookup) Summary(entity, revision int64, read func(*View) (FileSummary, error)) (FileSummary, error) {
	r, err := l.row(cacheKey{kind: keySummary, id: entity, revision: revision}, func(v *View, r *cachedRow) (_ bool, err error) {
		r.summary, err = read(v)
		return true, err
	})
	if err != nil {
		return FileSummary{}, err
	}
	return r.summary, nil
}

// CommitTime is like [View.CommitTime], but uses the row cache.
func (l *Lookup) CommitTime(id int64) (at time.Time, found bool, _ error) {
	r, err := l.row(cacheKey{kind: keyCommitTime, id: id}, func(v *View, r *cachedRow) (found bool, err error) {
		r.summary.Modified, found, err = v.CommitTime(id)
		return found, err
	})
	if r == nil {
		return at, false, err
	}
	return r.summary.Modified, true, nil
}

// AttributeObject returns the attributes of one version of a node. On a cache miss, it calls read to parse them.
func (l *Lookup) AttributeObject(n *Node, read func(*View) (AttributeObject, error)) (AttributeObject, error) {
	r, err := l.row(cacheKey{kind: keyAttributes, id: n.Entity, revision: n.Revision}, func(v *View, r *cachedRow) (bool, error) {
		attributes, err := read(v)
		r.attributes = &attributes
		return true, err
	})
	if err != nil {
		return AttributeObject{}, err
	}
	return *r.attributes, nil
}

const (
	singleChunkColumns     = `, c.offset, c.size, c.crc`
	singleChunkJoin        = ` LEFT JOIN chunk c ON c.id = p.chunk `
	whereChild             = `WHERE n.parent = ? AND n.name = ?`
	whereEntity            = `WHERE n.entity = ?`
	selectChild            = `SELECT ` + nodeColumns + nodeJoin + whereChild
	selectNode             = `SELECT ` + nodeColumns + nodeJoin + whereEntity
	selectChildWithContent = `SELECT ` + nodeColumns + singleChunkColumns + nodeJoin + singleChunkJoin + whereChild
	selectNodeWithContent  = `SELECT ` + nodeColumns + singleChunkColumns + nodeJoin + singleChunkJoin + whereEntity
)

// readRow loads a node and its content into r, with a query that includes singleChunkColumns. A damaged page of the
// chunk table must not hide the node. So on corruption it runs without, the same query minus those columns.
func (v *View) readRow(r *cachedRow, query, without string, args ...any) (found bool, err error) {
	scan := func(s *sqlite3.Stmt) (bool, error) {
		found = true
		n := &r.node
		if err := scanNode(s, n); err != nil || !n.File {
			return false, err
		}
		r.content.Payload = Payload{ID: n.Payload, Digest: n.Digest, Size: n.Size, ChunkCount: s.ColumnInt64(8), SingleChunkID: s.ColumnInt64(9)}
		const afterNode = 11 // the number of nodeColumns
		if s.ColumnCount() > afterNode {
			r.content.scanSingleChunk(s, afterNode)
		}
		return false, nil
	}
	err = v.conn.query(query, scan, args...)
	if errors.Is(err, ErrCorrupt) {
		err = v.conn.query(without, scan, args...)
	}
	return found, err
}

// readContent loads the payload with digest d into c, along with its chunk if it has exactly one.
func (v *View) readContent(d digest.Digest, c *Content) (found bool, err error) {
	err = v.conn.query(`SELECT p.*`+singleChunkColumns+` FROM (SELECT `+payloadColumns+` FROM payload `+whereDigest+`) p`+singleChunkJoin,
		func(s *sqlite3.Stmt) (bool, error) {
			found, c.ID = true, s.ColumnInt64(5)
			err := scanPayload(s, &c.Payload, 0)
			c.scanSingleChunk(s, 6)
			return false, err
		}, d[:])
	if found && err == nil && c.Digest != d {
		err = corrupt("payload row %d: the index names another digest", c.ID)
	}
	return found, err
}

// scanSingleChunk sets c.SingleChunk from singleChunkColumns, which start at column i, if the chunk's row is valid.
// The row's checksum covers the chunk's digest, which equals the payload's digest when the payload has one chunk.
func (c *Content) scanSingleChunk(s *sqlite3.Stmt, i int) {
	only := Chunk{ID: c.SingleChunkID, Digest: c.Digest, Offset: s.ColumnInt64(i)}
	if c.ChunkCount == 1 && only.setSizes(s.ColumnInt64(i+1)) && only.Size == c.Size && only.checksum().sum() == s.ColumnInt64(i+2) {
		c.SingleChunk = only
	}
}

// A read-only catalog must learn which of its cached rows the commits of another process have changed. The
// transaction log lists the changed nodes. But a forget, the repair of a chunk or a compaction changes rows that
// the transaction log does not list.
//
// A commit is called log-only if it invalidates no cached rows except the nodes that its transactions list. A
// setting counts the log-only commits, and SQLite counts all commits in the CommitStamp.
//
// Invariant: all cached rows belong to one state of the tables, and are used only while the file has that state's
// CommitStamp.
//
// Steps, when the CommitStamp has changed:
//
//  1. Read the new state in a snapshot. Give up if the CommitStamp changes meanwhile: the next lookup tries again.
//  2. If both counts have grown by the same amount, evict the nodes that the transaction log lists.
//  3. Otherwise evict everything.

// settingLogOnlyCommits is the setting that counts the commits whose effect on cached rows the transaction log
// fully describes. It is stored on the same page as the totals.
const settingLogOnlyCommits = "plain"

// maxInvalidationRecords is how many short transaction records a reader scans to find stale cached rows. If there
// are more, it empties the cache.
const maxInvalidationRecords = 256

// tableState identifies the state of the tables after one commit. It is comparable with ==.
type tableState struct {
	stamp CommitStamp
	// hasCounts is true if the fields other than stamp were read successfully.
	hasCounts                bool
	logOnlyCommits, revision int64
	forgetGeneration         ForgetGeneration
}

// commitCount returns SQLite's count of commits, from the WAL index header (https://sqlite.org/walformat.html).
func (s *tableState) commitCount() uint32 { return binary.LittleEndian.Uint32(s.stamp[8:]) }

// isLogOnlySince reports whether the transaction log describes every change of cached rows between earlier and s.
// SQLite restarts its commit count after some crashes, so the forget generations are compared too.
func (s *tableState) isLogOnlySince(earlier *tableState) bool {
	return earlier.hasCounts && s.forgetGeneration == earlier.forgetGeneration &&
		s.logOnlyCommits-earlier.logOnlyCommits == int64(s.commitCount()-earlier.commitCount())
}

func (v *View) logOnlyCommits() (int64, error) {
	return v.conn.queryInt(`SELECT CAST(value AS INTEGER) FROM setting WHERE name = ?`, []byte(settingLogOnlyCommits))
}

// countLogOnlyCommit increments the stored count of log-only commits; see settingLogOnlyCommits. It does nothing in
// tables that store no totals.
func (t *Tx) countLogOnlyCommit() (err error) {
	if t.hasTotals && t.logOnlyCount == 0 {
		t.logOnlyCount, err = t.logOnlyCommits()
	}
	if err != nil || !t.hasTotals {
		return err
	}
	t.logOnlyCount++
	return t.SetSetting(settingLogOnlyCommits, strconv.FormatInt(t.logOnlyCount, 10))
}

// revalidateCache reports whether the row cache of a read-only catalog matches the latest state. If not, it tries
// to update the cache for later lookups.
func (c *Catalog) revalidateCache(ctx context.Context) (current bool) {
	from := c.cache.state()
	stamp, known := c.options.CommitStamp()
	if known && stamp == from.stamp {
		return true
	}
	if IsMemoryOnly(ctx) {
		return false
	}
	to, dropped := tableState{}, invalidation{all: true}
	if known {
		to.stamp = stamp
		err := c.Read(ctx, LatestRevision, func(v *View) error { return c.readState(v, &from, &to, &dropped) })
		if err != nil { // a lookup that needs the same rows reports the error
			to.hasCounts = false
		}
	}
	c.warmCacheReadsLeft.Store(maxWarmCacheReads)
	c.cache.advanceState(&from, &to, dropped)
	return false
}

// readState fills in to, whose stamp is already set, from the view's snapshot. If only log-only commits lie between
// from and to, it narrows dropped to the nodes that those commits changed.
func (c *Catalog) readState(v *View, from, to *tableState, dropped *invalidation) (err error) {
	to.revision, err = v.LastRevision()
	if err != nil {
		return err
	}
	stamp, _ := c.options.CommitStamp()
	if stamp != to.stamp { // the snapshot may belong to either stamp
		*to, *dropped = *from, invalidation{}
		return nil
	}
	var errCount, errForget error
	to.logOnlyCommits, errCount = v.logOnlyCommits()
	to.forgetGeneration, errForget = v.ForgetGeneration()
	to.hasCounts, err = true, cmp.Or(errCount, errForget)
	if err != nil || !to.isLogOnlySince(from) {
		return err
	}
	*dropped, err = v.changedAfter(from.revision)
	return err
}

// changedAfter returns the cached rows that the transactions after revision have made stale. After an error, or if
// there are many such transactions, the result covers all rows.
func (v *View) changedAfter(revision int64) (invalidation, error) {
	records, err := v.conn.queryInt(`SELECT sum(1 + size / ?) FROM (SELECT length(record) AS size FROM log WHERE id > ? LIMIT ?)`,
		int64(shortRecordBytes), revision, int64(maxInvalidationRecords+1))
	if err != nil || records > maxInvalidationRecords {
		return invalidation{all: true}, err
	}
	var entities []int64
	err = v.Transactions(revision+1, func(t *Transaction) bool {
		for facts := range ByEntity(t.Facts) {
			entity := facts[0].Entity
			if entity != Root && entity <= revision { // a greater entity was created after revision
				entities = append(entities, entity)
			}
		}
		return true
	})
	if err != nil || len(entities) > maxInvalidationRecords {
		return invalidation{all: true}, err
	}
	var rows invalidation
	rows.add(cacheKey{kind: keyLastRevision})
	for _, entity := range entities {
		n, found, err := v.At(revision).pastNode(entity)
		if err != nil {
			return invalidation{all: true}, err
		}
		if found {
			rows.addNode(&n)
		}
	}
	return rows, nil
}
