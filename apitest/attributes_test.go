package apitest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// TestPatchIsRFC7396 runs the test cases in appendix A of the RFC, each as the value of
// one attribute. A patch that is not an object replaces or removes the attribute
// itself.
func TestPatchIsRFC7396(t *testing.T) {
	for _, c := range []struct{ original, patch, result string }{
		{`{"a":"b"}`, `{"a":"c"}`, `{"a":"c"}`},
		{`{"a":"b"}`, `{"b":"c"}`, `{"a":"b","b":"c"}`},
		{`{"a":"b"}`, `{"a":null}`, `{}`},
		{`{"a":"b","b":"c"}`, `{"a":null}`, `{"b":"c"}`},
		{`{"a":["b"]}`, `{"a":"c"}`, `{"a":"c"}`},
		{`{"a":"c"}`, `{"a":["b"]}`, `{"a":["b"]}`},
		{`{"a":{"b":"c"}}`, `{"a":{"b":"d","c":null}}`, `{"a":{"b":"d"}}`},
		{`{"a":[{"b":"c"}]}`, `{"a":[1]}`, `{"a":[1]}`},
		{`["a","b"]`, `["c","d"]`, `["c","d"]`},
		{`{"a":"b"}`, `["c"]`, `["c"]`},
		{`{"a":"foo"}`, `null`, ``},
		{`{"a":"foo"}`, `"bar"`, `"bar"`},
		{`{"e":null}`, `{"a":1}`, `{"a":1}`}, // an object patch never stores a null
		{`[1,2]`, `{"a":"b","c":null}`, `{"a":"b"}`},
		{`{}`, `{"a":{"bb":{"ccc":null}}}`, `{"a":{"bb":{}}}`},
	} {
		db := openFast(t, withObjects())
		entity := create(t, db, `[{name n}]`)[0].Entity
		patch := func(text string) string {
			got, err := db.Patch(entity, parse(t, `{"x":`+text+`}`), 0)
			if err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			attributes, err := got.JSON()
			if err != nil {
				t.Fatal(err)
			}
			_, value, found := strings.Cut(string(attributes), `"x":`)
			if !found {
				return ""
			}
			return strings.TrimSuffix(value, "}")
		}
		patch(c.original)
		if got := patch(c.patch); got != c.result {
			t.Errorf("%s patched with %s is %s, want %s", c.original, c.patch, got, c.result)
		}
	}
}

func TestPatchRefusesWhatItMayNotWrite(t *testing.T) {
	f := newFixture(t)
	digest := `{#sha256 ` + f.other.String() + `}`
	_, err := f.db.Patch(f.dir, parse(t, `{"stardust/object/digest" `+digest+`}`), 0)
	wantStatus(t, "content for a directory", err, stardust.StatusInvalidArgument, stardust.CodeIsDirectory)
	for _, c := range []struct {
		entity int64
		patch  string
		status stardust.Status
		names  string // what the message must contain
	}{
		{f.file, `[1]`, stardust.StatusInvalidArgument, "array"},
		{f.file, `{"stardust/object/name" x}`, stardust.StatusInvalidArgument, "stardust/object/name"},
		{f.file, `{"stardust/object/parent" 0}`, stardust.StatusInvalidArgument, "stardust/object/parent"},
		{f.file, `{"stardust/other" 0}`, stardust.StatusInvalidArgument, "stardust/other"},
		{f.file, `{"stardust/object/digest" null}`, stardust.StatusInvalidArgument, "stardust/object/digest"},
		{f.file, `{"stardust/object/digest" 12}`, stardust.StatusInvalidArgument, "stardust/object/digest"},
		{f.file, `{"stardust/object/digest" {#sha256 12}}`, stardust.StatusInvalidArgument, "stardust/object/digest"},
		{f.file, `{"" 1}`, stardust.StatusInvalidArgument, "attribute"},
		{f.file, `{"` + strings.Repeat("a", 4097) + `" 1}`, stardust.StatusInvalidArgument, "4096"},
		{0, `{a 1}`, stardust.StatusInvalidArgument, "entity"},
		{999, `{a 1}`, stardust.StatusNotFound, "999"},
	} {
		_, err := f.db.Patch(c.entity, parse(t, c.patch), 0)
		wantStatus(t, c.patch[:min(len(c.patch), 60)], err, c.status, "")
		if err != nil && !strings.Contains(err.Error(), c.names) {
			t.Errorf("%.60s: %v does not name %s", c.patch, err, c.names)
		}
	}
	_, err = f.db.Patch(f.file, parse(t, `{a 1}`), -1)
	wantStatus(t, "negative revision", err, stardust.StatusInvalidArgument, "")
	_, err = f.db.Patch(f.file, nil, 0)
	wantStatus(t, "no document", err, stardust.StatusClosed, "")
	if next := create(t, f.db, `[{name next}]`)[0]; next.Entity != 6 {
		t.Errorf("a refused patch took an id: the next entity is %d", next.Entity)
	}
}

func TestAttributesGoWithTheirNode(t *testing.T) {
	f := newFixture(t)
	if _, err := f.db.Patch(f.empty, parse(t, `{color red size {w 1 h 2}}`), 0); err != nil {
		t.Fatal(err)
	}
	got, err := nodes.LatestAttributes(f.db, f.empty)
	want := `{"color":"red","size":{"w":1,"h":2},"stardust/object/name":"empty","stardust/object/parent":0}`
	if text, _ := got.JSON(); err != nil || string(text) != want {
		t.Errorf("%s, %v, want %s", text, err, want)
	}
	if err := f.objects.Remove(f.empty, 0); err != nil {
		t.Fatal(err)
	}
	_, err = nodes.LatestAttributes(f.db, f.empty)
	wantStatus(t, "attributes of a removed node", err, stardust.StatusNotFound, "")
	wantClean(t, f.db)
}

