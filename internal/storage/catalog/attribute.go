package catalog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"strconv"
	"time"

	"github.com/ncruces/go-sqlite3"
)

// AttributeRow is an attribute of an entity from Revision until, but not
// including, Until.
type AttributeRow struct {
	Name            string
	Revision, Until int64
	Value           []byte
}

// The checksum covers a row as it reads here. Tables of shortVersion keep two of its
// columns in short forms, and those of denseVersion three, since every imported file has
// such a row.
const attributeColumns = `name, revision, until, value, crc`

func scanAttribute(s *sqlite3.Stmt, entity int64) (a AttributeRow, err error) {
	a = AttributeRow{
		Name: longName(s.ColumnRawBlob(0)), Revision: s.ColumnInt64(1), Until: longUntil(s.ColumnInt64(2)),
		Value: appendLong(nil, s.ColumnRawBlob(3)),
	}
	if attributeSum(entity, a.Revision, a.Until, a.Name, a.Value).sum() != s.ColumnInt64(4) {
		err = corrupt("attribute %q of entity %d: row checksum differs", a.Name, entity)
	}
	return a, err
}

func attributeSum(entity, revision, until int64, name string, value []byte) *rowsum {
	return newRowsum('a').ints(entity, revision, until).text(name).bytes(value)
}

func (t *Tx) putAttribute(entity int64, a *AttributeRow) error {
	kept, err := t.keptAttribute(*a)
	if err != nil {
		return err
	}
	return t.conn.exec(`INSERT INTO attribute(entity, name, revision, until, value, crc) VALUES(?, ?, ?, ?, ?, ?)`,
		entity, []byte(kept.Name), a.Revision, kept.Until, kept.Value, attributeSum(entity, a.Revision, a.Until, a.Name, a.Value).sum())
}

func (t *Tx) dropAttribute(entity int64, a *AttributeRow) error {
	kept, err := t.keptAttribute(*a)
	if err != nil {
		return err
	}
	return t.conn.exec(`DELETE FROM attribute WHERE entity = ? AND name = ? AND revision = ?`, entity, []byte(kept.Name), a.Revision)
}

// moveAttribute changes when an attribute begins and ends.
func (t *Tx) moveAttribute(entity int64, a, to *AttributeRow) error {
	if a.Revision == to.Revision && a.Until == to.Until {
		return nil
	}
	kept, err := t.keptAttribute(*to)
	if err != nil {
		return err
	}
	return t.conn.exec(`UPDATE attribute SET revision = ?, until = ?, crc = ? WHERE entity = ? AND name = ? AND revision = ?`,
		to.Revision, kept.Until, attributeSum(entity, to.Revision, to.Until, a.Name, a.Value).sum(),
		entity, []byte(kept.Name), a.Revision)
}

// keptAttribute returns a row in the short forms that the tables' version has.
func (t *Tx) keptAttribute(a AttributeRow) (AttributeRow, error) {
	version, err := t.version()
	if version >= ownerVersion {
		a.Value = shortOwned(a.Value)
	}
	if version >= shortVersion {
		a.Until, a.Value = shortUntil(a.Until), shortValue(a.Value)
	}
	a.Name = shortName(a.Name, version)
	return a, err
}

// commonName is the attribute whose short name is empty, which no name is.
const (
	commonName   = "stardust/file"
	shortenNames = `UPDATE main.attribute SET name = x'' WHERE name = CAST('` + commonName + `' AS BLOB);`
)

// shortName returns what stands for a name in tables of a version.
func shortName(name string, version int64) string {
	if version >= denseVersion && name == commonName {
		return ""
	}
	return name
}

// longName returns the name that a column stands for.
func longName(column []byte) string { return cmp.Or(string(column), commonName) }

// shortUntil returns the short form of when an attribute ends, which takes no space
// while the attribute is current.
func shortUntil(until int64) int64 {
	if until == forever {
		return 0
	}
	return until
}

// longUntil is the reverse of shortUntil.
func longUntil(column int64) int64 {
	if column == 0 {
		return forever
	}
	return column
}

