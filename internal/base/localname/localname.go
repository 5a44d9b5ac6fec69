// Package localname converts between the names of local files, which are any bytes, and the
// names of the tree, which are UTF-8.
//
// Each byte that is not UTF-8 is stored as the noncharacter U+FDD0, which Unicode reserves for
// a program's own use, and two hexadecimal digits. Every other name is stored as it is, unless
// it spells such an escaped name exactly: then its U+FDD0 are escaped, too. So no two names of
// one side share a name on the other.
package localname

import (
	"encoding/hex"
	"fmt"
	"strings"
	"unicode/utf8"
)

// escapePrefix precedes the two hexadecimal digits of an escaped byte.
const escapePrefix = "\ufdd0"

// Escape returns the tree's path for a local, slash-separated one.
func Escape(path string) string {
	if utf8.ValidString(path) && !strings.Contains(path, escapePrefix) {
		return path
	}
	return eachName(path, func(name string) string {
		if needsEscape(name) {
			return encode(name)
		}
		return name
	})
}

// Unescape returns the local path for one of the tree. It undoes [Escape].
func Unescape(path string) string {
	if !strings.Contains(path, escapePrefix) {
		return path
	}
	return eachName(path, func(name string) string {
		if local, ok := decode(name); ok && needsEscape(local) {
			return local
		}
		return name
	})
}

// Stored returns the tree's path for one that a person typed, who may have copied each name from
// the disk or from a listing of the tree. Unlike [Escape], it leaves every name in UTF-8 as it is.
func Stored(typed string) string {
	if utf8.ValidString(typed) {
		return typed
	}
	return eachName(typed, func(name string) string {
		if utf8.ValidString(name) {
			return name
		}
		return encode(name)
	})
}

// firstByteLetter begins the last block of Unicode's private use area.
const firstByteLetter = 0x10fe00

// Letters returns a local path or pattern with a letter of its own for each byte that is not UTF-8.
// Matchers of patterns need that: to them, all such bytes are the same letter.
func Letters(local string) string {
	if utf8.ValidString(local) {
		return local
	}
	var b strings.Builder
	for local != "" {
		r, size := utf8.DecodeRuneInString(local)
		if r == utf8.RuneError && size == 1 {
			r = firstByteLetter + rune(local[0])
		}
		b.WriteRune(r)
		local = local[size:]
	}
	return b.String()
}

func eachName(path string, convert func(string) string) string {
	names := strings.Split(path, "/")
	for i := range names {
		names[i] = convert(names[i])
	}
	return strings.Join(names, "/")
}

// needsEscape reports whether a name is not UTF-8, or is the escaped form of one that needs it.
func needsEscape(name string) bool {
	for utf8.ValidString(name) {
		var ok bool
		if name, ok = decode(name); !ok {
			return false
		}
	}
	return true
}

func encode(name string) string {
	var b strings.Builder
	for name != "" {
		r, size := utf8.DecodeRuneInString(name)
		if r == utf8.RuneError && size == 1 || name[:size] == escapePrefix {
			for i := range size {
				fmt.Fprintf(&b, "%s%02X", escapePrefix, name[i])
			}
		} else {
			b.WriteString(name[:size])
		}
		name = name[size:]
	}
	return b.String()
}

// decode returns the other name that encode turns into this one, if there is one. So no
// escape can stand for a slash or a dot.
func decode(name string) (string, bool) {
	parts := strings.Split(name, escapePrefix)
	local := []byte(parts[0])
	for _, part := range parts[1:] {
		value, err := hex.DecodeString(part[:min(2, len(part))])
		if err != nil || len(value) == 0 {
			return "", false
		}
		local = append(append(local, value...), part[2:]...)
	}
	return string(local), len(parts) > 1 && encode(string(local)) == name
}
