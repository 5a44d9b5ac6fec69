package query

import (
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/dust"
)

// A mistyped value makes a comparison find no file or, with "!=", every file. The parser cannot know all mistakes, but
// nearly all have this in common: no file has the value. So the search box names those values.

// Comparison is one attribute, sign and value of a condition. The sign of a comparison by "!=" is given as "=".
type Comparison struct {
	Attribute, Sign string
	Value           string // as it was typed
	condition       string // for [Options.Where]
}

// maxTriedComparisons bounds the comparisons of one text that are looked up, since each takes a query.
const maxTriedComparisons = 100

// unmetComparisons returns the comparisons of a valid reading that no file meets, unless their attribute is missing.
func (r *Reading) unmetComparisons(isMet func(condition string) bool) (unmet []Comparison) {
	var all []Comparison
	for _, condition := range r.Where {
		all = append(all, comparisonsOf(condition)...)
	}
	for i, c := range all[:min(len(all), maxTriedComparisons)] {
		if !slices.Contains(all[:i], c) && !slices.Contains(r.Missing, c.Attribute) && !isMet(c.condition) {
			unmet = append(unmet, c)
		}
	}
	return unmet
}

// comparisonsOf returns the comparisons of a valid typed condition or filter document.
func comparisonsOf(condition string) (all []Comparison) {
	if strings.HasPrefix(condition, "{") {
		document, _ := dust.Parse([]byte(condition), dust.DUST)
		return comparisonsOfDocument(document)
	}
	for _, c := range typedComparisonsOf(condition) {
		name, _ := withoutQuotes(c.name)
		sign := strings.TrimPrefix(c.sign, "!")
		all = append(all, Comparison{name, sign, c.value, c.name + sign + " " + c.value})
	}
	return all
}

// typedComparisonsOf returns the parts of a valid typed condition.
func typedComparisonsOf(condition string) []typedComparison {
	whole, _ := cutName(condition, "")
	parts, err := whole.split()
	if err != nil { // the parser has taken all for one value
		return []typedComparison{whole}
	}
	return parts
}

// comparisonsOfDocument returns the comparisons of a filter document for equality.
func comparisonsOfDocument(document dust.Value) (all []Comparison) {
	for _, m := range document.Members() {
		var values []dust.Value
		switch {
		case joinsFilters(m.Name):
			for _, branch := range m.Value.Items() {
				all = append(all, comparisonsOfDocument(branch)...)
			}
		case m.Value.Kind() != dust.Object:
			values = append(values, m.Value)
		}
		for _, operator := range m.Value.Members() {
			switch operator.Name {
			case "$eq", "$ne":
				if operator.Name == "$ne" || operator.Value.Kind() != dust.Object { // alone, an object would be a filter
					values = append(values, operator.Value)
				}
			case "$in", "$nin", "$all":
				values = append(values, operator.Value.Items()...)
			}
		}
		for _, value := range values {
			all = append(all, Comparison{m.Name, "=", string(dust.AppendJSON(nil, value)), conditionOnMember(m.Name, value)})
		}
	}
	return all
}
