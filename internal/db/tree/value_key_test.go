package tree

import (
	"math/big"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/base/dust"
	"github.com/stardustdb/stardust/internal/storage/valuekey"
)

// checkKeys compares the keys of two JSON texts with the order of their fractions if both are numbers.
func checkKeys(t *testing.T, texts [2]string) {
	var keys [2]string
	var numbers [2]*big.Rat
	for i, text := range texts {
		value, err := dust.Parse([]byte(text), dust.JSON)
		if err != nil {
			return
		}
		stored := dust.AppendJSON(nil, value)
		keys[i] = ValueKey(value)
		if valuekey.Numbers().Contains(keys[i]) && !hugeExponent.Match(stored) {
			numbers[i], _ = new(big.Rat).SetString(string(stored))
		}
	}
	if numbers[0] != nil && numbers[1] != nil && numbers[0].Cmp(numbers[1]) != strings.Compare(keys[0], keys[1]) {
		t.Fatalf("%s and %s have the keys %q", texts[0], texts[1], keys)
	}
}

var hugeExponent = regexp.MustCompile(`[eE][-+]?\d{4}`)

func TestNumbersSortAsFractionsDo(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	number := func() string {
		return pick("", "-") + pick("0", "1", "9", "10", "19", "100", "1"+strings.Repeat("0", 39), "1"+strings.Repeat("0", 41)) +
			pick("", "", ".0", ".1", ".10", ".09", ".19", "."+strings.Repeat("0", 36)+"1") + pick("", "", "", "e0", "e1", "E-1", "e+39", "e41", "e-40", "e-300")
	}
	for range 5000 {
		checkKeys(t, [2]string{number(), number()})
	}
}

func FuzzValueKeys(f *testing.F) {
	for _, text := range []string{`""`, `"é\n"`, `"<a>"`, `"` + strings.Repeat("x", 257) + `"`, `true`, `false`, `null`, `[1]`, `{"a":1}`, `-1.50`, `1e99999999999999999999`} {
		f.Add(text, "-1.5")
	}
	f.Fuzz(func(t *testing.T, a, b string) { checkKeys(t, [2]string{a, b}) })
}

// Files store terms. The expected ones follow docs/design/formats-catalog.md.
func TestTermsKeepTheirStoredForm(t *testing.T) {
	for _, c := range []struct {
		name, json string
		want       []string
	}{
		{"n", `10`, []string{"\x01ncR1"}},
		{"labels", `["a",[1e1],"a",null]`, []string{"\x06labels\x01da", "\x06labels\x01g", "\x06labels\x01i", "\x06labelsi"}},
		{"s", `{"a":[{"b":true}],"c":0}`, []string{"\x01sj", "\x03s.a\x01j", "\x03s.ai", "\x03s.cb", "\x05s.a.b\x01f"}},
		{"a name of thirty-three characters", `0`, []string{"\x21\x05\x55\x80\x62\xf3\x1a\x1d\xa4\x9e\xfb\x02\x5f\xaf\xe2\x43\xad" + "b"}},
		{"v", "[" + strings.Repeat("0,", 63) + "0]", []string{"\x01v\x01b", "\x01vi"}},
		{"v", "[" + strings.Repeat("0,", 64) + "0]", []string{"\x01v\x00"}},
		{"v", `["` + strings.Repeat("x", 4095) + `"]`, []string{"\x01v\x00"}},
		{"v", `"` + strings.Repeat("x", 4095) + `"`, []string{"\x01vd" + strings.Repeat("x", 127)}},
	} {
		if got := Terms(c.name, []byte(c.json)); !slices.Equal(got, c.want) {
			t.Errorf("%s %.40s has the terms %q, want %q", c.name, c.json, got, c.want)
		}
	}
}
