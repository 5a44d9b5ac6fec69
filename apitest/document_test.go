package apitest

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/need"
)

const fileRecord = `{"entity":1,"parent":0,"revision":2,"name":"hello.txt","kind":"file","size":14,` +
	`"digest":{"#sha256":"95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb"}}`

var (
	_ fmt.Stringer           = (*stardust.Document)(nil)
	_ json.Marshaler         = (*stardust.Document)(nil)
	_ encoding.TextMarshaler = (*stardust.Document)(nil)
)

func mustParse(t testing.TB, text string, format stardust.Format) *stardust.Document {
	t.Helper()
	d, err := stardust.Parse([]byte(text), format)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = d.Close() })
	return d
}

// A document converts to both formats, preserving its order.
func TestDocumentConvertsToBothFormats(t *testing.T) {
	d := mustParse(t, fileRecord, stardust.JSON)
	const asDUST = `{entity 1 parent 0 revision 2 name hello.txt kind file size 14 digest ` +
		`{#sha256 "95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb"}}`
	const indented = `{
  "entity": 1,
  "parent": 0,
  "revision": 2,
  "name": "hello.txt",
  "kind": "file",
  "size": 14,
  "digest": {
    "#sha256": "95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb"
  }
}`
	for name, c := range map[string]struct {
		print func() ([]byte, error)
		want  string
	}{
		"JSON":        {d.JSON, fileRecord},
		"DUST":        {d.DUST, asDUST},
		"Indent":      {d.Indent, indented},
		"MarshalJSON": {d.MarshalJSON, fileRecord},
		"MarshalText": {d.MarshalText, asDUST},
		"String":      {func() ([]byte, error) { return []byte(d.String()), nil }, asDUST},
		"json.Marshal": {func() ([]byte, error) {
			return json.Marshal(d)
		}, fileRecord},
	} {
		if got, err := c.print(); err != nil || string(got) != c.want {
			t.Errorf("%s: %s, %v; want %s", name, got, err, c.want)
		}
	}
	again := mustParse(t, asDUST, stardust.DUST)
	if got, err := again.JSON(); err != nil || string(got) != fileRecord {
		t.Errorf("back from DUST: %s, %v", got, err)
	}
}

// One caller's changes to the returned bytes are not visible to another.
func TestPrintedBytesAreTheCallersOwn(t *testing.T) {
	d := mustParse(t, `[a b]`, stardust.DUST)
	first, err := d.JSON()
	if err != nil {
		t.Fatal(err)
	}
	clear(first)
	if second, err := d.JSON(); err != nil || string(second) != `["a","b"]` {
		t.Errorf("got %s, %v", second, err)
	}
}

// methods calls every method of a document that can fail.
func methods(d *stardust.Document) map[string]error {
	errs := map[string]error{}
	_, errs["JSON"] = d.JSON()
	_, errs["Indent"] = d.Indent()
	_, errs["DUST"] = d.DUST()
	_, errs["MarshalJSON"] = d.MarshalJSON()
	_, errs["MarshalText"] = d.MarshalText()
	var v any
	errs["Decode"] = d.Decode(&v)
	return errs
}

// After Close, and on a nil document, every method reports closed.
func TestDocumentReportsClosedAfterClose(t *testing.T) {
	closed := mustParse(t, `{a 1}`, stardust.DUST)
	for name, err := range methods(closed) {
		if err != nil {
			t.Errorf("%s of an open document: %v", name, err)
		}
	}
	for range 2 {
		if err := closed.Close(); err != nil {
			t.Errorf("Close: %v", err)
		}
	}
	var none *stardust.Document
	if err := none.Close(); err != nil {
		t.Errorf("Close of a nil document: %v", err)
	}
	for what, d := range map[string]*stardust.Document{"closed": closed, "nil": none, "zero but closed": closedZero(t)} {
		for name, err := range methods(d) {
			var e *stardust.Error
			if !errors.Is(err, stardust.StatusClosed) || !errors.Is(err, fs.ErrClosed) || !errors.As(err, &e) {
				t.Errorf("%s of a %s document: %v, want closed", name, what, err)
			} else if !strings.HasPrefix(e.Op, "document.") {
				t.Errorf("%s of a %s document: the error names the operation %q", name, what, e.Op)
			}
		}
	}
	if got := closed.String() + none.String(); got != "(closed document)(nil document)" {
		t.Errorf("String: %s", got)
	}
}

