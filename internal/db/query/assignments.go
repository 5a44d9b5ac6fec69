package query

import (
	"cmp"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// Attributes are typed as a document in JSON or DUST, or as the pairs NAME=VALUE of a typed condition. A word of DUST may
// contain "=", so some texts are both: as DUST, "owner=ada year=2026" gives the name "owner=ada" the value "year=2026".
// A text that begins with a pair is therefore read as pairs, and a document that looks like pairs is refused.

var (
	// beginsWithPair matches a first name, which is quoted or a single word, and its "=".
	beginsWithPair = regexp.MustCompile(`^("(\\.|[^"\\])*"|'[^']*'|[“„‘][^“”’]*[“”’]|[^\s"=:{\[]+)[\s\pZ]*=([^=]|$)`)
	doubleQuoted   = regexp.MustCompile(`"(\\.|[^"\\])*"`)
	// signWithinWord matches an "=" other than those that end a word, as in base64.
	signWithinWord = regexp.MustCompile(`=[^=\s,\]}]|\s=`)
)

// ParseAttributes returns the attributes that some texts describe together, as an object. Each text is a document in
// JSON or DUST, or pairs such as "owner=ada year=2026". As a typed condition, those pairs find a node with the attributes.
// The value of a pair is JSON if it is valid JSON, and otherwise the text as it was typed. advise is called with a sentence
// for each such text that looks like a number or a date.
//
// A name that several pairs have gets an array. It refuses a name that a document shares with another text, "or",
// every sign but "=", an unquoted name with spaces, and a bare NaN or Infinity. All errors are about the texts.
func ParseAttributes(texts []string, advise func(string)) (dust.Value, error) {
	var names []string
	values := make(map[string][]dust.Value)
	inDocument := make(map[string]bool)
	for _, text := range texts {
		members, isDocument, err := membersOf(text, advise)
		if err != nil {
			return dust.Value{}, err
		}
		for _, m := range members {
			if values[m.Name] == nil {
				names, inDocument[m.Name] = append(names, m.Name), isDocument
			} else if isDocument || inDocument[m.Name] {
				return dust.Value{}, invalid("%s is given twice; give it once, with an array if it has several values", tree.Quote(m.Name))
			}
			values[m.Name] = append(values[m.Name], m.Value)
		}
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

// membersOf returns the names and values of one text. Only pairs may repeat a name.
func membersOf(text string, advise func(string)) (_ []dust.Member, isDocument bool, err error) {
	inner, hasBraces := withoutBraces(text)
	inner = withoutComments(inner)
	if beginsWithPair.MatchString(inner) && utf8.ValidString(text) && !json.Valid([]byte(text)) {
		members, err := parsePairs(inner, advise)
		return members, false, err
	}
	document, err := dust.ParseFinite([]byte(text))
	unquoted := doubleQuoted.ReplaceAllString(text, `""`)
	namesPair := func(m dust.Member) bool { return strings.Contains(m.Name, "=") && strings.Contains(unquoted, m.Name) }
	const advice = `write NAME=VALUE with double quotes around a name that has spaces, as in "due date"=soon, or write JSON`
	switch {
	case err != nil && !hasBraces && strings.Contains(unquoted, "="):
		return nil, false, invalid("this is neither pairs nor DUST (%v); %s", err, advice)
	case err != nil:
		return nil, false, invalid("%v", err)
	case document.Kind() != dust.Object:
		return nil, false, invalid("this is %v, and attributes are an object or NAME=VALUE pairs", document.Kind())
	case slices.ContainsFunc(document.Members(), namesPair), !hasBraces && signWithinWord.MatchString(unquoted):
		return nil, false, invalid("this could be pairs, or the DUST for %.200s; %s", dust.AppendJSON(nil, document), advice)
	}
	return document.Members(), true, nil
}

// withoutBraces returns a text without the braces and white space around it.
func withoutBraces(text string) (inner string, hasBraces bool) {
	text = strings.TrimSpace(text)
	if strings.HasPrefix(text, "{") && strings.HasSuffix(text, "}") {
		return strings.TrimSpace(text[1 : len(text)-1]), true
	}
	return text, false
}

// parsePairs returns the name and the value of each pair in a text.
func parsePairs(text string, advise func(string)) (members []dust.Member, _ error) {
	whole, err := cutName(text, "")
	if err != nil {
		return nil, err
	}
	parts, err := whole.split()
	if err != nil || len(parts) > MaxValues {
		return nil, cmp.Or(err, invalid("there are more than %d pairs; write them as JSON", MaxValues))
	}
	for _, part := range parts {
		name, isQuoted := withoutQuotes(part.name)
		if !isQuoted && firstWord(name) != name { // as in "title=War and Peace year=1869"
			return nil, invalid("%s could be a name, or begin with the end of a value; put double quotes around the one that has spaces", tree.Quote(name))
		}
		value, err := part.assignedValue(advise)
		if err != nil {
			return nil, err
		}
		members = append(members, dust.Member{Name: name, Value: value})
	}
	return members, nil
}

// assignedValue returns the value that a comparison gives its name.
func (c *typedComparison) assignedValue(advise func(string)) (dust.Value, error) {
	name := tree.Quote(c.name)
	const orQuote = "put double quotes around it if you mean the text"
	value, isBare, err := readLiteral(c.value)
	switch {
	case c.sign != "=" || c.followsOr:
		return dust.Value{}, invalid(`%s: an attribute is set with NAME=VALUE; put double quotes around a value that contains "or", < or >`, name)
	case c.value == "" && c.adjoinsNext && c.hasSpaceBeforeSign: // as in "query = a=b"
		return dust.Value{}, invalid(`the value of %s is empty, or contains "="; write it in double quotes`, name)
	case isBare && slices.Contains(strings.Fields(c.value), "#") && c.value != "#":
		return dust.Value{}, invalid("the value of %s may end with a comment, which needs a line of its own; %s", name, orQuote)
	case err != nil:
		return dust.Value{}, invalid("the value %s of %s %v; %s", tree.Quote(c.value), name, err, orQuote)
	case isBare && dust.IsNonFinite(c.value):
		return dust.Value{}, invalid("the value of %s: %s", name, dust.NonFiniteAdvice(c.value))
	}
	if advice := adviseOnText(c.name, c.value); isBare && advice != "" {
		advise(advice)
	}
	return value, nil
}
