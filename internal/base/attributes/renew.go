package attributes

import (
	"bytes"
	"encoding/json"
	"reflect"
)

// Renew returns value with the members of old that it does not set, except those that
// its writer is responsible for: those are removed. An old value of another form is
// dropped. The result is old itself when nothing changes.
//
// A setuid or setgid bit that comes with a new mode or new content does not inherit the owner:
// whoever wrote the file would get that owner's rights. Nor does new content inherit capabilities.
func Renew(old, value []byte, speaks Members, newContent bool) []byte {
	var kept, news map[string]json.RawMessage
	if json.Unmarshal(old, &kept) != nil || json.Unmarshal(value, &news) != nil {
		return value
	}
	if kept["owner"] != nil && (newContent || !bytes.Equal(kept["mode"], news["mode"])) {
		if f, _ := Decode(value); f.RunsAsOwner() {
			speaks |= MemberOwner
		}
	}
	same := !newContent || !dropCapabilities(kept)
	for _, name := range speaks.names() {
		if _, there := kept[name]; there && news[name] == nil {
			delete(kept, name)
			same = false
		}
	}
	for name, text := range news {
		if !bytes.Equal(kept[name], text) {
			same = false
		}
	}
	if same {
		return old
	}
	others := false
	for name, text := range kept {
		if news[name] == nil {
			news[name], others = text, true
		}
	}
	if !others {
		return value
	}
	merged, err := json.Marshal(news)
	if err != nil {
		return value
	}
	return merged
}

// Changed reports whether renewing old to value means that the file itself changed. It does not if
// only more is recorded of it, or if only its directory's mode or the number of its inode differs.
func Changed(old, value []byte) bool {
	now, err := Decode(value)
	if err != nil || old == nil {
		return err != nil || now.Type != ""
	}
	before, err := Decode(old)
	if err != nil {
		return true
	}
	before.ParentMode = now.ParentMode
	ownerIsNew := before.Owner == nil && now.Owner != nil
	if ownerIsNew {
		before.Owner = now.Owner
	}
	if ownerIsNew && before.Xattrs == nil {
		before.Xattrs = now.Xattrs
	}
	if now.Link != "" && (ownerIsNew || before.Link != "") {
		before.Link = now.Link
	}
	// A writer that leaves out the access list records a narrower mode.
	acl := now.Xattrs[XattrACL]
	if before.Mode == ModeWithoutACL(now.Mode, acl) || now.Mode == ModeWithoutACL(before.Mode, acl) {
		before.Mode = now.Mode
	}
	return !reflect.DeepEqual(before, now)
}

// dropCapabilities removes a program's capabilities from its members, as Linux does when the file
// is written, and reports whether it had any.
func dropCapabilities(members map[string]json.RawMessage) bool {
	const name = "security.capability"
	var xattrs map[string]json.RawMessage
	if json.Unmarshal(members["xattrs"], &xattrs) != nil || xattrs[name] == nil {
		return false
	}
	delete(xattrs, name)
	delete(members, "xattrs")
	if rest, err := json.Marshal(xattrs); err == nil && len(xattrs) > 0 {
		members["xattrs"] = rest
	}
	return true
}
