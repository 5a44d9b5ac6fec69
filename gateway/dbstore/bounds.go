package dbstore

import "strings"

// bounds select the keys of a list: those with a prefix that sort after an offset.
type bounds struct{ prefix, offset string }

// base returns the key of the directory that the prefix names, where a walk begins.
func (b bounds) base() string { return b.prefix[:strings.LastIndexByte(b.prefix, '/')+1] }

func (b bounds) wantsObject(key string) bool {
	return strings.HasPrefix(key, b.prefix) && key > b.offset
}

// wantsBelow reports whether a directory, given its key with "/", may contain
// something to be listed.
func (b bounds) wantsBelow(key string) bool {
	return (strings.HasPrefix(key, b.prefix) || strings.HasPrefix(b.prefix, key)) &&
		(key > b.offset || strings.HasPrefix(b.offset, key))
}

// beyond reports whether no key from here on has the prefix.
func beyond(key, prefix string) bool {
	return key > prefix && !strings.HasPrefix(key, prefix) && !strings.HasPrefix(prefix, key)
}

// start is where a walk of a directory begins.
type start struct{ name string }

// first returns the least name in a directory that may be wanted.
func (b bounds) first(base string) start {
	after := func(bound string) string {
		rest, ok := strings.CutPrefix(bound, base)
		if !ok {
			return ""
		}
		name, _, _ := strings.Cut(rest, "/")
		return name
	}
	return start{max(after(b.prefix), after(b.offset))}
}

// earlier returns the names before the first that, as directories, come after it:
// "a" before "a-b", since its key is "a/".
func (s start) earlier() []string {
	var names []string
	for i := 1; i < len(s.name); i++ {
		if s.name[i] < '/' {
			names = append(names, s.name[:i])
		}
	}
	return names
}
