package tree

import (
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// ValueKey returns the [valuekey] of an attribute's parsed value.
func ValueKey(v dust.Value) string {
	switch v.Kind() {
	case dust.Int, dust.Number:
		literal, _ := v.Literal()
		return valuekey.OfNumber(literal)
	case dust.String:
		text, _ := v.Text()
		return valuekey.OfText(text)
	case dust.Bool:
		isTrue, _ := v.Bool()
		if isTrue {
			return valuekey.True
		}
		return valuekey.False
	case dust.Array:
		return valuekey.Array
	case dust.Object:
		return valuekey.Object
	case dust.Null:
	}
	return valuekey.Null
}

// An array or an object with more terms or more bytes, such as a vector, has none for its elements and members. Files
// store terms, so these limits must never change.
const maxTerms, maxIndexedBytes = 65, 4096

// Terms returns the distinct terms under which the index lists an attribute's value, which is compact JSON.
func Terms(attribute string, json []byte) []string {
	place := valuekey.PlaceOf(attribute)
	if len(json) > maxIndexedBytes && (json[0] == '[' || json[0] == '{') {
		return []string{place.Oversized()}
	}
	value, err := dust.Parse(json, dust.JSON)
	terms := AppendTerms(make([]string, 0, 1+len(value.Items())), place, value)
	if err != nil || len(terms) > maxTerms { // a query examines an oversized value, and so reports a malformed one
		return []string{place.Oversized()}
	}
	if strings.Contains(attribute, ".") {
		terms = append(terms, place.Dotted())
	}
	slices.Sort(terms)
	return slices.Compact(terms)
}

// AppendTerms appends the terms of a value at a place, and of its elements and members, however large the value is.
// An array within an array has only its own term, since no filter looks into it.
func AppendTerms(terms []string, place valuekey.Place, value dust.Value) []string {
	terms = append(terms, place.Term(ValueKey(value)))
	for _, item := range value.Items() {
		if item.Kind() == dust.Array {
			terms = append(terms, place.Elements().Term(valuekey.Array))
		} else {
			terms = AppendTerms(terms, place.Elements(), item)
		}
	}
	for _, m := range value.Members() {
		terms = AppendTerms(terms, place.Member(m.Name), m.Value)
		if strings.Contains(m.Name, ".") {
			terms = append(terms, place.Member(m.Name).Dotted())
		}
	}
	return terms
}
