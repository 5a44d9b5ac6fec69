package catalog

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/ncruces/go-sqlite3"
)

// An annotation is an attribute of the root directory, which has no node. An annotation describes the database as a
// whole, or the commit that writes it.

// AttributeAuthor is the name of the annotation that records who made a commit.
const AttributeAuthor = "stardust/author"

// AttributeBurst is the name of the annotation that records which burst of changes on a mount a commit belongs to.
const AttributeBurst = "stardust/burst"

// AnnotationID identifies one value of an annotation, by the annotation's name and the revision that wrote the
// value.
type AnnotationID struct {
	Name     string
	Revision int64
}

// versionAnnotationPrefix begins the name of every annotation about one version of a node. Such an annotation is
// deleted when its version is forgotten.
const versionAnnotationPrefix = "stardust/version/"

// AnnotationName returns the name of the annotation that stores key for this version.
func (id VersionID) AnnotationName(key string) string {
	return fmt.Sprintf("%s%d.%d/%s", versionAnnotationPrefix, id.Entity, id.Revision, key)
}

// VersionOfAnnotation parses a name made by [VersionID.AnnotationName], and returns the version that the annotation
// is about. ok is false for any other name.
func VersionOfAnnotation(name string) (id VersionID, ok bool) {
	rest, ok := strings.CutPrefix(name, versionAnnotationPrefix)
	if !ok {
		return id, false
	}
	_, err := fmt.Sscanf(rest, "%d.%d/", &id.Entity, &id.Revision)
	return id, err == nil
}

// Annotation returns the row of the named annotation at the view's revision. The row's Value is nil if the
// annotation is not set.
func (v *View) Annotation(name string) (AttributeRow, error) {
	at := min(v.at, forever-1)
	row, err := v.lastAnnotationRow(name, at)
	if row.Until <= at {
		row = AttributeRow{}
	}
	return row, err
}

// lastAnnotationRow returns the last row of an annotation that begins at or before revision, or the zero row. name
// must be in its stored form; see encodeAttributeName.
func (v *View) lastAnnotationRow(name string, revision int64) (row AttributeRow, err error) {
	err = v.conn.query(`SELECT `+attributeColumns+` FROM attribute WHERE entity = 0 AND name = ? AND revision <= ? ORDER BY revision DESC LIMIT 1`,
		func(s *sqlite3.Stmt) (_ bool, err error) {
			row, err = scanAttribute(s, Root)
			return false, err
		}, []byte(name), revision)
	return row, err
}

// Annotations calls fn, in name order, with each annotation that is set at the view's revision and whose name
// starts with prefix, until fn returns false. prefix must be ASCII. The cost does not grow with the number of past values
// of one annotation.
func (v *View) Annotations(prefix string, fn func(*AttributeRow) bool) error {
	for from, seeks := prefix, true; seeks; {
		var name []byte
		passed := 0
		seeks = false
		err := v.conn.query(selectEntityAttributes+`AND name >= ? AND name < ? ORDER BY name, revision`, func(s *sqlite3.Stmt) (bool, error) {
			if !bytes.Equal(name, s.ColumnRawBlob(0)) {
				name, passed = append(name[:0], s.ColumnRawBlob(0)...), 0
			}
			a, err := scanAttribute(s, Root)
			if err != nil || v.isAttributeVisible(s) {
				return err == nil && fn(&a), err
			}
			passed++
			if passed < maxRowsScannedBeforeSeek {
				return true, nil
			}
			if a.Revision <= v.at { // the visible row, if any, is still ahead
				a, err = v.Annotation(a.Name)
				if err != nil || a.Value != nil && !fn(&a) {
					return false, err
				}
			}
			from, seeks = string(name)+"\x00", true
			return false, nil
		}, Root, []byte(from), []byte(prefix+"\xff"))
		if err != nil {
			return err
		}
	}
	return nil
}

// AnnotationNames returns the sorted names of all past and present annotations that start with prefix, which must
// be ASCII. Its cost does not grow with the number of past values.
func (v *View) AnnotationNames(prefix string) (names []string, err error) {
	for from := prefix; ; {
		next := ""
		err := v.conn.query(`SELECT name FROM attribute WHERE entity = 0 AND name >= ? AND name < ? ORDER BY name LIMIT 1`,
			func(s *sqlite3.Stmt) (bool, error) {
				next = s.ColumnText(0)
				return false, nil
			}, []byte(from), []byte(prefix+"\xff"))
		if err != nil || next < from {
			return names, err
		}
		names = append(names, next)
		from = next + "\x00"
	}
}

// AnnotationValues calls fn with each value that the named annotation has had up to the view's revision, the newest
// first, until fn returns false.
func (v *View) AnnotationValues(name string, fn func(*AttributeRow) bool) error {
	return v.conn.query(`SELECT `+attributeColumns+` FROM attribute WHERE entity = 0 AND name = ? AND revision <= ? ORDER BY revision DESC`,
		func(s *sqlite3.Stmt) (bool, error) {
			a, err := scanAttribute(s, Root)
			return err == nil && fn(&a), err
		}, []byte(name), v.at)
}
