package catalog

import (
	"crypto/sha256"
	"maps"
	"slices"
)

// edit notes that what some transactions say about an entity may change.
func (r *rewriting) edit(entity int64, transactions ...int64) {
	for _, id := range transactions {
		if id != 0 && id != forever { // the ends of what is current
			addTo(r.edited, id, entity)
		}
	}
}

// rewriteLog reduces the transactions to the facts that led to a kept version. The
// node, version and attribute rows are already in their final state.
func (r *rewriting) rewriteLog(c *changes) error {
	ids := slices.Collect(maps.Keys(r.edited))
	for _, g := range r.f.dropped {
		if r.edited[g.first] != nil {
			continue
		}
		// Its facts stay, and may be very many. Only a record without any goes.
		size, err := r.recordSize(g.first)
		if err != nil {
			return err
		}
		if size < longRecord {
			ids = append(ids, g.first)
		}
	}
	for _, id := range sortedSet(ids) {
		var found *Transaction
		err := r.At(id).Transactions(id, func(tr *Transaction) bool {
			found = tr
			return false
		})
		if err == nil && found != nil {
			err = r.rewrite(found, c)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// eachTransaction calls fn with every transaction, in order. fn may write.
func (t *Tx) eachTransaction(fn func(*Transaction) error) error {
	const page, pageFacts = 256, 16 << 10
	for next, more := int64(1), true; more; {
		var list []*Transaction
		facts := 0
		more = false
		err := t.Transactions(next, func(tr *Transaction) bool {
			list = append(list, tr)
			facts += len(tr.Facts)
			next = tr.ID + 1
			more = len(list) == page || facts >= pageFacts
			return !more
		})
		if err != nil {
			return err
		}
		for _, tr := range list {
			if err := fn(tr); err != nil {
				return err
			}
		}
	}
	return nil
}

// rewrite reduces a transaction to the facts that led to kept versions.
func (r *rewriting) rewrite(tr *Transaction, c *changes) error {
	var facts []Fact
	var edited []int64
	for group := range ByEntity(tr.Facts) {
		entity := group[0].Entity
		if r.edited[tr.ID][entity] {
			left, err := r.factsLeft(group, tr.ID)
			if err != nil {
				return err
			}
			if !slices.EqualFunc(group, left, sameFact) {
				group, edited = left, append(edited, entity)
			}
		}
		facts = append(facts, group...)
	}
	gone := len(facts) == 0 && r.f.gaps.Has(tr.ID)
	if !gone && edited == nil {
		return nil
	}
	c.records = append(c.records, changedRecord{tr.ID, ShortSum(sha256.Sum256(AppendRecord(nil, tr))), sortedSet(edited)})
	return r.replaceRecord(&Transaction{ID: tr.ID, Time: tr.Time, Facts: facts}, gone)
}

func sameFact(a, b Fact) bool { return a.Attribute == b.Attribute && a.Value.Equal(&b.Value) }

// replaceRecord writes a transaction's record again, or removes it.
func (t *Tx) replaceRecord(tr *Transaction, gone bool) error {
	if gone {
		return t.conn.exec(`DELETE FROM log WHERE id = ?`, tr.ID)
	}
	record, err := t.keepRecord(AppendRecord(nil, tr))
	if err != nil {
		return err
	}
	return t.conn.exec(`UPDATE log SET record = ?, crc = ? WHERE id = ?`, record, logSum(tr.ID, record).sum(), tr.ID)
}

// factsLeft returns what is left of a transaction's facts about one entity, according to the remaining rows.
func (r *rewriting) factsLeft(group []Fact, transaction int64) ([]Fact, error) {
	entity := group[0].Entity
	if entity == Root {
		return r.noteFacts(group, transaction)
	}
	facts, name, err := r.nodeFacts(entity, transaction)
	if err != nil || name == "" {
		return nil, err
	}
	changes, err := r.attributeFacts(entity)
	facts = append(facts, changes[transaction]...)
	if len(facts) == 0 { // unchanged except for its revision
		facts = append(facts, String(entity, AttributeName, name))
	}
	return facts, err
}

// fewRows is how many attribute rows are cheaper to read again than to keep.
const fewRows = 8

// attributeFacts returns what each transaction of an entity's span did to its attributes.
func (r *rewriting) attributeFacts(entity int64) (map[int64][]Fact, error) {
	known, ok := r.facts[entity]
	if ok {
		return known, nil
	}
	all, err := r.attributesIn(entity, r.spans[entity])
	facts := make(map[int64][]Fact, len(all))
	for i, a := range all {
		facts[a.Revision] = append(facts[a.Revision], Raw(entity, a.Name, a.Value))
		if again := i+1 < len(all) && all[i+1].Name == a.Name && all[i+1].Revision == a.Until; !again && a.Until != forever {
			facts[a.Until] = append(facts[a.Until], Retract(entity, a.Name))
		}
	}
	if len(all) > fewRows {
		r.facts[entity] = facts
	}
	return facts, err
}

// nodeFacts returns the facts that make a node what it is from a transaction
// on, or end it, and the node's name, which is empty when nothing began or
// ended then.
func (t *Tx) nodeFacts(entity, transaction int64) (facts []Fact, name string, err error) {
	var before, now Version // the last one that began earlier, and the one that begins
	err = t.versionsBefore(entity, transaction+1, func(v *Version) bool {
		if v.Revision == transaction {
			now = *v
			return true
		}
		before = *v
		return false
	})
	if err != nil {
		return nil, "", err
	}
	if now.Entity == 0 {
		n, found, err := t.Node(entity)
		if err != nil {
			return nil, "", err
		}
		if found && n.Revision == transaction {
			now.Node = n
		}
	}
	switch {
	case now.Entity != 0 && before.Removed:
		return AppendNodeChange(nil, new(Node), &now.Node), now.Name, nil
	case now.Entity != 0:
		return AppendNodeChange(nil, &before.Node, &now.Node), now.Name, nil
	case before.Entity != 0 && before.Removed && before.Until == transaction:
		return NodeRemoval(&before.Node), before.Name, nil
	}
	return nil, "", nil
}