// The zero Document is null and closes like any other.
func closedZero(t *testing.T) *stardust.Document {
	var d stardust.Document
	if text, err := d.JSON(); err != nil || string(text) != "null" {
		t.Errorf("the zero document is %s, %v", text, err)
	}
	_ = d.Close()
	return &d
}

// Many goroutines may use and close one document; each call sees all of it or
// that it is closed.
func TestDocumentIsSafeForConcurrentUse(t *testing.T) {
	d := mustParse(t, fileRecord, stardust.JSON)
	var wait sync.WaitGroup
	for i := range 8 {
		wait.Go(func() {
			for range 200 {
				text, err := d.JSON()
				if err != nil && !errors.Is(err, stardust.StatusClosed) || err == nil && string(text) != fileRecord {
					t.Errorf("got %s, %v", text, err)
				}
				for name, err := range methods(d) {
					if err != nil && !errors.Is(err, stardust.StatusClosed) {
						t.Errorf("%s: %v", name, err)
					}
				}
			}
			if i == 3 {
				_ = d.Close()
			}
		})
	}
	wait.Wait()
}

type decodedRecord struct {
	Entity  int64             `json:"entity"`
	Name    string            `json:"name"`
	Size    *uint64           `json:"size"`
	Digest  map[string]string `json:"digest"`
	Missing string            `json:"missing"`
}

