package dust

import (
	"strings"
	"unicode/utf8"
)

// ParseFlatArray is a faster [Parse] for the commonest arrays in compact JSON: those of numbers, and of strings without
// an escape. It reports false for any other text, which may still be valid.
//
// The array keeps its items in buffer if they fit. The caller may pass [Value.Items] of the result to the next call,
// and must not use the result afterwards.
func ParseFlatArray(json []byte, buffer []Value) (Value, bool) {
	if len(json) < len("[]") || json[0] != '[' || json[len(json)-1] != ']' || !utf8.Valid(json) {
		return Value{}, false
	}
	items := buffer[:0]
	for rest := string(json[1 : len(json)-1]); rest != ""; {
		item, length := flatItem(rest)
		isLast := length == len(rest)
		if length == 0 || !isLast && (rest[length] != ',' || length+1 == len(rest)) {
			return Value{}, false
		}
		items = append(items, item)
		rest = rest[min(length+1, len(rest)):]
	}
	return NewArray(items...), true
}

// flatItem returns the number, or the string without an escape, that a text begins with, and its length in bytes. The
// length is zero if there is neither.
func flatItem(text string) (_ Value, length int) {
	if text[0] != '"' {
		literal, _, _ := strings.Cut(text, ",")
		if !isNumber(literal) {
			return Value{}, 0
		}
		return number(literal), len(literal)
	}
	for i := 1; i < len(text) && text[i] != '\\' && text[i] >= ' '; i++ {
		if text[i] == '"' {
			return NewString(text[1:i]), i + 1
		}
	}
	return Value{}, 0
}
