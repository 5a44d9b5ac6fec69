package spelling

import (
	"strings"
	"testing"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/stardustdb/stardust/internal/base/dust"
)

func asJSON(text string) []byte { return dust.AppendJSON(nil, dust.NewString(text)) }

func TestALoosePartIgnoresAccentsButNoOtherMarks(t *testing.T) {
	for _, c := range []struct {
		word, text string
		isIn       bool
	}{
		{"cafe", "CAFÉ", true},
		{"café", "Cafe", true},
		{"lodz", "Łódź", true},
		{"istanbul", "İSTANBUL", true},
		{"da nang", "Đà Nẵng", true},
		{"αθηνας", "ΑΘΉΝΑΣ", true},
		{"елка", "Ёлка", true},
		{"שלום", "שָׁלוֹם", true},
		{"احمد", "أَحْمَد", true},
		{"ガス", "ガス代", true},
		{"한글", "한글날", true},
		{"🎉e", "🎉é", true},
		{`e "a\b"`, `é "á\b"`, true},
		{"kundennummern und betrage", "Kundennummern und Beträge", true},
		{"мои", "мой", false},
		{"カス", "ガス", false},
		{"하", "한", false},
		{"कल", "कुल", false},
		{"\u0301", "cafe", false},
	} {
		for _, form := range []norm.Form{norm.NFC, norm.NFD} {
			for _, text := range []string{form.String(c.text), strings.Repeat("a line\n", 100) + form.String(c.text)} {
				for _, word := range []string{c.word, norm.NFD.String(c.word)} {
					if NewLoosePart(word).IsIn(text) != c.isIn || c.isIn && !NewPrefilter(word).MayBeIn(asJSON(text)) {
						t.Errorf("whether %+q is in %+q should be %v", word, text, c.isIn)
					}
				}
			}
		}
	}
}

func TestNoSpellingOfACharacterChangesItsSkeleton(t *testing.T) {
	for r := range unicode.MaxRune {
		if !unicode.IsGraphic(r) {
			continue
		}
		want := strings.Map(skeletonOf, string(r))
		for _, other := range []string{norm.NFD.String(string(r)), WithoutAccents(string(r))} {
			if strings.Map(skeletonOf, other) != want {
				t.Errorf("%U and %+q have different skeletons", r, other)
			}
		}
	}
}

func TestAPrefilterRulesOutTextsInAnyScript(t *testing.T) {
	text := asJSON("Betrag fällig\nСумма \"счёта\"\n請求書 1233.pdf")
	for _, word := range []string{"1234.pdf", "billig", "налог", "領収書"} {
		if NewPrefilter(word).MayBeIn(text) {
			t.Errorf("a search for %s decodes %s", word, text)
		}
	}
}

func FuzzAPrefilterMissesNoMatch(f *testing.F) {
	f.Add("Caf", "e\u0301 \"ᾳ\"\n", "\u3099")
	f.Fuzz(func(t *testing.T, before, word, after string) {
		text := strings.ToValidUTF8(before+strings.ToUpper(word)+after, "")
		if NewLoosePart(word).IsIn(text) && !NewPrefilter(word).MayBeIn(asJSON(text)) {
			t.Errorf("%+q is in %+q", word, text)
		}
	})
}
