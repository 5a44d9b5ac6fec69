package attributes

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The extended attributes in which Linux keeps a file's POSIX access list, and the list
// that a directory gives to what is made in it.
const (
	XattrACL        = "system.posix_acl_access"
	XattrDefaultACL = "system.posix_acl_default"
)

// The value of those attributes is the version, and then each entry as its tag (2 bytes),
// permissions (2) and number (4), all little-endian: linux/posix_acl_xattr.h.
const (
	aclVersion   = 2
	aclEntrySize = 8
	aclNoID      = 1<<32 - 1

	tagOwner       = 0x01
	tagUser        = 0x02
	tagOwningGroup = 0x04
	tagGroup       = 0x08
	tagMask        = 0x10
	tagOther       = 0x20
)

type aclEntry struct {
	Tag, Perm uint16
	ID        uint32
}

// decodeACL returns nil for a value of another form.
func decodeACL(value []byte) []aclEntry {
	if len(value)%aclEntrySize != 4 || binary.LittleEndian.Uint32(value) != aclVersion {
		return nil
	}
	entries := make([]aclEntry, len(value)/aclEntrySize)
	if _, err := binary.Decode(value[4:], binary.LittleEndian, entries); err != nil {
		return nil
	}
	return entries
}

// ModeWithoutACL returns the chmod bits that grant nobody more than mode did together with
// an access list. With a list, the group's bits are its mask, and its entries may deny a
// user what others have. Nil is no list; one that cannot be read leaves the owner's bits.
func ModeWithoutACL(mode uint32, acl []byte) uint32 {
	if acl == nil {
		return mode
	}
	entries := decodeACL(acl)
	if len(entries) == 0 {
		return mode &^ 0o077
	}
	mask := mode >> 3 & 7
	group, other := mask, mode&7
	for _, e := range entries {
		granted := uint32(e.Perm) & mask
		switch e.Tag {
		case tagOwningGroup:
			group &= granted
		case tagUser: // who may or may not be in the group
			group, other = group&granted, other&granted
		case tagGroup:
			other &= granted
		}
	}
	return mode&^0o077 | group<<3 | other
}

// ModeWithACL returns mode with the group's bits set to the mask of an access list, if it has one.
func ModeWithACL(mode uint32, acl []byte) uint32 {
	for _, e := range decodeACL(acl) {
		if e.Tag == tagMask {
			return mode&^0o070 | uint32(e.Perm&7)<<3
		}
	}
	return mode
}

// ParseACL converts an access list from the text that tar programs write, entries such as
// user:ada:rw- or user:ada:rw-:1000 between commas or line breaks, to the value of its
// extended attribute. lookup returns the number of a name that comes without one, or a
// negative one if it is unknown.
func ParseACL(text string, lookup func(name string, group bool) int64) ([]byte, error) {
	var entries []aclEntry
	for line := range strings.SplitSeq(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		for field := range strings.SplitSeq(line, ",") {
			if field = strings.TrimSpace(field); field == "" {
				continue
			}
			e, err := parseACLEntry(field, lookup)
			if err != nil {
				return nil, fmt.Errorf("entry %.80q: %w", field, err)
			}
			entries = append(entries, e)
		}
	}
	if len(entries) == 0 {
		return nil, errors.New("it has no entries")
	}
	slices.SortFunc(entries, func(a, b aclEntry) int { return cmp.Or(cmp.Compare(a.Tag, b.Tag), cmp.Compare(a.ID, b.ID)) })
	return binary.Append(binary.LittleEndian.AppendUint32(nil, aclVersion), binary.LittleEndian, entries)
}

func parseACLEntry(text string, lookup func(string, bool) int64) (aclEntry, error) {
	parts := strings.Split(text, ":")
	if len(parts) == 2 { // mask:r-- and other:r--
		parts = []string{parts[0], "", parts[1]}
	}
	if len(parts) < 3 || len(parts) > 4 || strings.Trim(parts[2], "rwx-") != "" {
		return aclEntry{}, errors.New("not KIND:NAME:PERMISSIONS")
	}
	e, name := aclEntry{ID: aclNoID}, parts[1]
	for i, letter := range "xwr" {
		if strings.ContainsRune(parts[2], letter) {
			e.Perm |= 1 << i
		}
	}
	var named uint16
	switch parts[0] {
	case "user", "u":
		e.Tag, named = tagOwner, tagUser
	case "group", "g":
		e.Tag, named = tagOwningGroup, tagGroup
	case "mask", "m":
		e.Tag = tagMask
	case "other", "o":
		e.Tag = tagOther
	}
	switch {
	case e.Tag == 0, name != "" && named == 0:
		return e, errors.New("not a kind of entry that is known")
	case name == "":
		return e, nil
	case len(parts) == 4:
		name = parts[3]
	}
	e.Tag = named
	if id, err := strconv.ParseUint(name, 10, 32); err == nil {
		e.ID = uint32(id)
	} else if id := lookup(name, named == tagGroup); id >= 0 {
		e.ID = uint32(id)
	} else {
		return e, errors.New("this system does not know the name")
	}
	return e, nil
}
