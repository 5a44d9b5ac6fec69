package attributes

import (
	"encoding/json"
	"slices"
)

// Merge is the three-way rule for a node's attributes, which undo, merge and replay share: the change from Base to
// Wanted is made to Present. For an undo, Base is the state after the undone commit, and Wanted the one before.
//
// Each attribute is decided by itself. The reserved attributes that front ends share are decided member by member,
// since they mix settings such as a mode with members that describe the content.
type Merge struct {
	Base, Wanted, Present Set
	// Descends also decides any other object member by member, at every depth, if both sides have changed it.
	Descends bool
}

// Content says which side's content a node has after a three-way merge. Times, checksums and the like go with that content.
type Content int

// The results of [MergeContent].
const (
	CommonContent   Content = iota // neither side has changed the content
	PresentContent                 // the present content has changed, and stays
	WantedContent                  // the wanted content replaces the present one
	ContentConflict                // the sides have different new contents
)

// MergeContent is the three-way rule for a node's content.
func MergeContent[T comparable](base, wanted, present T) Content {
	switch {
	case present == base && wanted == base:
		return CommonContent
	case present == base:
		return WantedContent
	case wanted == base, wanted == present:
		return PresentContent
	}
	return ContentConflict
}

// Result returns all attributes after the merge, and the sorted names of those that the sides have changed in different
// ways. The present value stays where they have. A value that describes the content is never such a conflict.
func (m Merge) Result(content Content) (merged Set, conflicts []string) {
	merged = make(Set)
	for _, name := range NamesIn(m.Base, m.Wanted, m.Present) {
		value, ok := m.mergeValue(name, name == NameETag, content)
		if Shared(name) {
			value, ok = m.mergeShared(name, content)
		}
		if !ok {
			conflicts = append(conflicts, name)
		}
		merged.Put(name, value)
	}
	return merged, conflicts
}

// mergeValue merges one value, and reports false for a conflict.
func (m Merge) mergeValue(name string, describesContent bool, content Content) (json.RawMessage, bool) {
	base, wanted, present := m.Base[name], m.Wanted[name], m.Present[name]
	switch {
	case describesContent && content == WantedContent:
		return wanted, true
	case describesContent && content == PresentContent, slices.Equal(wanted, base):
		return present, true
	case describesContent, slices.Equal(present, base), slices.Equal(present, wanted):
		return wanted, true
	case m.Descends && MembersOf(wanted) != nil && MembersOf(present) != nil:
		members, ok := m.mergeMembers(name, func(string) bool { return false }, content)
		return members.JSON(), ok
	}
	return present, false
}

func (m Merge) mergeMembers(name string, describesContent func(member string) bool, content Content) (merged Set, ok bool) {
	members := Merge{MembersOf(m.Base[name]), MembersOf(m.Wanted[name]), MembersOf(m.Present[name]), m.Descends}
	merged, ok = make(Set), true
	for _, member := range NamesIn(members.Base, members.Wanted, members.Present) {
		value, agrees := members.mergeValue(member, describesContent(member), content)
		merged.Put(member, value)
		ok = ok && agrees
	}
	return merged, ok
}

func (m Merge) mergeShared(name string, content Content) (json.RawMessage, bool) {
	merged, ok := m.mergeMembers(name, func(member string) bool { return DescribesContent(name, member) }, content)
	whole, isWhole := m.mergeValue(name, false, content)
	switch { // an existing value is preferred, since it may be empty or no object
	case isWhole && merged.Equal(MembersOf(whole)):
		return whole, ok
	case merged.Equal(MembersOf(m.Present[name])):
		return m.Present[name], ok
	case len(merged) == 0:
		return nil, ok
	}
	return merged.JSON(), ok
}
