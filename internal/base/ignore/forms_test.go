package ignore

import "testing"

func TestAPatternMatchesBothUnicodeForms(t *testing.T) {
	for _, pattern := range []string{"caf\u00e9", "/a/cafe\u0301", "caf?", "caf[\u00e9]"} {
		var rules Rules
		if err := rules.Add(pattern); err != nil {
			t.Fatal(err)
		}
		if !rules.Match("a/caf\u00e9", false) || !rules.Match("a/cafe\u0301", false) || rules.Match("a/cafes", false) {
			t.Errorf("%+q", pattern)
		}
	}
}
