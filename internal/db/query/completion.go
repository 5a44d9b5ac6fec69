package query

import "strings"

// Completion is one reading of a search box's text whose last value is still being typed, such as "year>2020 owner=a".
type Completion struct {
	Head      string // the text that a value finishes: "year>2020 owner="
	Earlier   string // the part of Head that must hold beside the value: "year>2020"
	Attribute string // "owner"
	Part      string // what was typed of the value: "a"
}

// Completions returns the readings of an unfinished text, the likeliest first. A text without a comparison is a part
// of a value of the attribute fallback. Only a comparison by = or != is completed.
func Completions(text, fallback string) []Completion {
	text = strings.TrimSpace(text)
	if !strings.ContainsAny(text, signLetters) {
		return []Completion{{Head: fallback + "=", Attribute: fallback, Part: text}}
	}
	whole, err := cutName(text, "")
	if err != nil {
		return nil
	}
	parts, err := whole.split()
	last := parts[len(parts)-1]
	if err != nil || !last.isEquality() {
		return nil
	}
	head := strings.TrimSuffix(text, last.value)
	completionOf := func(name string) Completion {
		c := Completion{Head: head, Part: strings.Trim(last.value, `"'“”‘’„`)}
		c.Attribute, _ = withoutQuotes(name)
		if !last.followsOr {
			c.Earlier = withoutLastConnective(head[:max(0, strings.LastIndex(head, name))])
		}
		return c
	}
	all := []Completion{completionOf(last.name)}
	words := strings.Fields(last.name)
	if len(words) > 1 { // "report owner=" may be a part of a file's name, and a condition
		all = append(all, completionOf(words[len(words)-1]))
	}
	return all
}

func withoutLastConnective(text string) string {
	text = strings.TrimSpace(text)
	words := strings.Fields(text)
	if len(words) > 0 && isConnective(words[len(words)-1]) {
		text = strings.TrimSuffix(text, words[len(words)-1])
	}
	return strings.TrimRight(text, " ,;")
}
