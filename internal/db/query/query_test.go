package query

import (
	"testing"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// FuzzQueries checks that any input is either refused or usable, and that a lookup by a condition's keys misses no
// value for which the condition holds.
func FuzzQueries(f *testing.F) {
	cursor := Cursor{"-year", 7, position{key: "c\x00", entity: 3, path: "/a"}}.String()
	f.Add(`{year {$gte 2020, $lt 2030}}`, "year=2020", cursor, `[2020]`)
	f.Add(`{scan {dpi {$exists false}}, a {$in [[1] {b 1} null]}}`, `title>"a"`, "", `{"b":1}`)
	f.Fuzz(func(t *testing.T, filter, typed, after, value string) {
		document, _ := dust.Parse([]byte(filter), dust.DUST)
		stored, _ := dust.Parse([]byte(value), dust.JSON)
		q, err := New(document, Options{Where: []string{typed}, After: after, OrderBy: "-year"})
		if err != nil {
			if tree.ReasonOf(err) != tree.Invalid {
				t.Fatal(err)
			}
			return
		}
		for _, c := range q.filter {
			if c.holds(stored, true) && !c.keys().Contains(tree.ValueKey(stored)) {
				t.Fatalf("%s holds for %s, whose key is not among %q", c.name, value, c.keys())
			}
		}
	})
}
