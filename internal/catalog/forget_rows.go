package catalog

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ncruces/go-sqlite3"
)

// Forget carries out a Forgetting, in the same transaction, and raises the tables to
// compressedVersion. The remaining history reads as if nothing else had ever happened:
// a version extends to the next kept one, and a transaction's record has the facts that
// lead from one to the other.
func (t *Tx) Forget(f *Forgetting) error {
	if f.gaps == nil && !f.also.rewrites() && len(f.Payloads)+len(f.Chunks) == 0 {
		return nil
	}
	entry, err := t.beginForget()
	if err != nil {
		return err
	}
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
	if f.also.rewrites() || f.gaps == nil { // no gap tells of these
		if err := t.removeRow(kindUnnamed, 1); err != nil {
			return err
		}
	}
	if f.gaps == nil && !f.also.rewrites() {
		return t.dropRows(f)
	}
	if err := t.SetSetting(settingForgot, "yes"); err != nil {
		return err
	}
	for _, entity := range slices.Sorted(maps.Keys(f.affected)) {
		var err error
		if f.also.Entities[entity] {
			err = t.purge(entity)
		} else {
			err = t.forgetVersions(f, entity)
		}
		if err != nil {
			return err
		}
	}
	if err := t.forgetNotes(f); err != nil {
		return err
	}
	if err := t.rewriteLog(f, c); err != nil {
		return err
	}
	if err := t.dropRows(f); err != nil || f.gaps == nil {
		return err
	}
	return t.SetGaps(f.gaps)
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
	if err := t.conn.exec(`DELETE FROM forgotten`); err != nil {
		return err
	}
	for i := range gaps {
		g := &gaps[i]
		err := t.conn.exec(`INSERT INTO forgotten(first, last, time, crc) VALUES(?, ?, ?, ?)`,
			g.first, g.last, g.time.UnixNano(), g.sum().sum())
		if err != nil {
			return err
		}
	}
	return nil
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

// forgetVersions removes a node's forgotten versions and extends each kept version to
// the next.
func (t *Tx) forgetVersions(f *Forgetting, entity int64) error {
	var all []Version
	err := t.conn.query(`SELECT `+versionColumns+versionJoin+`WHERE n.entity = ? ORDER BY n.revision`,
		func(s *sqlite3.Stmt) (bool, error) {
			var old Version
			err := scanVersion(s, &old)
			all = append(all, old)
			return true, err
		}, entity)
	if err != nil || len(all) == 0 {
		return err
	}
	now, live, err := t.Node(entity)
	if err != nil {
		return err
	}
	end, removed := all[len(all)-1].Until, !live // where the next kept version begins
	if live {
		end = now.Revision
	}
	var starts []int64 // of the kept versions, descending
	if live {
		starts = append(starts, end)
	}
	for _, old := range slices.Backward(all) {
		if !f.stays(entity, old.Revision, old.Until) {
			err = t.conn.exec(`DELETE FROM version WHERE entity = ? AND revision = ?`, entity, old.Revision)
		} else {
			if old.Until != end || old.Removed != removed {
				err = t.moveEnd(&old, end, removed)
			}
			end, removed = old.Revision, false
			starts = append(starts, end)
		}
		if err != nil {
			return err
		}
	}
	slices.Reverse(starts)
	shown := len(starts)
	if !live && len(starts) > 0 {
		starts = append(starts, all[len(all)-1].Until)
	}
	return t.forgetAttributes(entity, starts, shown)
}

// moveEnd changes the revision at which a version ends.
func (t *Tx) moveEnd(v *Version, until int64, removed bool) error {
	v.Until, v.Removed = until, removed
	flag := int64(0)
	if removed {
		flag = 1
	}
	return t.conn.exec(`UPDATE version SET until = ?, removed = ?, crc = ? WHERE entity = ? AND revision = ?`,
		v.Until, flag, v.sum().sum(), v.Entity, v.Revision)
}

// attributes returns an entity's past and present attribute rows, in order within each
// name.
func (t *Tx) attributes(entity int64) (all []AttributeRow, err error) {
	err = t.conn.query(`SELECT `+attributeColumns+` FROM attribute WHERE entity = ? ORDER BY name, revision`,
		func(s *sqlite3.Stmt) (bool, error) {
			a, err := scanAttribute(s, entity)
			all = append(all, a)
			return true, err
		}, entity)
	return all, err
}

// forgetAttributes does to a node's attributes what was done to its versions: they
// begin and end with a kept version. Starts are where these begin, and where the last
// one ends if the node was removed; so many of them begin a version.
func (t *Tx) forgetAttributes(entity int64, starts []int64, versions int) error {
	all, err := t.attributes(entity)
	if err != nil {
		return err
	}
	stays := func(revision int64) int64 {
		i, _ := slices.BinarySearch(starts, revision)
		if i == len(starts) {
			return revision
		}
		return starts[i]
	}
	for _, a := range slices.Backward(all) { // the last first, so that no two have one revision
		if i, _ := slices.BinarySearch(starts, a.Revision); i >= versions || starts[i] >= a.Until { // no kept version has it
			if err := t.dropAttribute(entity, &a); err != nil {
				return err
			}
			continue
		}
		moved := a
		moved.Revision = stays(a.Revision)
		if a.Until != forever {
			moved.Until = stays(a.Until)
		}
		if err := t.moveAttribute(entity, &a, &moved); err != nil {
			return err
		}
	}
	return nil
}
