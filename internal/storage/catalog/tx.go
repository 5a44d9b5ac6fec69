package catalog

import (
	"cmp"
	"hash/crc32"
	"slices"
	"sync/atomic"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Tx is a View of the live state that also writes. It belongs to the one writer
// and is valid only within the call that received it.
type Tx struct {
	View
	counters
	live *atomic.Bool // the catalog's
	// raisedFrom and raisedTo are the versions before and after this Tx, if it raised them.
	raisedFrom, raisedTo int64
	// added counts the stored bytes of the chunks that this Tx inserted.
	added int64
	// counted has the chunks that CountChunk added to that.
	counted map[digest.Digest]bool
	// published holds some of the payloads that this Tx has inserted, or read up to readAhead.
	published map[digest.Digest]Payload
	readAhead int64
	expected  int // rows; see ExpectRows
	committed []func()
	changed   changed
	digests   *digestFilter // nil in a Tx that only plans
	// unflushed is set by SkipFlush, and toCarry has the chunks that were added since.
	unflushed bool
	toCarry   []Chunk
}

// counters are the numbers that a Tx needs of the tables. Each is zero until it is looked up.
// There is only one writer, so a plain commit hands them on to the next Tx.
type counters struct {
	tables int64 // their version
	last   int64 // the newest transaction, or an id after it
	plain  int64 // see settingPlain
	// rows are the largest ids that rows of each kind ever had.
	rows [kindUnnamed + 1]int64
	// totals are those from before the Tx, if it keeps them.
	totals      Totals
	keepsTotals bool
}

// OnCommit has fn called once the Tx is durable, and never if it is not.
func (t *Tx) OnCommit(fn func()) { t.committed = append(t.committed, fn) }

// mostPublished bounds what a Tx keeps in published: the largest commit of an import.
const mostPublished = 16384

// version returns the tables' version.
func (t *Tx) version() (version int64, err error) {
	if t.tables == 0 {
		t.tables, err = t.conn.version()
	}
	return t.tables, err
}

// Changes returns a number that grows whenever a row is changed.
func (t *Tx) Changes() int64 { return t.conn.sq.TotalChanges() }

// AddedBytes returns the stored size of the chunks that this Tx has inserted so far.
func (t *Tx) AddedBytes() int64 { return t.added }

// CountChunk adds a chunk that another process will insert to AddedBytes, unless it has a row
// or was counted.
func (t *Tx) CountChunk(d digest.Digest, stored int64) error {
	if stored == 0 || t.counted[d] {
		return nil
	}
	if _, found, err := t.ChunkByDigest(d); err != nil || found {
		return err
	}
	if t.counted == nil {
		t.counted = make(map[digest.Digest]bool)
	}
	t.counted[d], t.added = true, t.added+stored
	return nil
}

// raise brings tables of an older version to a version.
func (t *Tx) raise(to int64, set string) error {
	version, err := t.version()
	if err != nil || version >= to {
		return err
	}
	t.tables, t.raisedFrom, t.raisedTo = 0, cmp.Or(t.raisedFrom, version), to
	return translate(t.conn.sq.Exec(set))
}

// PutPayload publishes a payload whose manifest has the given entries, and
// sets its ID, Chunks and Chunk.
func (t *Tx) PutPayload(p *Payload, entries func(yield func(ChunkRef) bool)) error {
	id, err := t.nextRow(kindPayload)
	if err != nil {
		return err
	}
	p.ID = id
	return t.putPayload(p, entries)
}

// putPayload adds a payload's row and manifest under its ID.
func (t *Tx) putPayload(p *Payload, entries func(yield func(ChunkRef) bool)) error {
	defer t.account(t.conn.sq.TotalChanges())
	p.Chunks, p.Chunk = 0, 0
	segment := Segment{Entries: make([]ChunkRef, 0, 16)}
	var only ChunkRef
	for e := range entries {
		if len(segment.Entries) == segmentEntries {
			if err := t.putSegment(p.ID, &segment); err != nil {
				return err
			}
			segment.Start, segment.Entries = segment.End(), segment.Entries[:0]
		}
		segment.Entries = append(segment.Entries, e)
		p.Chunks++
		only = e
	}
	var chunk any
	if p.Chunks == 1 {
		p.Chunk, chunk = only.Chunk, only.Chunk
	} else if err := t.putSegment(p.ID, &segment); err != nil {
		return err
	}
	err := t.conn.exec(`INSERT INTO payload(id, digest, size, chunks, chunk, crc) VALUES(?, ?, ?, ?, ?, ?)`,
		p.ID, p.Digest[:], p.Size, p.Chunks, chunk, p.sum().sum())
	if err != nil {
		return err
	}
	t.hasRow(kindPayload, p.ID)
	t.conn.uncommitted.countPayload(p.Size, 1)
	t.digests.add(p.Digest)
	t.remember(p)
	return t.ExpectRows(rowsOfFile)
}

func (t *Tx) putSegment(payload int64, s *Segment) error {
	if len(s.Entries) == 0 {
		return nil
	}
	t.conn.sharers.add(payload, s.Entries)
	entries := encodeEntries(nil, s.Entries)
	return t.conn.exec(`INSERT INTO manifest(payload, start, entries, crc) VALUES(?, ?, ?, ?)`,
		payload, s.Start, entries, segmentSum(payload, s.Start, entries).sum())
}

// Apply writes a transaction to the tables: the log, the tree and its history.
// It trusts that the facts obey the tree's rules, which the caller checked in
// this Tx; what contradicts the tables is an error.
func (t *Tx) Apply(tr *Transaction) error {
	defer t.account(t.conn.sq.TotalChanges())
	t.changed.add(key{kind: ofLast})
	record, err := t.keepRecord(AppendRecord(nil, tr))
	if err != nil {
		return err
	}
	if t.last == 0 && len(tr.Facts) >= worthAsking {
		if t.last, err = t.conn.number(`SELECT max(id) FROM log`); err != nil {
			return err
		}
	}
	err = t.conn.exec(`INSERT INTO log(id, record, crc) VALUES(?, ?, ?)`,
		tr.ID, record, logSum(tr.ID, record).sum())
	if err != nil {
		return err
	}
	defer func() { t.last = max(t.last, tr.ID) }()
	for facts := range ByEntity(tr.Facts) {
		if err := t.applyEntity(tr.ID, facts[0].Entity, scattered(facts)); err != nil {
			return err
		}
	}
	return nil
}

// scattered returns an entity's facts, if they are many, in an order that has nothing to do with their names.
// SQLite reads a row whole to compare its key. In the order of their names, thousands of new attributes could
// each be compared with the same large one. Facts of one name keep their order.
func scattered(facts []Fact) []Fact {
	const few = 64
	if len(facts) <= few {
		return facts
	}
	place := func(f *Fact) uint32 {
		if attributeCode(f.Attribute) != 0 {
			return 0 // the node's own facts stay in their order
		}
		return crc32.ChecksumIEEE([]byte(f.Attribute))
	}
	facts = slices.Clone(facts)
	slices.SortStableFunc(facts, func(a, b Fact) int { return cmp.Compare(place(&a), place(&b)) })
	return facts
}

// AllowEqualNames lets nodes share a name in a directory, until it is called with false. A log
// that has forgotten revisions passes through such states when it is applied again.
func (t *Tx) AllowEqualNames(allow bool) error {
	if allow {
		return t.conn.execAll(`DROP INDEX node_child`)
	}
	return t.conn.execAll(`CREATE UNIQUE INDEX node_child ON node(parent, name)`)
}

// worthAsking is the least number of facts for which it pays to ask for the last
// transaction.
const worthAsking = 16

// isNew reports whether an entity surely has no rows yet: it got its id after the last
// transaction.
func (t *Tx) isNew(entity int64) bool { return t.last != 0 && entity > t.last }

// keepRecord returns a record in the form stored in the log. The first compressed one
// raises the tables to compressedVersion.
func (t *Tx) keepRecord(record []byte) ([]byte, error) {
	if len(record) < leastPacked {
		return record, nil
	}
	version, err := t.version()
	if err != nil {
		return nil, err
	}
	kept, err := t.conn.packer.packed(record, version >= denseVersion)
	if err == nil && kept[0] == packedVersion {
		err = t.makeCompressed()
	}
	return kept, err
}

// applyEntity applies the facts of one entity.
func (t *Tx) applyEntity(id, entity int64, facts []Fact) error {
	var old, now Node
	var existed, touched, removed bool
	load := func() (err error) {
		if touched {
			return nil
		}
		if !t.isNew(entity) {
			old, existed, err = t.Node(entity)
		}
		now, touched = old, true
		return err
	}
	for i := range facts {
		f := &facts[i]
		if attributeCode(f.Attribute) == 0 {
			if err := t.applyAttribute(id, f); err != nil {
				return err
			}
			continue
		}
		if err := load(); err != nil {
			return err
		}
		if f.Value.Kind == Retracted {
			removed = true
			continue
		}
		if err := t.applyNodeFact(&now, f); err != nil {
			return err
		}
	}
	if !touched {
		return t.touch(id, entity)
	}
	if removed {
		return t.removeNode(id, &old, existed)
	}
	now.Entity, now.Revision = entity, id
	return t.putNode(&old, existed, &now)
}

// applyNodeFact applies a fact about one of the tree's own attributes.
func (t *Tx) applyNodeFact(n *Node, f *Fact) error {
	switch {
	case f.Attribute == AttributeParent && f.Value.Kind == Int:
		n.Parent = f.Value.Int
	case f.Attribute == AttributeName && f.Value.Kind == Text:
		n.Name = string(f.Value.Bytes)
	case f.Attribute == AttributeDigest && f.Value.Kind == DigestValue:
		p, found, err := t.payloadToName(f.Value.Digest)
		if err != nil {
			return err
		}
		if !found {
			return corrupt("entity %d: payload %v is not published", f.Entity, f.Value.Digest)
		}
		n.File, n.Payload, n.Size, n.Digest = true, p.ID, p.Size, p.Digest
	default:
		return corrupt("entity %d: attribute %s has a value of kind %d", f.Entity, f.Attribute, f.Value.Kind)
	}
	return nil
}

func (t *Tx) putNode(old *Node, existed bool, now *Node) error {
	t.conn.uncommitted.countNode(now.File, 1)
	if !existed {
		return t.conn.exec(`INSERT INTO node(entity, parent, name, payload, revision, crc) VALUES(?, ?, ?, ?, ?, ?)`,
			now.Entity, now.Parent, []byte(now.Name), payloadArg(now), now.Revision, now.sum().sum())
	}
	if err := t.keepVersion(old, now.Revision, false); err != nil {
		return err
	}
	t.conn.uncommitted.countNode(old.File, -1)
	if old.Parent == now.Parent && old.Name == now.Name { // SQLite rewrites the index of each column that is set
		return t.conn.exec(`UPDATE node SET payload = ?, revision = ?, crc = ? WHERE entity = ?`,
			payloadArg(now), now.Revision, now.sum().sum(), now.Entity)
	}
	return t.conn.exec(`UPDATE node SET parent = ?, name = ?, payload = ?, revision = ?, crc = ? WHERE entity = ?`,
		now.Parent, []byte(now.Name), payloadArg(now), now.Revision, now.sum().sum(), now.Entity)
}

func (t *Tx) removeNode(id int64, old *Node, existed bool) error {
	if !existed {
		return corrupt("entity to remove does not exist")
	}
	if err := t.keepVersion(old, id, true); err != nil {
		return err
	}
	t.conn.uncommitted.countNode(old.File, -1)
	return t.conn.exec(`DELETE FROM node WHERE entity = ?`, old.Entity)
}

// touch gives a node a new revision when only other attributes changed.
func (t *Tx) touch(id, entity int64) error {
	n, found, err := t.Node(entity)
	if err != nil || !found {
		return err
	}
	now := n
	now.Revision = id
	return t.putNode(&n, true, &now)
}

func (t *Tx) keepVersion(n *Node, until int64, removed bool) error {
	t.noteChange(n)
	t.conn.written.mu.Lock()
	t.conn.written.add(n, until)
	t.conn.written.mu.Unlock()
	v := Version{*n, until, removed}
	flag := int64(0)
	if removed {
		flag = 1
	}
	return t.conn.exec(`INSERT INTO version(entity, revision, until, removed, parent, name, payload, crc)
		VALUES(?, ?, ?, ?, ?, ?, ?, ?)`,
		v.Entity, v.Revision, v.Until, flag, v.Parent, []byte(v.Name), payloadArg(&v.Node), v.sum().sum())
}

func (t *Tx) applyAttribute(id int64, f *Fact) error {
	if !t.isNew(f.Entity) {
		if err := t.endAttribute(id, f); err != nil {
			return err
		}
	}
	switch f.Value.Kind {
	case Retracted:
		return nil
	case JSON:
		return t.putAttribute(f.Entity, &AttributeRow{f.Attribute, id, forever, f.Value.Bytes})
	}
	return corrupt("entity %d: attribute %s has a value of kind %d", f.Entity, f.Attribute, f.Value.Kind)
}

// endAttribute ends the value that an attribute has, if any, with a transaction.
func (t *Tx) endAttribute(id int64, f *Fact) error {
	kept, err := t.keptAttribute(AttributeRow{Name: f.Attribute})
	if err != nil {
		return err
	}
	var old AttributeRow
	err = t.conn.query(`SELECT `+attributeColumns+` FROM attribute WHERE entity = ? AND name = ? ORDER BY revision DESC`,
		func(s *sqlite3.Stmt) (_ bool, err error) {
			old, err = scanAttribute(s, f.Entity)
			return false, err
		}, f.Entity, []byte(kept.Name))
	if err != nil || old.Until != forever {
		return err
	}
	ended := old
	ended.Until = id
	return t.moveAttribute(f.Entity, &old, &ended)
}

// A Tx that imports or replays very many rows would spend most of its time in the index of the payloads' digests,
// whose order is random. So it gets a larger cache of pages, and reads payloads ahead by their rows.

const (
	// bulkRows is how many rows a Tx adds before it counts as bulk.
	bulkRows = 4096
	// rowsOfFile is what a new payload counts for: its own row, a chunk, a node and an attribute.
	rowsOfFile = 4
	// The caches of pages, in KiB. The first holds the index of a million digests.
	bulkCache, usualCache = `PRAGMA cache_size = -24000`, `PRAGMA cache_size = -2000`
	// payloadsAhead is how many payloads are read at once.
	payloadsAhead = 1024
)

// ExpectRows says that so many more rows are about to be added.
func (t *Tx) ExpectRows(rows int) error {
	was := t.isBulk()
	if t.expected += rows; was || !t.isBulk() {
		return nil
	}
	return t.conn.execAll(bulkCache)
}

func (t *Tx) isBulk() bool { return t.expected >= bulkRows }

// endBulk gives the cache back.
func (t *Tx) endBulk() {
	if t.isBulk() {
		_ = t.conn.execAll(usualCache) // a larger one does no harm
	}
}

// remember notes a payload that a fact may soon name.
func (t *Tx) remember(p *Payload) {
	if t.published == nil {
		t.published = make(map[digest.Digest]Payload)
	}
	if len(t.published) == mostPublished {
		clear(t.published)
	}
	t.published[p.Digest] = *p
}

// payloadToName is Payload for a fact. Files mostly name payloads in the order of their rows. No
// payload is read ahead twice, so other orders cost little.
func (t *Tx) payloadToName(d digest.Digest) (p Payload, found bool, err error) {
	if p, found = t.published[d]; found {
		return p, true, nil
	}
	if p, found, err = t.View.Payload(d); err != nil || !found || !t.isBulk() || p.ID <= t.readAhead {
		return p, found, err
	}
	from := max(t.readAhead, p.ID-payloadsAhead/4)
	t.readAhead = p.ID + payloadsAhead
	return p, true, t.Payloads(from, func(next *Payload) bool {
		t.remember(next)
		return next.ID < t.readAhead
	})
}
