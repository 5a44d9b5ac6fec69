package tree

import (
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