// File metadata is nearly always JSON text of this form. The short form takes a fifth
// of the space: a byte that begins no JSON text, the permissions, and nanoseconds since
// 1970.
const (
	modeAndTime     = 1
	modeAndTimeSize = 1 + 2 + 8

	beforeMode = `{"mode":"`
	beforeTime = `","mtime":"`
	afterTime  = `"}`
)

// shortValue returns the short form of a value, or the value when it has none.
func shortValue(value []byte) []byte {
	const digits, least = 4, len(beforeMode) + 4 + len(beforeTime)
	if len(value) <= least+len(afterTime) || string(value[:len(beforeMode)]) != beforeMode {
		return value
	}
	mode := uint16(0)
	for _, c := range value[len(beforeMode) : len(beforeMode)+digits] {
		mode = mode<<3 | uint16(c-'0')&7
	}
	at, err := time.Parse(time.RFC3339Nano, string(value[least:len(value)-len(afterTime)]))
	if err != nil {
		return value
	}
	short := make([]byte, 1, modeAndTimeSize)
	short[0] = modeAndTime
	short = binary.LittleEndian.AppendUint16(short, mode)
	short = binary.LittleEndian.AppendUint64(short, uint64(at.UnixNano()))
	var again [64]byte
	if string(appendLong(again[:0], short)) != string(value) {
		return value // it only looks like one
	}
	return short
}

// appendLong appends the value that a column stands for.
func appendLong(b, column []byte) []byte {
	if long, ok := appendOwned(b, column); ok {
		return long
	}
	if len(column) != modeAndTimeSize || column[0] != modeAndTime {
		return append(b, column...)
	}
	return append(appendModeAndTime(b, column), '}')
}

// appendModeAndTime appends the beginning of the value that a short form stands for, up to the
// end of the time.
func appendModeAndTime(b, column []byte) []byte {
	mode, nanoseconds := binary.LittleEndian.Uint16(column[1:]), int64(binary.LittleEndian.Uint64(column[3:]))
	b = append(b, beforeMode...)
	for shift := 9; shift >= 0; shift -= 3 {
		b = append(b, '0'+byte(mode>>shift&7))
	}
	b = append(b, beforeTime...)
	b = time.Unix(0, nanoseconds).UTC().AppendFormat(b, time.RFC3339Nano)
	return append(b, '"')
}

// AttributeRows calls fn with the past and present rows of an entity's attributes whose names
// have a prefix of ASCII, by name and then by revision, until fn returns false.
func (v *View) AttributeRows(entity int64, prefix string, fn func(*AttributeRow) bool) error {
	return v.conn.query(`SELECT `+attributeColumns+` FROM attribute WHERE entity = ? AND name >= ? AND name < ? ORDER BY name, revision`,
		func(s *sqlite3.Stmt) (bool, error) {
			a, err := scanAttribute(s, entity)
			return err == nil && fn(&a), err
		}, entity, []byte(prefix), []byte(prefix+"\xff"))
}

// File metadata with an owner has two more short forms in tables of ownerVersion. Both begin as
// modeAndTime does. The names are spelled out in each row, so that salvage needs no other.
const (
	withOwner    = 2 // then come the user's number, the group's, the length of the user's name, and both names
	withOwnGroup = 3 // the group has the user's number and name, which come once

	beforeUID   = `,"owner":{"uid":`
	beforeGID   = `,"gid":`
	beforeUser  = `,"user":"`
	beforeGroup = `,"group":"`
	afterOwner  = `}}`
)

// shortOwned returns the short form of a value with an owner, or the value when it has none.
func shortOwned(value []byte) []byte {
	basic, owner, found := bytes.Cut(value, []byte(beforeUID))
	if !found {
		return value
	}
	short := shortValue(append(bytes.Clone(basic), '}'))
	if len(short) != modeAndTimeSize || short[0] != modeAndTime {
		return value
	}
	owner, group := cutName(bytes.TrimSuffix(owner, []byte(afterOwner)), beforeGroup)
	owner, user := cutName(owner, beforeUser)
	uidText, gidText, _ := bytes.Cut(owner, []byte(beforeGID))
	uid, _ := strconv.ParseUint(string(uidText), 10, 32) // the comparison below notices a failure
	gid, _ := strconv.ParseUint(string(gidText), 10, 32)

	short = binary.AppendUvarint(short, uid)
	if uid == gid && bytes.Equal(user, group) {
		short[0] = withOwnGroup
	} else {
		short[0] = withOwner
		short = binary.AppendUvarint(short, gid)
		short = binary.AppendUvarint(short, uint64(len(user)))
		short = append(short, user...)
	}
	short = append(short, group...)
	var again [160]byte
	if long, _ := appendOwned(again[:0], short); !bytes.Equal(long, value) {
		return value // it only looks like one
	}
	return short
}

