package catalog

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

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
