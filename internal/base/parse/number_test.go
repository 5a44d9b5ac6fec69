package parse

import (
	"errors"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
)

// wantAmbiguous checks that an error names both readings.
func wantAmbiguous(t *testing.T, text string, err error, one, other string) {
	t.Helper()
	if e, ok := errors.AsType[*AmbiguousError](err); !ok || !strings.Contains(e.One, one) || !strings.Contains(e.Other, other) {
		t.Errorf("%q: %v, want the readings %s and %s", text, err, one, other)
	}
}

func pick[T any](random *rand.Rand, of ...T) T { return of[random.IntN(len(of))] }

// group writes a number with a separator between its thousands.
func group(n int64, separator string) string {
	text := strconv.FormatInt(n, 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + separator + text[i:]
	}
	return text
}

func TestIntegers(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "-1": -1, "+7": 7, "010": 10, "08": 8, "-010": -10, "0x1000": 4096, "1_000": 1000, " 12\r": 12, "1,00,000": 100000, "7.0": 7,
	} {
		if got, err := Integer(text); got != want || err != nil {
			t.Errorf("%q is %d, %v; want %d", text, got, err, want)
		}
	}
	for _, text := range []string{"", "-", "1.5", "1,5", "7d", "1e3", "--1", "9223372036854775808", "1,000.000,000", "1,0,0", "1,000_000"} {
		if got, err := Integer(text); err == nil {
			t.Errorf("%q was read as %d", text, got)
		}
	}
	for _, text := range []string{"1,500", "1.500"} {
		_, err := Integer(text)
		wantAmbiguous(t, text, err, "1.5", "1500")
	}
}

func TestGroupedDigitsKeepTheirValue(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 1000 {
		n := 1e6 + random.Int64N(1<<random.IntN(62))
		text := group(n, pick(random, "", ",", ".", " ", "\u00a0", "\u202f", "_", "'", "’"))
		if got, err := Integer(text); got != n || err != nil {
			t.Fatalf("%q is %d, %v", text, got, err)
		}
	}
}

func FuzzInteger(f *testing.F) {
	for _, seed := range []string{"12", "-010", "1,000,000", "0x10"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, err := Integer(text)
		if want, plain := strconv.ParseInt(text, 10, 63); plain == nil && len(text) <= longestValue && (got != want || err != nil) {
			t.Errorf("%q is %d, %v", text, got, err)
		}
	})
}
