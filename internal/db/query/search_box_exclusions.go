package query

import (
	"strings"

	"github.com/stardustdb/stardust/internal/base/dust"
)

// Exclusions returns a condition for each thing that a valid reading asks to leave out: "labels=keep" for "labels!=keep",
// and "due!=null" for "due=null". A file does not inherit its directory's attributes, so a search finds the files in a
// directory that meets one of these. Whoever deletes the results does not mean those files.
func (r *Reading) Exclusions() (conditions []string) {
	for _, condition := range r.Where {
		if strings.HasPrefix(condition, "{") {
			document, _ := dust.Parse([]byte(condition), dust.DUST)
			conditions = append(conditions, exclusionsOfDocument(document)...)
			continue
		}
		for _, c := range typedComparisonsOf(condition) {
			switch {
			case c.sign == "!=" && c.value != "null":
				conditions = append(conditions, c.name+"="+c.value)
			case c.sign == "=" && c.value == "null":
				conditions = append(conditions, c.name+"!=null")
			}
		}
	}
	return conditions
}

func exclusionsOfDocument(document dust.Value) (conditions []string) {
	for _, m := range document.Members() {
		if joinsFilters(m.Name) {
			for _, branch := range m.Value.Items() {
				conditions = append(conditions, exclusionsOfDocument(branch)...)
			}
		}
		for _, operator := range m.Value.Members() {
			exists, _ := operator.Value.Bool()
			switch {
			case operator.Name == "$ne":
				conditions = append(conditions, conditionOnMember(m.Name, operator.Value))
			case operator.Name == "$nin":
				conditions = append(conditions, conditionOnMember(m.Name, dust.NewObject(dust.Member{Name: "$in", Value: operator.Value})))
			case operator.Name == "$exists" && !exists:
				conditions = append(conditions, conditionOfExistence(m.Name))
			}
		}
	}
	return conditions
}
