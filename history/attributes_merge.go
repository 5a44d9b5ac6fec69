package history

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/attributes"
)

// attributeMerge is a three-way merge of a node's attributes: the change from base to wanted is made to present.
// For a merge, base is the state at the fork. For an undo, base is the state after the commit, and wanted the one before.
type attributeMerge struct{ base, wanted, present attributeMap }

// contentOrigin says which side's content a node has after a three-way merge. Times, checksums and the like go with
// that content.
type contentOrigin int

const (
	commonContent   contentOrigin = iota // neither side has changed the content
	presentContent                       // the present content has changed, and stays
	wantedContent                        // the wanted content replaces the present one
	contentConflict                      // the sides have different new contents
)

func mergeContent[T comparable](base, wanted, present T) contentOrigin {
	switch {
	case present == base && wanted == base:
		return commonContent
	case present == base:
		return wantedContent
	case wanted == base, wanted == present:
		return presentContent
	}
	return contentConflict
}

// result returns all attributes after the merge, and the sorted names of those that the sides have changed in
// different ways. The reserved attributes that front ends share are merged member by member, since they mix settings
// such as a mode with members that describe the content.
func (m attributeMerge) result(content contentOrigin) (merged attributeMap, conflicts []string) {
	merged = make(attributeMap)
	for _, name := range namesIn(m.base, m.wanted, m.present) {
		value, ok := m.mergeValue(name, name == attributes.NameETag, content)
		if attributes.Shared(name) {
			value, ok = m.mergeByMembers(name, content)
		}
		if !ok {
			conflicts = append(conflicts, name)
		}
		setOrDelete(merged, name, value)
	}
	return merged, conflicts
}

// mergeValue merges one value whole, and reports false for a conflict. A value that describes the content never conflicts.
func (m attributeMerge) mergeValue(name string, describesContent bool, content contentOrigin) (json.RawMessage, bool) {
	base, wanted, present := m.base[name], m.wanted[name], m.present[name]
	switch {
	case describesContent && content == wantedContent:
		return wanted, true
	case describesContent && content == presentContent, slices.Equal(wanted, base):
		return present, true
	}
	return wanted, describesContent || slices.Equal(present, base) || slices.Equal(present, wanted)
}

func (m attributeMerge) mergeByMembers(name string, content contentOrigin) (json.RawMessage, bool) {
	members := attributeMerge{membersOf(m.base[name]), membersOf(m.wanted[name]), membersOf(m.present[name])}
	merged := make(attributeMap)
	for _, member := range namesIn(members.base, members.wanted, members.present) {
		value, ok := members.mergeValue(member, attributes.DescribesContent(name, member), content)
		if !ok {
			return nil, false
		}
		setOrDelete(merged, member, value)
	}
	whole, ok := m.mergeValue(name, false, content)
	switch { // an existing value is preferred, since it may be empty or no object
	case ok && equalAttributes(merged, membersOf(whole)):
		return whole, true
	case equalAttributes(merged, members.present):
		return m.present[name], true
	case len(merged) == 0:
		return nil, true
	}
	text, _ := json.Marshal(merged) // the members are valid JSON
	return text, true
}

// membersOf returns the members of an attribute's value. A value that is absent, or no object, has none.
func membersOf(value json.RawMessage) attributeMap {
	var members attributeMap
	err := json.Unmarshal(value, &members)
	if err != nil {
		return nil
	}
	return members
}

// AttributeGuard limits which attributes a copy, a restore or an undo may change. A server has one for each account.
// The other attributes of a node stay as they are, except for members that describe content which is replaced.
type AttributeGuard interface {
	// MayChange reports whether the caller may set or remove an attribute of a node of that kind.
	MayChange(kind stardust.RecordKind, name string) bool
}

// withoutProtected returns the merge without its changes of the attributes that guard protects. guard may be nil.
func (m attributeMerge) withoutProtected(guard AttributeGuard, kind stardust.RecordKind) attributeMerge {
	if guard == nil {
		return m
	}
	base := make(attributeMap)
	maps.Copy(base, m.base)
	for _, name := range namesIn(m.base, m.wanted) {
		if !guard.MayChange(kind, name) {
			setOrDelete(base, name, m.wanted[name])
		}
	}
	return attributeMerge{base, m.wanted, m.present}
}