// A record decodes into a struct with json tags.
func TestDocumentDecodesIntoStructs(t *testing.T) {
	size := uint64(14)
	want := decodedRecord{
		Entity: 1, Name: "hello.txt", Size: &size, Missing: "kept",
		Digest: map[string]string{"#sha256": "95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb"},
	}
	got := decodedRecord{Missing: "kept"}
	if err := mustParse(t, fileRecord, stardust.JSON).Decode(&got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	var list []struct{ Name string }
	if err := mustParse(t, `[{name a} {name b}]`, stardust.DUST).Decode(&list); err != nil || len(list) != 2 || list[1].Name != "b" {
		t.Errorf("got %+v, %v", list, err)
	}
}

// No integer loses precision by passing through a float64.
func TestDecodeKeepsIntegersExact(t *testing.T) {
	const text = `[9223372036854775807 -9223372036854775808 9007199254740993]`
	d := mustParse(t, text, stardust.DUST)
	var ints []int64
	if err := d.Decode(&ints); err != nil || !reflect.DeepEqual(ints, []int64{math.MaxInt64, math.MinInt64, 9007199254740993}) {
		t.Errorf("got %v, %v", ints, err)
	}
	var unsigned uint64
	if err := mustParse(t, `18446744073709551615`, stardust.DUST).Decode(&unsigned); err != nil || unsigned != math.MaxUint64 {
		t.Errorf("got %v, %v", unsigned, err)
	}
}

// A number decoded into an interface is a json.Number with the original digits.
func TestDecodeIntoAnyKeepsDigits(t *testing.T) {
	var got any
	d := mustParse(t, `{i 9007199254740993 x 1.50 big 1e400 list [true null word {}]}`, stardust.DUST)
	if err := d.Decode(&got); err != nil {
		t.Fatal(err)
	}
	want := map[string]any{
		"i": json.Number("9007199254740993"), "x": json.Number("1.50"), "big": json.Number("1e400"),
		"list": []any{true, nil, "word", map[string]any{}},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}

// A value that does not fit the Go type yields an invalid_argument error naming the field.
func TestDecodeNamesWhatDoesNotFit(t *testing.T) {
	d := mustParse(t, `{entity 1.5 name [] size -1}`, stardust.DUST)
	var (
		fraction struct {
			Entity int `json:"entity"`
		}
		text struct {
			Name string `json:"name"`
		}
		negative struct {
			Size uint8 `json:"size"`
		}
	)
	for _, c := range []struct {
		target any
		want   string
	}{
		{&fraction, ".entity of type int"},
		{&text, ".name of type string"},
		{&negative, ".size of type uint8"},
		{&[]int{}, "an object does not fit into *[]int"},
		{new(string), "an object does not fit into *string"},
		{nil, "nil"},
		{decodedRecord{}, "non-pointer"},
		{(*decodedRecord)(nil), "nil"},
		{new(chan int), "chan int"},
	} {
		err := d.Decode(c.target)
		if !errors.Is(err, stardust.StatusInvalidArgument) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("into %T: %v, want invalid_argument with %q", c.target, err, c.want)
		}
	}
}

// A text that breaks the rules is invalid_argument, and the message names the
// format, line, column and what was expected.
func TestParseNamesLineAndColumn(t *testing.T) {
	for _, c := range []struct {
		text   string
		format stardust.Format
		want   string
	}{
		{"{name\n  }", stardust.DUST, `DUST text: line 2, column 3: expected a value for the key "name", found }`},
		{"{name: 1}", stardust.JSON, `JSON text: line 1, column 2: expected a key in quotes or }, found "name"`},
		{"", stardust.JSON, "line 1, column 1: expected a value"},
		{"a 1 a 2", stardust.DUST, `line 1, column 5: the key "a" appears twice`},
		{"\"\xff\"", stardust.DUST, "line 1, column 2: the byte 0xff is not valid UTF-8"},
		{strings.Repeat("[", 1<<20), stardust.DUST, "line 1, column 129: objects and arrays are nested more than 128"},
		{"{}", stardust.Format(9), "format 9 is unknown; expected stardust.DUST or stardust.JSON"},
		{"{}", stardust.Format(-1), "format -1 is unknown"},
	} {
		d, err := stardust.Parse([]byte(c.text), c.format)
		var e *stardust.Error
		if d != nil || !errors.Is(err, stardust.StatusInvalidArgument) || !errors.As(err, &e) {
			t.Errorf("%.20q: %v, %v; want invalid_argument", c.text, d, err)
			continue
		}
		if e.Op != "parse" || !strings.Contains(e.Message, c.want) {
			t.Errorf("%.20q: op %q, message %q; want %q", c.text, e.Op, e.Message, c.want)
		}
	}
}

// Requests of the twelve operations parse as expected.
func TestParseReadsTheRequestsOfTheSpec(t *testing.T) {
	need.Also32Bit(t)
	const digest = "95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb"
	for text, want := range map[string]string{
		`[{name hello.txt digest {#sha256 "` + digest + `"}}]`: `[{"name":"hello.txt","digest":{"#sha256":"` + digest + `"}}]`,
		`[{name hello.txt digest {#sha256 ` + digest + `}}]`:   `[{"name":"hello.txt","digest":{"#sha256":"` + digest + `"}}]`,
		`[{name notes} {name drafts under 1}]`:                 `[{"name":"notes"},{"name":"drafts","under":1}]`,
		`plugins {objects {}}`:                                 `{"plugins":{"objects":{}}}`,
	} {
		if got, err := mustParse(t, text, stardust.DUST).JSON(); err != nil || string(got) != want {
			t.Errorf("%s is %s, %v; want %s", text, got, err, want)
		}
	}
}

func TestABadDigestInJSONIsAnInvalidArgument(t *testing.T) {
	for _, text := range []string{`"xyz"`, `12`, `{"#md5":"00"}`, `{"#sha256":"00"}`} {
		err := json.Unmarshal([]byte(text), new(stardust.Digest))
		if statusOf(err) != stardust.StatusInvalidArgument || !errors.Is(err, stardust.StatusInvalidArgument) {
			t.Errorf("%s: %v", text, err)
		}
	}
}
