package query

import (
	"cmp"
	"strings"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// ParseAssignments returns the attributes that a typed condition such as "owner=ada year=2026" describes, as an object.
// That condition finds a node with those attributes. A value is JSON if it can be read as JSON, and otherwise text. A name
// that is given several times gets an array. It refuses "or", every sign but "=", and an unquoted name with spaces.
func ParseAssignments(typed string) (dust.Value, error) {
	whole, err := cutName(strings.TrimSpace(typed), "")
	if err != nil {
		return dust.Value{}, err
	}
	parts, err := whole.split()
	if err != nil || len(parts) > MaxValues {
		return dust.Value{}, cmp.Or(err, invalid("there are more than %d pairs; write them as JSON", MaxValues))
	}
	var names []string
	values := make(map[string][]dust.Value)
	for _, part := range parts {
		name, isQuoted := withoutQuotes(part.name)
		if !isQuoted && firstWord(name) != name { // as in "title=War and Peace year=1869"
			return dust.Value{}, invalid("%s could be a name, or begin with the end of a value; put double quotes around the one that has spaces", tree.Quote(name))
		}
		value, err := part.assignedValue()
		if err != nil {
			return dust.Value{}, err
		}
		if values[name] == nil {
			names = append(names, name)
		}
		values[name] = append(values[name], value)
	}
	members := make([]dust.Member, len(names))
	for i, name := range names {
		members[i] = dust.Member{Name: name, Value: values[name][0]}
		if len(values[name]) > 1 {
			members[i].Value = dust.NewArray(values[name]...)
		}
	}
	return dust.NewObject(members...), nil
}

// assignedValue returns the value that a comparison gives its name.
func (c *typedComparison) assignedValue() (dust.Value, error) {
	json, errJSON := dust.Parse([]byte(c.value), dust.JSON)
	text, isQuoted := withoutQuotes(c.value)
	switch {
	case c.sign != "=" || c.followsOr:
		return dust.Value{}, invalid(`%s: an attribute is set with NAME=VALUE; put double quotes around a value that contains "or", < or >`, tree.Quote(c.name))
	case errJSON == nil:
		return json, nil
	case !isQuoted && strings.IndexAny(c.value, `"[{`) == 0:
		return dust.Value{}, invalid("the value of %s is not JSON: %v; put double quotes around it if you mean the text", tree.Quote(c.name), errJSON)
	}
	return dust.NewString(text), nil
}