// cutName takes the last member off text, if it is that one. A missing name is empty.
func cutName(text []byte, member string) (rest, name []byte) {
	rest, name, _ = bytes.Cut(text, []byte(member))
	name, _, _ = bytes.Cut(name, []byte(`"`))
	return rest, name
}

// appendOwned appends the value that a column stands for, if it is a short form with an owner.
func appendOwned(b, column []byte) (long []byte, ok bool) {
	if len(column) <= modeAndTimeSize || column[0] != withOwner && column[0] != withOwnGroup {
		return nil, false
	}
	d := recordDecoder{b: column[modeAndTimeSize:]}
	uid := d.uvarint()
	gid, user, group := uid, d.b, d.b
	if column[0] == withOwner {
		gid = d.uvarint()
		user = d.bytes()
		group = d.b
	}
	if d.bad {
		return nil, false
	}
	b = append(appendModeAndTime(b, column), beforeUID...)
	b = strconv.AppendUint(b, uid, 10)
	b = strconv.AppendUint(append(b, beforeGID...), gid, 10)
	b = appendName(b, beforeUser, user)
	b = appendName(b, beforeGroup, group)
	return append(b, afterOwner...), true
}

func appendName(b []byte, member string, name []byte) []byte {
	if len(name) == 0 {
		return b
	}
	b = append(b, member...)
	b = append(b, name...)
	return append(b, '"')
}

// longPast is after how many values that a view does not show it is cheaper to seek those that it does.
const longPast = 8

const attributesOfEntity = `SELECT ` + attributeColumns + ` FROM attribute WHERE entity = ? `

// shownAttributes calls fn with the rows of an entity's attributes that the view shows, in the order of
// their stored names, until fn returns false. It takes no longer if they have had many values.
func (v *View) shownAttributes(entity int64, fn func(*sqlite3.Stmt) (bool, error)) error {
	passed := 0
	return v.conn.query(attributesOfEntity+`ORDER BY name, revision`, func(s *sqlite3.Stmt) (bool, error) {
		if v.showsAttribute(s) {
			return fn(s)
		}
		passed++
		if passed < longPast {
			return true, nil
		}
		from := string(s.ColumnRawBlob(0))
		if s.ColumnInt64(1) > v.at { // the value of this name has come already
			from += "\x00"
		}
		return false, v.seekAttributes(entity, from, fn) // within this query, and so in its snapshot
	}, entity)
}

// seekAttributes is shownAttributes from a stored name on, with two seeks for each name.
func (v *View) seekAttributes(entity int64, name string, fn func(*sqlite3.Stmt) (bool, error)) error {
	for more := true; more; name += "\x00" {
		more = false
		err := v.conn.query(attributesOfEntity+`AND name >= ? ORDER BY name LIMIT 1`, func(s *sqlite3.Stmt) (bool, error) {
			name = string(s.ColumnRawBlob(0))
			more = true
			return false, nil
		}, entity, []byte(name))
		if err != nil || !more {
			return err
		}
		err = v.conn.query(attributesOfEntity+`AND name = ? AND revision <= ? ORDER BY revision DESC LIMIT 1`, func(s *sqlite3.Stmt) (_ bool, err error) {
			if v.showsAttribute(s) {
				more, err = fn(s)
			}
			return false, err
		}, entity, []byte(name), v.at)
		if err != nil {
			return err
		}
	}
	return nil
}

func (v *View) showsAttribute(row *sqlite3.Stmt) bool {
	at := min(v.at, forever-1)
	return row.ColumnInt64(1) <= at && at < longUntil(row.ColumnInt64(2))
}
