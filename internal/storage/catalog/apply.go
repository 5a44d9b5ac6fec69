package catalog

import (
	"cmp"
	"hash/crc32"
	"slices"

	"github.com/ncruces/go-sqlite3"
)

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
