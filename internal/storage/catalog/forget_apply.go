package catalog

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"maps"
	"slices"

	"github.com/ncruces/go-sqlite3"
)

// Forget carries out a Forgetting of this transaction, or a step that it has confirmed, and raises the
// tables to compressedVersion. The remaining history reads as if nothing else had ever happened:
// a version extends to the next kept one, and a transaction's record has the facts that
// lead from one to the other.
func (t *Tx) Forget(f *Forgetting) error {
	if f.Empty() {
		return nil
	}
	entry, err := t.beginForget()
	if err != nil {
		return err
	}
	entry.resumes = f.resumes
	c := &changes{purge: len(f.also.Entities) > 0}
	for i := range f.Payloads {
		c.payloads = append(c.payloads, f.Payloads[i].ID)
	}
	for i := range f.Chunks {
		c.chunks = append(c.chunks, f.Chunks[i].ID)
	}
	if err := t.forget(f, c); err != nil {
		return err
	}
	if err := t.Relocate(nil); err != nil {
		return err
	}
	return t.endForget(entry, c)
}

func (t *Tx) forget(f *Forgetting, c *changes) error {
	if f.also.rewrites() || f.dropped == nil { // no gap tells of these
		if err := t.removeRow(kindUnnamed, 1); err != nil {
			return err
		}
	}
	if !f.changesHistory() {
		return t.dropRows(f)
	}
	if err := t.SetSetting(settingForgot, "yes"); err != nil {
		return err
	}
	r := newRewriting(t, f)
	err := r.forgetNodes()
	if err != nil {
		return err
	}
	err = r.forgetNotes()
	if err != nil {
		return err
	}
	err = r.rewriteLog(c)
	if err != nil {
		return err
	}
	err = t.dropRows(f)
	if err != nil || f.dropped == nil {
		return err
	}
	return t.SetGaps(f.gaps)
}

// rewriting is a Forgetting that a Tx is carrying out.
type rewriting struct {
	*Tx
	f *Forgetting
	// spans has, by entity, the part of its history that changes.
	spans map[int64]span
	// edited has, for each transaction whose facts may change, the entities concerned.
	edited map[int64]map[int64]bool
	// facts has the attribute facts of the entities with many rows, by transaction.
	facts map[int64]map[int64][]Fact
}

// span is the revisions from the beginning of one version to the end of the same or a later one.
type span struct{ from, until int64 }

func newRewriting(t *Tx, f *Forgetting) *rewriting {
	r := &rewriting{Tx: t, f: f, spans: make(map[int64]span), edited: make(map[int64]map[int64]bool), facts: make(map[int64]map[int64][]Fact)}
	for _, v := range f.versions {
		r.spans[v.Entity] = span{cmp.Or(r.spans[v.Entity].from, v.Revision), cmp.Or(v.until, forever)}
		r.edit(v.Entity, v.Revision, v.until)
	}
	return r
}

