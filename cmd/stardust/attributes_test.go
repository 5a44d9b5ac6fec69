package main

import (
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/base/dust"
)

func TestAttributesAreReadAsPairsOrAsADocument(t *testing.T) {
	const refused = ""
	for _, c := range []struct {
		typed, want string
		warns       bool
	}{
		{`owner=ada`, `{"owner":"ada"}`, false},
		{`owner=ada year=2026`, `{"owner":"ada","year":2026}`, false},
		{"owner=ada,\nyear=2026 and paid=true\n", `{"owner":"ada","year":2026,"paid":true}`, false},
		{`{owner=ada year=2026}`, `{"owner":"ada","year":2026}`, false},
		{`owner=Ada Lovelace`, `{"owner":"Ada Lovelace"}`, false},
		{`owner = ada`, `{"owner":"ada"}`, false},
		{`year=1869 title=War and Peace`, `{"year":1869,"title":"War and Peace"}`, false},
		{`at=12:30`, `{"at":"12:30"}`, false},
		{`url=https://example.org/?a=b`, `{"url":"https://example.org/?a=b"}`, false},
		{`year="2026" zip=01234 note='a b=c' draft=null`, `{"year":"2026","zip":"01234","note":"a b=c","draft":null}`, false},
		{`"due date"=soon`, `{"due date":"soon"}`, false},
		{`labels=home labels=car`, `{"labels":["home","car"]}`, false},
		{`labels=["home", "car"]`, `{"labels":["home","car"]}`, false},

		{``, `{}`, false},
		{`owner ada note a=b`, `{"owner":"ada","note":"a=b"}`, false},
		{`"owner=ada" year=2026`, `{"owner=ada":"year=2026"}`, false},
		{`{"owner=ada": null}`, `{"owner=ada":null}`, false},
		{`owner=ada null`, `{"owner=ada":null}`, true},
		{`a=b: c`, `{"a=b":"c"}`, true},
		{`YQ== 1`, `{"YQ==":1}`, true},
		{`{YWI= 1}`, `{"YWI=":1}`, true},
		{`op = unit kg`, `{"op":"=","unit":"kg"}`, true},
		{`owner ada a=1 b=2`, `{"owner":"ada","a=1":"b=2"}`, true},

		{`owner=ada year>2020`, refused, false},
		{`owner=ada or owner=bob`, refused, false},
		{`title=War and Peace year=1869`, refused, false},
		{`owner="ada`, refused, false},
		{`labels=[home, car] year=2026`, refused, false},
		{`url https://example.org/?a=b`, refused, false},
		{"owner=\xff", refused, false},
	} {
		e, stderr := newEnv(), new(strings.Builder)
		e.Err = stderr
		var got []byte
		document, err := parseAttributes(e, []byte(c.typed))
		if err == nil {
			got, err = document.JSON()
		}
		if string(got) != c.want || (stderr.Len() > 0) != c.warns {
			t.Errorf("%s: got %s, %v, %q; want %s", c.typed, got, err, stderr, c.want)
		}
	}
}

// JSON always keeps its meaning, and gets no warning.
func FuzzParseAttributes(f *testing.F) {
	for _, seed := range []string{`a=b c="d"`, `{"a=b": "c=d"}`, `{a=b c=d}`, `"a" =b`, `{"\u003d\"": 1}`} {
		f.Add([]byte(seed))
	}
	e := newEnv()
	f.Fuzz(func(t *testing.T, text []byte) {
		stderr := new(strings.Builder)
		e.Err = stderr
		document, err := parseAttributes(e, text)
		want, errJSON := dust.Parse(text, dust.JSON)
		if errJSON != nil {
			return
		}
		var got []byte
		if err == nil {
			got, err = document.JSON()
		}
		if string(got) != string(dust.AppendJSON(nil, want)) || stderr.Len() > 0 {
			t.Errorf("got %s, %v, %q", got, err, stderr)
		}
	})
}
