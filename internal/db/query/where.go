package query

import (
	"strings"

	"github.com/stardustdb/stardust/internal/base/dust"
)

// typedAsDocument converts a condition that a person has typed to a filter document. The condition is NAME=VALUE, or
// has <, <=, > or >= in place of the equals sign, or is a filter document in JSON or DUST.
//
// Typed text has no types. So year=2020 finds the number and the text, and paid=true the boolean and the text. A
// comparison with a number compares numbers. A VALUE in double quotes is only text.
func typedAsDocument(typed string) (dust.Value, error) {
	typed = strings.TrimSpace(typed)
	if strings.HasPrefix(typed, "{") {
		document, err := dust.Parse([]byte(typed), dust.DUST)
		if err != nil {
			return document, invalid("%v", err)
		}
		return document, nil
	}
	at := strings.IndexAny(typed, "=<>")
	if at <= 0 {
		return dust.Value{}, invalid("write a name, then =, <, <=, > or >=, then a value, as in year>=2020")
	}
	name, rest := strings.TrimSpace(typed[:at]), typed[at:]
	text := strings.TrimLeft(rest, "=<>")
	sign := rest[:len(rest)-len(text)]
	if strings.HasSuffix(name, "!") {
		sign = "!" + sign
	}
	operator := map[string]string{"=": "$in", "<": "$lt", "<=": "$lte", ">": "$gt", ">=": "$gte"}[sign]
	if operator == "" {
		return dust.Value{}, invalid("%s is no comparison; there are only =, <, <=, > and >=. Put double quotes around a value that begins with one", sign)
	}
	operand, err := typedOperand(strings.TrimSpace(text), operator == "$in")
	tests := dust.NewObject(dust.Member{Name: operator, Value: operand})
	return dust.NewObject(dust.Member{Name: name, Value: tests}), err
}

// typedOperand returns the value that typed text stands for in a comparison. For an equality it returns an array of
// all values that the text may stand for.
func typedOperand(text string, isEquality bool) (dust.Value, error) {
	parsed, err := dust.Parse([]byte(text), dust.JSON)
	asText := dust.NewString(text)
	if strings.HasPrefix(text, `"`) {
		if err != nil {
			return parsed, invalid("the value in double quotes: %v", err)
		}
		asText = parsed
	}
	_, isNumber := parsed.Literal()
	switch {
	case isEquality && err == nil:
		return dust.NewArray(asText, parsed), nil
	case isEquality:
		return dust.NewArray(asText), nil
	case err == nil && isNumber:
		return parsed, nil
	}
	return asText, nil
}
