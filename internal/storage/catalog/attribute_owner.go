package catalog

import (
	"bytes"
	"encoding/binary"
	"strconv"
)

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