// forgetNodes removes the versions that go, with their attributes.
func (r *rewriting) forgetNodes() (err error) {
	uncut := make(map[int64]span)
	for _, v := range r.f.versions {
		if !r.f.also.Cut[v.VersionID] {
			uncut[v.Entity] = span{cmp.Or(uncut[v.Entity].from, v.Revision), v.until}
		} else if err := r.cutVersion(v); err != nil {
			return err
		}
	}
	for _, entity := range slices.Sorted(maps.Keys(uncut)) {
		if r.f.also.Entities[entity] {
			err = r.purge(entity)
		} else {
			err = r.forgetVersions(entity, uncut[entity])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// purge removes every row of an entity.
func (t *Tx) purge(entity int64) error {
	count := func(s *sqlite3.Stmt) (bool, error) {
		t.conn.uncommitted.countNode(s.ColumnBool(0), -1)
		return false, nil
	}
	return cmp.Or(
		t.conn.query(`SELECT payload IS NOT NULL FROM node WHERE entity = ?`, count, entity),
		t.conn.exec(`DELETE FROM node WHERE entity = ?`, entity),
		t.conn.exec(`DELETE FROM version WHERE entity = ?`, entity),
		t.conn.exec(`DELETE FROM attribute WHERE entity = ?`, entity))
}

// SetGaps records which revisions were forgotten, and raises the tables to
// compressedVersion.
func (t *Tx) SetGaps(gaps Gaps) error {
	if err := translate(t.conn.sq.Exec(schemaSince2)); err != nil {
		return err
	}
	if err := t.makeCompressed(); err != nil {
		return err
	}
	old, err := t.Gaps()
	if errors.Is(err, ErrCorrupt) { // all are written anew
		old, err = nil, t.conn.exec(`DELETE FROM forgotten`)
	}
	if err != nil {
		return err
	}
	for _, g := range old.without(gaps) {
		err := t.conn.exec(`DELETE FROM forgotten WHERE first = ?`, g.first)
		if err != nil {
			return err
		}
	}
	for _, g := range gaps.without(old) {
		err := t.conn.exec(`INSERT INTO forgotten(first, last, time, crc) VALUES(?, ?, ?, ?)`,
			g.first, g.last, g.time.UnixNano(), g.sum().sum())
		if err != nil {
			return err
		}
	}
	return nil
}

// without returns the ranges that are not among some others, which are in order.
func (g Gaps) without(others Gaps) Gaps {
	return slices.DeleteFunc(slices.Clone(g), func(one gap) bool {
		i, found := slices.BinarySearchFunc(others, one.first, func(g gap, first int64) int { return cmp.Compare(g.first, first) })
		return found && others[i].last == one.last && others[i].time.Equal(one.time)
	})
}

// dropRows removes the forgotten payloads and chunks.
func (t *Tx) dropRows(f *Forgetting) error {
	// The largest id first: it is noted, and the others need no note then. Chunks go before
	// payloads, or they would be handed the digests that they borrow.
	for _, c := range slices.Backward(f.Chunks) {
		if err := t.DropChunk(c.ID); err != nil {
			return err
		}
	}
	for _, p := range slices.Backward(f.Payloads) {
		if err := t.DropPayload(p.ID); err != nil {
			return err
		}
	}
	return nil
}

// versionsBefore calls fn with a node's past versions that began before a revision, the last one first, until fn returns false.
func (v *View) versionsBefore(entity, revision int64, fn func(*Version) bool) error {
	return v.conn.query(`SELECT `+versionColumns+versionJoin+`WHERE n.entity = ? AND n.revision < ? ORDER BY n.revision DESC`,
		func(s *sqlite3.Stmt) (bool, error) {
			var old Version
			err := scanVersion(s, &old)
			return err == nil && fn(&old), err
		}, entity, revision)
}

// versionBefore returns the first of those, or the zero value.
func (v *View) versionBefore(entity, revision int64) (last Version, err error) {
	err = v.versionsBefore(entity, revision, func(one *Version) bool {
		last = *one
		return false
	})
	return last, err
}

// forgetVersions removes a node's forgotten versions and extends each kept version to
// the next, or to the node's removal. It reads the versions of a span, and the one before them.
func (r *rewriting) forgetVersions(entity int64, within span) error {
	var all []Version // the last one first
	err := r.versionsBefore(entity, within.until, func(old *Version) bool {
		all = append(all, *old)
		return old.Revision >= within.from
	})
	if err != nil {
		return err
	}
	if len(all) == 0 || all[0].Until != within.until {
		return corrupt("node %d lacks the version that ends at %d", entity, within.until)
	}
	end := within.until    // where the next kept version begins, or the node is removed
	starts := []int64{end} // all of those, descending
	removals := make(map[int64]bool)
	for _, old := range all {
		if old.Removed {
			end = old.Until
			starts = append(starts, end)
			removals[end] = true
		}
		switch {
		case !r.f.removes(VersionID{entity, old.Revision}):
			err = r.moveEnd(&old, end, removals[end])
			end = old.Revision
			starts = append(starts, end)
		case r.f.stays(entity, old.Revision, old.Until):
			err = corrupt("version %d of node %d has changed since the forget was planned", old.Revision, entity)
		default:
			err = r.conn.exec(`DELETE FROM version WHERE entity = ? AND revision = ?`, entity, old.Revision)
		}
		if err != nil {
			return err
		}
	}
	slices.Reverse(starts)
	return r.forgetAttributes(entity, within, starts, removals)
}

// moveEnd changes the revision at which a version ends.
func (t *Tx) moveEnd(v *Version, until int64, removed bool) error {
	if v.Until == until && v.Removed == removed {
		return nil
	}
	v.Until, v.Removed = until, removed
	flag := int64(0)
	if removed {
		flag = 1
	}
	return t.conn.exec(`UPDATE version SET until = ?, removed = ?, crc = ? WHERE entity = ? AND revision = ?`,
		v.Until, flag, v.sum().sum(), v.Entity, v.Revision)
}

// attributesIn returns the rows of an entity's attributes that begin, end or hold within a span, by
// name and then by revision. It takes no longer if they have had many other values.
func (v *View) attributesIn(entity int64, within span) (all []AttributeRow, _ error) {
	for name := ""; ; name += "\x00" {
		found := false
		err := v.conn.query(`SELECT name FROM attribute WHERE entity = ? AND name >= ? ORDER BY name LIMIT 1`, func(s *sqlite3.Stmt) (bool, error) {
			name, found = string(s.ColumnRawBlob(0)), true
			return false, nil
		}, entity, []byte(name))
		if err != nil || !found {
			return all, err
		}
		before := len(all)
		err = v.conn.query(attributesOfEntity+`AND name = ? AND revision <= ? ORDER BY revision DESC`, func(s *sqlite3.Stmt) (bool, error) {
			a, err := scanAttribute(s, entity)
			if a.Until >= within.from {
				all = append(all, a)
			}
			return a.Revision >= within.from, err
		}, entity, []byte(name), within.until)
		if err != nil {
			return nil, err
		}
		slices.Reverse(all[before:])
	}
}

// forgetAttributes does to a node's attributes what was done to its versions: they
// begin and end with a kept version. Starts are where these begin, or where the node is removed.
// The last of them is the end of the span.
func (r *rewriting) forgetAttributes(entity int64, within span, starts []int64, removals map[int64]bool) error {
	all, err := r.attributesIn(entity, within)
	if err != nil {
		return err
	}
	stays := func(revision int64) int64 {
		if revision < within.from || revision > within.until {
			return revision
		}
		i, _ := slices.BinarySearch(starts, revision)
		return starts[i]
	}
	for _, a := range slices.Backward(all) { // the last first, so that no two have one revision
		moved := a
		moved.Revision, moved.Until = stays(a.Revision), stays(a.Until)
		if removals[moved.Revision] || moved.Revision >= a.Until { // no kept version has it
			err = r.dropAttribute(entity, &a)
		} else {
			err = r.moveAttribute(entity, &a, &moved)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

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

// cutVersion takes a version out of a file's history, and lets no other take its revisions. The file is
// then removed where that version began, and made where it ended.
func (r *rewriting) cutVersion(v goneVersion) error {
	before, err := r.versionBefore(v.Entity, v.Revision)
	if err == nil && before.Until == v.Revision {
		err = r.moveEnd(&before, v.Revision, true)
	}
	if err != nil {
		return err
	}
	if v.until == 0 {
		r.conn.uncommitted.countNode(true, -1)
		err = r.conn.exec(`DELETE FROM node WHERE entity = ?`, v.Entity)
	} else {
		err = r.conn.exec(`DELETE FROM version WHERE entity = ? AND revision = ?`, v.Entity, v.Revision)
	}
	if err != nil {
		return err
	}
	return r.cutAttributes(v.Entity, span{v.Revision, cmp.Or(v.until, forever)})
}

// cutAttributes leaves of an entity's attributes what lies before and after a span.
func (r *rewriting) cutAttributes(entity int64, cut span) error {
	all, err := r.attributesIn(entity, cut)
	if err != nil {
		return err
	}
	for _, a := range all {
		err := r.dropAttribute(entity, &a)
		if err == nil && a.Revision < cut.from {
			err = r.putAttribute(entity, &AttributeRow{a.Name, a.Revision, cut.from, a.Value})
		}
		if err == nil && a.Until > cut.until {
			err = r.putAttribute(entity, &AttributeRow{a.Name, cut.until, a.Until, a.Value})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
