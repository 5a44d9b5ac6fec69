package tree

import (
	"math/big"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// keyBySQL returns a function that evaluates valuekey.SQL for a value.
func keyBySQL(t testing.TB) func(json []byte) string {
	conn, err := sqlite3.Open(":memory:")
	if err != nil {
		t.Fatal(err)
	}
	s, _, err := conn.Prepare(`SELECT ` + valuekey.SQL + ` FROM (SELECT ?1 AS value)`)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		s.Close()
		conn.Close()
	})
	return func(json []byte) string {
		defer func() { _ = s.Reset() }()
		if s.BindBlob(1, json) != nil || !s.Step() {
			t.Fatal(s.Err())
		}
		return string(s.ColumnRawBlob(0))
	}
}

// checkKeys compares the keys of two JSON texts with SQL's, and with the order of their fractions if both are numbers.
func checkKeys(t *testing.T, bySQL func([]byte) string, texts [2]string) {
	var keys [2]string
	var numbers [2]*big.Rat
	for i, text := range texts {
		value, err := dust.Parse([]byte(text), dust.JSON)
		if err != nil {
			return
		}
		stored := dust.AppendJSON(nil, value)
		keys[i] = ValueKey(value)
		isCommon := len(stored) <= 40 && !strings.ContainsAny(string(stored), `eE\`)
		got := bySQL(stored)
		if got != keys[i] && (isCommon || !valuekey.Unkeyed().Contains(got)) {
			t.Fatalf("%s has the key %q, and in SQL %q", stored, keys[i], got)
		}
		if valuekey.IsKeyed(stored) != (len(stored) <= 256 && valuekey.Scalars().Contains(got)) {
			t.Fatalf("%s has the key %q in SQL, so it would be in both indexes or in neither", stored, got)
		}
		if valuekey.Numbers().Contains(keys[i]) && !hugeExponent.Match(stored) {
			numbers[i], _ = new(big.Rat).SetString(string(stored))
		}
	}
	if numbers[0] != nil && numbers[1] != nil && numbers[0].Cmp(numbers[1]) != strings.Compare(keys[0], keys[1]) {
		t.Fatalf("%s and %s have the keys %q", texts[0], texts[1], keys)
	}
}

var hugeExponent = regexp.MustCompile(`[eE][-+]?\d{4}`)

func TestNumbersSortAsFractionsDoAndSQLAgrees(t *testing.T) {
	r, bySQL := rand.New(rand.NewPCG(1, 1)), keyBySQL(t)
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	number := func() string {
		return pick("", "-") + pick("0", "1", "9", "10", "19", "100", "1"+strings.Repeat("0", 39), "1"+strings.Repeat("0", 41)) +
			pick("", "", ".0", ".1", ".10", ".09", ".19", "."+strings.Repeat("0", 36)+"1") + pick("", "", "", "e0", "e1", "E-1", "e+39", "e41", "e-40", "e-300")
	}
	for range 5000 {
		checkKeys(t, bySQL, [2]string{number(), number()})
	}
}

func FuzzValueKeys(f *testing.F) {
	for _, text := range []string{`""`, `"é\n"`, `"<a>"`, `"` + strings.Repeat("x", 257) + `"`, `true`, `false`, `null`, `[1]`, `{"a":1}`, `-1.50`, `1e99999999999999999999`} {
		f.Add(text, "-1.5")
	}
	f.Fuzz(func(t *testing.T, a, b string) { checkKeys(t, keyBySQL(t), [2]string{a, b}) })
}

// Files store terms. The expected ones follow docs/design/formats-catalog.md.
func TestTermsKeepTheirStoredForm(t *testing.T) {
	for _, c := range []struct {
		name, json string
		want       []string
	}{
		{"labels", `["a",[1e1],"a",null]`, []string{"\x06labelscR1", "\x06labelsda", "\x06labelsg"}},
		{"s", `{"a":[{"b":true}],"c":{}}`, []string{"\x01s\x01\xf5\x15\x46\x5f" + "f"}},
		{"s", `["abcdefghijklmnopqrstuvwx"]`, []string{"\x01sdabcdefghijklmnopqrstuvw\x9b\x33\x36\x85"}},
		{"seventeen letters", `[0]`, []string{"\x11\x4c\x4f\x08\xff\x2e\xca\xf9\x40\xd0\x57\xdb\xb4\xcb\xe1\xaf\x45" + "b"}},
		{"v", "[" + strings.Repeat("0,", 63) + "0]", []string{"\x01vb"}},
		{"v", "[" + strings.Repeat("0,", 64) + "0]", []string{"\x01v\x00"}},
		{"v", `"` + strings.Repeat("x", 4095) + `"`, []string{"\x01v\x00"}},
	} {
		if got := Terms(c.name, []byte(c.json)); !slices.Equal(got, c.want) {
			t.Errorf("%s %.40s has the terms %q, want %q", c.name, c.json, got, c.want)
		}
	}
}
