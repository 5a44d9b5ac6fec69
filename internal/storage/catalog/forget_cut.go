package catalog

import "cmp"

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
