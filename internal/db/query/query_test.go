package query

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

var testTime = time.Date(2026, 5, 2, 10, 0, 0, 0, time.UTC)

// newOrRefused returns nil for a query that is refused as invalid.
func newOrRefused(t *testing.T, document dust.Value, o Options) *Query {
	q, err := New(document, o, testTime)
	if err == nil {
		return q
	}
	if tree.ReasonOf(err) != tree.Invalid {
		t.Fatal(err)
	}
	return nil
}

// checkIndexesAgree checks that the keys and the terms of each condition lead to a stored value, if they should.
func checkIndexesAgree(t *testing.T, f *filter, stored dust.Value) {
	key, json := tree.ValueKey(stored), dust.AppendJSON(nil, stored)
	for _, c := range f.conditions {
		holds, place, terms := c.holds(stored, true), valuekey.PlaceOf(c.name), tree.Terms(c.name, json)
		isExamined := stored.Kind() == dust.String && c.examinesTexts()
		if !c.keys(holds).Contains(key) || valuekey.Scalars().Contains(key) && !isExamined && c.keys(!holds).Contains(key) {
			t.Fatalf("%s is %t for %s, but has the keys %q and else %q", c.name, holds, json, c.keys(holds), c.keys(!holds))
		}
		for _, demand := range c.demands(place) {
			if holds && !slices.ContainsFunc(terms, demand.Contains) && !slices.Contains(terms, place.Oversized()) {
				t.Fatalf("%s holds for %s, which has no term in %q", c.name, json, demand)
			}
		}
	}
	for _, branch := range slices.Concat(f.choices...) {
		checkIndexesAgree(t, &branch, stored)
	}
}

func TestManyTestsOnALongArrayGiveTheAnswersOfEachAlone(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	some := func(count int, forms ...string) string {
		var text strings.Builder
		for range count {
			fmt.Fprintf(&text, forms[random.IntN(len(forms))]+" ", random.IntN(12))
		}
		return text.String()
	}
	values := []string{"%d", "%d.0", `"a text that is longer than a term %d"`, "[%d]", "[[%d]]", "{a %d}", "{a [1 %d] b 1}"}
	for range 50 {
		array, _ := dust.Parse([]byte("["+some(40, values...)+"]"), dust.DUST)
		wanted := some(40, append(values, "{a {$gt %d} b 1}", "{a {$ne %d}}", "{c {$exists false} a %d}")...)
		document, _ := dust.Parse([]byte("{x {$all ["+wanted+"]}}"), dust.DUST)
		tests := newOrRefused(t, document, Options{}).filter.conditions[0].tests
		long := asLongArray(array)
		for i := range tests {
			if tests[i].passes(array, long, true) != tests[i].passes(array, nil, true) {
				t.Fatalf("value %d of %s is found differently in %s", i, wanted, dust.AppendJSON(nil, array))
			}
		}
		if !long.isSorted {
			t.Fatal("each test has read the whole array")
		}
	}
}

func FuzzQueries(f *testing.F) {
	cursor := Cursor{"-year", 7, position{key: "c\x00", entity: 3, path: "/a"}}.String()
	f.Add(`{year {$gte 2020, $lt 2030}}`, cursor, `[2020]`)
	f.Add(`{scan {dpi {$exists false}}, a {$in [[1] {b 1} null]}}`, "", `{"b":1}`)
	f.Add(`{$or [{a {$ne 1}} {a {$all [{b {$lte "a text that is longer than a term"}}]}}]}`, "", `[{"b":"a text that is longer than a t"}]`)
	f.Add(`{a {$icontains "É" $gt "b"}, b {$ne {c {$icontains ""}}}}`, "", `"cafe\u0301"`)
	f.Fuzz(func(t *testing.T, filter, after, value string) {
		document, _ := dust.Parse([]byte(filter), dust.DUST)
		stored, _ := dust.Parse([]byte(value), dust.JSON)
		q := newOrRefused(t, document, Options{After: after, OrderBy: "-year"})
		if q != nil {
			checkIndexesAgree(t, &q.filter, stored)
		}
	})
}

