package tree

import (
	"slices"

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

// A value with more scalars or more bytes, such as a vector, has only the term of [valuekey.Place.Oversized]. Files
// store terms, so these limits must never change.
const maxIndexedScalars, maxIndexedBytes = 64, 4096

// Terms returns the distinct terms under which the element index lists an attribute's value, which is compact JSON.
func Terms(attribute string, json []byte) []string {
	place := valuekey.PlaceOf(attribute)
	if len(json) > maxIndexedBytes {
		return []string{place.Oversized()}
	}
	value, err := dust.Parse(json, dust.JSON)
	terms := AppendTerms(make([]string, 0, 4), place, value)
	if err != nil || len(terms) > maxIndexedScalars { // a query examines an oversized value, and so reports a malformed one
		return []string{place.Oversized()}
	}
	slices.Sort(terms)
	return slices.Compact(terms)
}

// AppendTerms appends the term of each scalar within a value at a place, however large the value is.
func AppendTerms(terms []string, place valuekey.Place, value dust.Value) []string {
	if value.Kind() != dust.Array && value.Kind() != dust.Object {
		return append(terms, place.Term(ValueKey(value)))
	}
	for _, item := range value.Items() {
		terms = AppendTerms(terms, place, item)
	}
	for _, m := range value.Members() {
		terms = AppendTerms(terms, place.Member(m.Name), m.Value)
	}
	return terms
}
