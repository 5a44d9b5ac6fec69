package query

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// meets reports whether a value meets a typed condition on the attribute v, and checks that the indexes would list it.
func meets(t *testing.T, value dust.Value, typed string, zone *time.Location) bool {
	t.Helper()
	q, err := New(dust.Value{}, Options{Where: []string{typed}, FrontEnd: FrontEndOptions{Zone: zone}}, time.Unix(1_800_000_000, 0))
	if err != nil {
		t.Fatalf("%q: %v", typed, err)
	}
	holds, err := q.decide(&q.filter, dust.NewObject(dust.Member{Name: "v", Value: value}))
	if err != nil {
		t.Fatalf("%q of %s: %v", typed, dust.AppendJSON(nil, value), err)
	}
	if c := q.filter.conditionOn("v"); c.tests != nil && !c.keys(holds).Contains(tree.ValueKey(value)) {
		t.Errorf("%q is %v of %s, whose key is not listed for that", typed, holds, dust.AppendJSON(nil, value))
	}
	return holds
}

// typedValue returns a number or a date in a random spelling.
func typedValue(r *rand.Rand) string {
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	if r.IntN(2) == 0 {
		at := time.Unix(r.Int64N(6e9)-2e9, 0).UTC()
		date := pick("2006-01-02", "2006-1-2", "2006/01/02", "2006.1.2", "02.01.2006", "2.1.2006", "01/02/2006", "2/1/2006", "2 Jan 2006", "January 2, 2006", "02.01.06")
		return at.Format(date + pick("", "", " 15:04", "T15:04:05Z", " 3:04:05 PM", " 15:04:05.000 -0700"))
	}
	text, separator := pick("", "", "-", "+", "0")+fmt.Sprint(r.IntN(1<<r.IntN(10))), pick("", ",", ".", " ", "\u00a0", "'", "’")
	for range r.IntN(3) {
		text += fmt.Sprintf("%s%03d", separator, r.IntN(1000))
	}
	return text + pick("", "", fmt.Sprint(pick(",", "."), r.IntN(2000)))
}

func TestATypedValueIsFoundByTheSameTypedCondition(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	zone := time.FixedZone("", -7*3600)
	stored := 0
	for range 2000 {
		typed := typedValue(r)
		attributes, err := ParseAttributes([]string{"v=" + typed}, func(string) {})
		value, _ := attributes.Member("v")
		if text, isText := value.Text(); err != nil || isText && text != typed || !meets(t, value, "v="+typed, zone) {
			t.Errorf("the command stores %q as %s: %v", typed, dust.AppendJSON(nil, value), err)
		}
		if value, err = ReadField(typed, zone); err != nil {
			continue
		}
		stored++
		for _, v := range []dust.Value{value, dust.NewString(typed)} { // a program may have stored the spelling as text
			if !meets(t, v, "v="+typed, zone) || meets(t, v, "v!="+typed, zone) {
				t.Errorf("%q does not find %s", typed, dust.AppendJSON(nil, v))
			}
		}
		text, isText := value.Text()
		if isText && text == typed {
			continue
		}
		if !isText {
			text = string(dust.AppendJSON(nil, value))
		}
		for sign, want := range map[string]bool{"=": true, ">=": true, "<=": true, "<": false, ">": false} {
			if meets(t, value, "v"+sign+typed, zone) != want || meets(t, dust.NewString(typed), "v"+sign+text, zone) != (want && (isText || sign != "=" || text == typed)) {
				t.Errorf("%q is stored as %s, but %s between them is not %v", typed, text, sign, want)
			}
		}
	}
	if stored < 1500 {
		t.Errorf("only %d values were stored", stored)
	}
}

// JSON keeps its meaning, and a single pair is found by its own text.
func FuzzParseAttributes(f *testing.F) {
	for _, seed := range []string{`v=b c="d"`, `{"a=b": "c=d"}`, `{a=b c=d}`, `"a" =b`, `{"\u003d\"": 1}`, "v=\n# c\nw=[\n1]", "v=1.250,50", "v = 1 May 2026 14:30"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := ParseAttributes([]string{text}, func(string) {})
		if want, errJSON := dust.Parse([]byte(text), dust.JSON); errJSON == nil && want.Kind() == dust.Object {
			if err != nil || string(dust.AppendJSON(nil, got)) != string(dust.AppendJSON(nil, want)) {
				t.Errorf("got %s, %v", dust.AppendJSON(nil, got), err)
			}
			return
		}
		value, exists := got.Member("v")
		isScalar := value.Kind() != dust.Object && value.Kind() != dust.Array
		if err == nil && exists && isScalar && len(got.Members()) == 1 && text[0] == 'v' && beginsWithPair.MatchString(text) && !meets(t, value, text, time.UTC) {
			t.Errorf("%s is not found", dust.AppendJSON(nil, value))
		}
	})
}