func FuzzTypedConditions(f *testing.F) {
	f.Add(`due<yesterday and "due date" != 'soon' or price>9,4`, `"2026-04-30T23:00:00-02:00"`)
	f.Add(`year=2020 title>"a\"" x=“y” report`, `["2020-01-01", 2020]`)
	f.Add(`"a b" ( owner = Ada Lovelace or not x<1) and c`, `"a"`)
	f.Add(`due!=03/04/2026 && <9999`, `"9999-12-31"`)
	f.Add(`(a=x or [1] and not b!=True 1<c<2 d=e,f&g=1 due<heute`, `["x", true]`)
	f.Add(`a!=Zürich b=keep c<Moon d>1.250 e=INV-7`, `["ZU\u0308RICH", "Keep", "inv-7"]`)
	f.Fuzz(func(t *testing.T, typed, value string) {
		stored, _ := dust.Parse([]byte(value), dust.JSON)
		if q := newOrRefused(t, dust.Value{}, Options{Where: []string{typed}, FrontEnd: FrontEndOptions{LooseAccents: true}}); q != nil {
			checkIndexesAgree(t, &q.filter, stored)
		}
		q := newOrRefused(t, dust.Value{}, Options{Where: []string{typed}})
		if q != nil {
			checkIndexesAgree(t, &q.filter, stored)
			for _, suspected := range q.suspicions {
				for _, c := range suspected.clues {
					checkIndexesAgree(t, &c.filter, stored)
				}
			}
		}
		for _, r := range readingsOf(typed, testTime) {
			if newOrRefused(t, dust.Value{}, Options{Where: r.Where, FrontEnd: FrontEndOptions{NamePart: r.NamePart}}) == nil {
				t.Fatalf("the search box reads %q as the invalid %+v", typed, r)
			}
		}
		for _, isFound := range []bool{false, true} {
			r, err := ReadSearchBoxAsWords(typed, testTime, func(Reading) (bool, error) { return isFound, nil }, func(string) bool { return isFound })
			if err == nil && newOrRefused(t, dust.Value{}, Options{Where: r.Where}) == nil {
				t.Fatalf("the page's search box reads %q as the invalid %+v", typed, r)
			}
		}
		for _, c := range Completions(typed, "labels") {
			if !strings.HasPrefix(c.Head, c.Earlier) || !strings.HasSuffix(strings.TrimSpace(c.Head), "=") {
				t.Fatalf("%q is completed as %+v", typed, c)
			}
		}
		text := dust.NewString(strings.ToValidUTF8(typed, ""))
		q = newOrRefused(t, dust.Value{}, Options{Where: []string{"a=" + string(dust.AppendJSON(nil, text))}})
		if q == nil || !q.filter.conditions[0].holds(text, true) || q.filter.conditions[0].keys(true)[0] != valuekey.Only(tree.ValueKey(text)) {
			t.Fatalf("%q in quotes is not that text alone", typed)
		}
	})
}

// FuzzNamePatterns checks that a scan by LIKE misses no name that matches.
func FuzzNamePatterns(f *testing.F) {
	f.Add("r\u00e9sum\u00e9*", "re\u0301sume\u0301.pdf")
	f.Add(`**/{a,b/c}[x-z]\*k`, "ay*\u212a")
	f.Add("d/a/**", "a")
	f.Add(`\,*`, "0")
	f.Add("a[!b]i?", "ac\u0130x")
	f.Fuzz(func(t *testing.T, pattern, name string) {
		if !utf8.ValidString(name) || name == "" || strings.ContainsAny(name, "/\x00") || len(pattern) > 30 {
			return
		}
		for _, o := range []Options{{Name: pattern}, {IName: pattern}, {Path: pattern}, {FrontEnd: FrontEndOptions{NamePart: pattern}}} {
			q := newOrRefused(t, dust.Value{}, o)
			if q == nil || q.nameLike == "" {
				continue
			}
			matches, _ := q.Matches("", "/d/"+name, &catalog.Node{Name: name, Revision: 1}, nil)
			like := regexp.MustCompile("(?is)^" + strings.NewReplacer("%", ".*", "_", ".").Replace(regexp.QuoteMeta(q.nameLike)) + "$")
			ascii := strings.Map(func(r rune) rune { return min(r, utf8.RuneSelf) }, name)
			if matches && !like.MatchString(ascii) {
				t.Fatalf("%+v matches %q, which is not like %q", o, name, q.nameLike)
			}
		}
	})
}