// TestAttributesHaveALimit fills an entity's attributes exactly to the limit.
func TestAttributesHaveALimit(t *testing.T) {
	need.SlowUnderWine(t)
	need.NoRace(t)
	db := open(t)
	create(t, db, `[{name d}]`)
	full := fmt.Sprintf(`{a "%s"}`, strings.Repeat("x", stardust.MaxAttributesSize-3))
	after, err := db.Patch(1, parse(t, full), 0)
	if err != nil {
		t.Fatal(err)
	}
	now, err := nodes.LatestAttributes(db, 1)
	if err != nil || now.String() != after.String() {
		t.Errorf("Attributes differs from what Patch returned: %v", err)
	}
	before, err := db.Tree().Get(1)
	if err != nil {
		t.Fatal(err)
	}
	for _, more := range []string{`{b 1}`, fmt.Sprintf(`{a "%s"}`, strings.Repeat("x", stardust.MaxAttributesSize-2))} {
		if _, err := db.Patch(1, parse(t, more), 0); !errors.Is(err, stardust.StatusInvalidArgument) {
			t.Errorf("%.10s: %v", more, err)
		}
	}
	if r, err := db.Tree().Get(1); err != nil || r.Revision != before.Revision {
		t.Errorf("%+v, %v", r, err)
	}
	if _, err := db.Patch(1, parse(t, `{a null b 1}`), 0); err != nil {
		t.Errorf("a smaller one: %v", err)
	}
	var many bytes.Buffer
	many.WriteString("{")
	for i := range 100_000 {
		fmt.Fprintf(&many, "%d 1 ", i) // these names sort just before the large value
	}
	many.WriteString("}")
	if _, err := db.Patch(1, parse(t, many.String()), 0); err != nil {
		t.Errorf("many small ones: %v", err)
	}
	if err := db.Objects().Remove(1, 0); err != nil {
		t.Errorf("remove: %v", err)
	}
	for _, err := range db.Tree().Commits(0) {
		if err != nil {
			t.Error(err)
		}
	}
	if report, err := db.Check(t.Context(), nil); err != nil || report.Damaged != 0 {
		t.Errorf("%+v, %v", report, err)
	}
}

// A long past is read by seeking, and a short one by scanning.
func TestEachRevisionHasItsAttributesAmongMany(t *testing.T) {
	db := open(t)
	var records []stardust.Record
	for i := range 30 {
		attributes := parse(t, fmt.Sprintf("{a %d ab %d b 0}", i, i/7))
		record, err := db.Tree().Put("f", strings.NewReader("same"), &stardust.PutOptions{Attributes: attributes})
		if err != nil {
			t.Fatal(err)
		}
		records = append(records, record)
	}
	for i, record := range records {
		then, err := db.AsOf(record.Revision)
		if err != nil {
			t.Fatal(err)
		}
		attributes, err := nodes.Attributes(then.Tree(), record.Entity)
		if err != nil {
			t.Fatal(err)
		}
		got, err := attributes.JSON()
		want := fmt.Sprintf(`{"a":%d,"ab":%d,"b":0,"stardust/`, i, i/7)
		if err != nil || !strings.HasPrefix(strings.Join(strings.Fields(string(got)), ""), want) {
			t.Errorf("version %d has %s (%v), want %s…", i, got, err, want)
		}
	}
}

func TestAttributesAreGivenAsGoValuesAndReadAsAMap(t *testing.T) {
	tree := open(t).Tree()
	type labels struct {
		Owner string `json:"owner"`
	}
	_, err := tree.WriteFile("/a", nil, &stardust.PutOptions{Attributes: stardust.Attributes{"size": int64(math.MaxInt64), "draft": true}})
	kit.Must(t, err, errorOf(tree.Patch("/a", labels{"ada"}, nil)), errorOf(tree.Patch("/a", stardust.Attributes(nil), nil)))
	kit.Must(t, errorOf(tree.Atomically(func(b *stardust.Batch) error { return b.Patch("/a", stardust.Attributes{"draft": nil}, nil) })))
	all, err := tree.Attributes("/a")
	kit.Must(t, err)
	got := all.Map()
	if _, isDraft := got["draft"]; isDraft || got["owner"] != "ada" || got["size"] != json.Number("9223372036854775807") {
		t.Errorf("the attributes are %v", got)
	}

	for _, bad := range []any{[]int{1}, "text", stardust.Attributes{"n": math.NaN()}, stardust.Attributes{"stardust/object/name": "b"}} {
		_, errPut := tree.WriteFile("/a", []byte("new"), &stardust.PutOptions{Attributes: bad})
		_, errPatch := tree.Patch("/a", bad, nil)
		if statusOf(errPut) != stardust.StatusInvalidArgument || statusOf(errPatch) != stardust.StatusInvalidArgument {
			t.Errorf("%v: %v, and %v", bad, errPut, errPatch)
		}
	}
}

func TestAPatchInABatchChecksItsExpectedEntity(t *testing.T) {
	tree := open(t).Tree()
	file, err := tree.WriteFile("/a", nil, nil)
	kit.Must(t, err)
	for entity, want := range map[int64]string{file.Entity + 1: stardust.CodeStaleRevision, file.Entity: ""} {
		b := tree.NewBatch(nil)
		_ = b.Patch("/a", stardust.Attributes{}, &stardust.PatchOptions{ExpectedRevision: file.Revision, ExpectedEntity: entity})
		if _, err := b.Commit(); codeOf(err) != want || (err == nil) != (want == "") {
			t.Errorf("expecting entity %d: %v", entity, err)
		}
	}
}
