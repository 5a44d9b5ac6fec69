package main_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// step is one call, and what every language must answer: JSON, or the status of the error.
//
// A program in testdata/cases gets a database, and a file with a line for each step: the
// operation and its three arguments, divided by tabs. It prints a line for each answer.
type step struct {
	op, a, b, c string
	want        string
}

const (
	digestOfA = `{"#sha256":"ca978112ca1bbdcafac231b39a23dc4da786eff8147c4e72b9807785afee48bb"}`
	digestOfB = `{"#sha256":"3e23e8160039594a33894f6564e1b1348bbd7a0088d42c4acb73eeaed59c009d"}`
	invalid   = "invalid_argument"
)

// ofA returns the attributes of /dir/a.
func ofA(digest, members string) string {
	return `{"stardust/object/name":"a","stardust/object/parent":1,"stardust/object/digest":` + digest + members + `}`
}

// attributeSteps run on casesDatabase, whose last revision is 5.
func attributeSteps() []step {
	nested := func(depth int) string { return strings.Repeat(`{"a":`, depth) + "1" + strings.Repeat("}", depth) }
	sized := func(size int) string { return `{"large":"` + strings.Repeat("x", size) + `"}` }
	const values = `"":"","é😀\"\\\n\u0000<>":[1.5,-9007199254740991,true,null,{}]`
	return []step{
		// attributes PATH REVISION, and patch PATH PATCH EXPECTED.
		{"attributes", "dir/a", "", "", ofA(digestOfA, "")},
		{"attributes", "dir", "", "", `{"stardust/object/name":"dir","stardust/object/parent":0}`},
		{"patch", "dir/a", `{"owner":"ada","shot":{"iso":200,"lens":"35mm"}}`, "3", ofA(digestOfA, `,"owner":"ada","shot":{"iso":200,"lens":"35mm"}`)},
		{"patch", "dir/a", `{"owner":null,"shot":{"iso":null,"at":[1,2]}}`, "6", ofA(digestOfA, `,"shot":{"lens":"35mm","at":[1,2]}`)},
		{"patch", "dir/a", `{"shot":{"at":[3]}}`, "0", ofA(digestOfA, `,"shot":{"lens":"35mm","at":[3]}`)},
		{"patch", "dir/a", `{"shot":null,"my/values":{` + values + `}}`, "8", ofA(digestOfA, `,"my/values":{`+values+`}`)},
		{"patch", "dir/a", `{"my/values":null,"stardust/tags":{"k":"v"}}`, "0", ofA(digestOfA, `,"stardust/tags":{"k":"v"}`)},
		{"patch", "dir/a", `{"stardust/tags":null,"stardust/object/digest":` + digestOfB + `}`, "10", ofA(digestOfB, "")},

		// None of these commits, so the revision stays 11.
		{"patch", "dir/a", `{}`, "11", ofA(digestOfB, "")},
		{"patch", "dir/a", `{"absent":null}`, "11", ofA(digestOfB, "")},
		{"patch", "dir/a", `{"a":1}`, "3", "conflict"},
		{"patch", "dir/a", `{"a":1}`, "-1", invalid},
		{"patch", "dir/a", `{"a":1,"":1}`, "0", invalid},
		{"patch", "dir/a", `{"` + strings.Repeat("n", 4097) + `":1}`, "0", invalid},
		{"patch", "dir/a", `{"a":1,"stardust/object/name":"b"}`, "0", invalid},
		{"patch", "dir/a", `{"stardust/other":1}`, "0", invalid},
		{"patch", "dir/a", `{"stardust/object/digest":null}`, "0", invalid},
		{"patch", "dir/a", `{"stardust/object/digest":{"#sha256":"` + strings.Repeat("0", 64) + `"}}`, "0", "not_found"},
		{"patch", "dir", `{"stardust/object/digest":` + digestOfB + `}`, "0", invalid},
		{"patch", "dir/a", sized(stardust.MaxAttributesSize), "0", invalid},
		{"patch", "dir/a", nested(129), "0", invalid},
		{"patch", "none", `{"a":1}`, "0", "not_found"},
		{"patch", "dir/a/b", `{"a":1}`, "0", invalid},
		{"patch", "/", `{"a":1}`, "0", invalid},
		{"attributes", "/", "", "", invalid},
		{"attributes", "none", "", "", "not_found"},
		{"attributes", "dir/a", "12", "", "not_found"},

		{"attributes", "dir/a", "6", "", ofA(digestOfA, `,"owner":"ada","shot":{"iso":200,"lens":"35mm"}`)},
		{"attributes", "dir/a", "latest", "", ofA(digestOfB, "")},
		{"attributes", "dir/a", "2020-01-01T12:00:00Z", "", ofA(digestOfA, "")},
		{"attributes", "b", "2020-01-01T12:00:00Z", "", "not_found"},
		{"attributes", "dir/a", "2019-12-01", "", "not_found"},
		{"attributes", "dir/a", "01/02/2020", "", invalid},
		{"attributes", "dir/a", "nonsense", "", invalid},
		{"patch", "dir/a", nested(128), "11", ofA(digestOfB, ","+nested(128)[1:len(nested(128))-1])},
		{"patch", "dir/a", `{"a":null}`, "12", ofA(digestOfB, "")},
	}
}

// bindingSteps follow attributeSteps, where there are tags and a local directory.
func bindingSteps(dir string) []step {
	return []step{
		// tag NAME REVISION, untag NAME, tags, import FROM INTO, and export PATH TO REVISION.
		{"tags", "", "", "", `{}`},
		{"tag", "first", "3", "", `null`},
		{"tag", "then", "2020-01-02T12:00:00Z", "", `null`},
		{"tag", "again", "first", "", `null`},
		{"tag", "first", "6", "", `null`},
		{"tag", "12", "3", "", invalid},
		{"tag", "a b", "3", "", invalid},
		{"tag", "future", "999", "", "not_found"},
		{"tags", "", "", "", `{"again":3,"first":6,"then":5}`},
		{"attributes", "dir/a", "again", "", ofA(digestOfA, "")},
		{"untag", "again", "", "", `null`},
		{"untag", "again", "", "", "not_found"},
		{"import", filepath.Join(dir, "none"), "new/place", "", "not_found"},
		{"attributes", "new", "", "", "not_found"},
		{"import", filepath.Join(dir, "in"), "dir/a", "", invalid},
		{"import", filepath.Join(dir, "in"), "new/place", "", `20`},
		{"export", "new/place", filepath.Join(dir, "out"), "", `20`},
		{"export", "dir", filepath.Join(dir, "past"), "then", `1`},
		{"export", "new", filepath.Join(dir, "past"), "then", "not_found"},
	}
}

// casesDatabase makes /dir/a in revision 3 on the first day of 2020, and /b in revision 5 on the second.
func casesDatabase(t *testing.T, dir string) string {
	t.Helper()
	file := filepath.Join(dir, "cases.stardust")
	for i, path := range []string{"dir/a", "b"} {
		db := openWith(t, file, func() time.Time { return time.Date(2020, 1, 1+i, 0, 0, 0, 0, time.UTC) })
		_, err := db.Tree().Put(path, strings.NewReader(filepath.Base(path)), &stardust.PutOptions{Parents: true})
		if err := errors.Join(err, db.Close()); err != nil {
			t.Fatal(err)
		}
	}
	return file
}

func openWith(t *testing.T, file string, now func() time.Time) *stardust.DB {
	t.Helper()
	db, err := stardust.Open(file, &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}, Now: now})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func (s *step) check(t *testing.T, got string) {
	t.Helper()
	var gotValue, wantValue any
	if json.Unmarshal([]byte(got), &gotValue) != nil || json.Unmarshal([]byte(s.want), &wantValue) != nil {
		gotValue, wantValue = got, s.want
	}
	if !reflect.DeepEqual(gotValue, wantValue) {
		t.Errorf("%s %s %.80s %s:\n got %.300s\nwant %.300s", s.op, s.a, s.b, s.c, got, s.want)
	}
}

func (l *library) testCases(t *testing.T) {
	bindings, err := filepath.Abs(filepath.Join("..", "..", "bindings"))
	if err != nil {
		t.Fatal(err)
	}
	env := []string{
		"STARDUST_LIBRARY=" + l.installed("lib/libstardust.so"), "PYTHONDONTWRITEBYTECODE=1",
		"PYTHONPATH=" + filepath.Join(bindings, "python"), "NODE_PATH=" + filepath.Join(bindings, "node"),
	}
	programs := filepath.Join("testdata", "cases")
	t.Run("C", func(t *testing.T) {
		runSteps(t, env, l.compile(t, "cc", "cases", "-std=c23", filepath.Join(programs, "cases.c")))
	})
	t.Run("Python", func(t *testing.T) {
		runSteps(t, env, need.Program(t, need.Python), filepath.Join(programs, "cases.py"))
	})
	t.Run("Node", func(t *testing.T) {
		need.Ask(t, need.Koffi)
		runSteps(t, env, need.Program(t, need.Node), filepath.Join(programs, "cases.js"))
	})
}

func runSteps(t *testing.T, env []string, program string, arguments ...string) {
	t.Helper()
	dir := workDir(t)
	steps := slices.Concat(attributeSteps(), bindingSteps(dir), textSteps(t))
	var lines strings.Builder
	for _, s := range steps {
		fmt.Fprintf(&lines, "%s\t%s\t%s\t%s\n", s.op, s.a, s.b, s.c)
	}
	write(t, filepath.Join(dir, "steps"), lines.String())
	out := runIn(t, ".", env, program, append(arguments, casesDatabase(t, dir), filepath.Join(dir, "steps"))...)
	answers := strings.Split(strings.TrimSuffix(out, "\n"), "\n")
	if len(answers) != len(steps) {
		t.Fatalf("%d answers to %d steps", len(answers), len(steps))
	}
	for i := range steps {
		steps[i].check(t, answers[i])
	}
	if content, err := os.ReadFile(filepath.Join(dir, "past", "a")); string(content) != "a" {
		t.Errorf("the export of an earlier revision has %q: %v", content, err)
	}
}

func TestGoGivesTheAnswersOfTheBindings(t *testing.T) {
	db := openWith(t, casesDatabase(t, t.TempDir()), nil)
	for _, s := range attributeSteps() {
		all, err := stepInGo(db, &s)
		if e, ok := errors.AsType[*stardust.Error](err); ok {
			s.check(t, e.Status.String())
			continue
		}
		text, _ := all.JSON()
		s.check(t, string(text))
	}
}

func stepInGo(db *stardust.DB, s *step) (*stardust.Document, error) {
	if s.op == "patch" {
		patch, err := stardust.Parse([]byte(s.b), stardust.JSON)
		if err != nil {
			return nil, err
		}
		record, err := nodes.Resolve(db.Tree(), s.a)
		if err != nil {
			return nil, err
		}
		expected, _ := strconv.ParseInt(s.c, 10, 64)
		return db.Patch(record.Entity, patch, expected)
	}
	revision, err := history.Resolve(db, cmp.Or(s.b, history.Latest), time.Now())
	if err != nil {
		return nil, err
	}
	past, err := db.AsOf(revision)
	if err != nil {
		return nil, err
	}
	record, err := nodes.Resolve(past.Tree(), s.a)
	if err != nil {
		return nil, err
	}
	return nodes.Attributes(past.Tree(), record.Entity)
}

func TestHTTPGivesTheAnswersOfTheBindings(t *testing.T) {
	handler := api.New(openWith(t, casesDatabase(t, t.TempDir()), nil), nil)
	for _, s := range attributeSteps() {
		method, query, body := http.MethodGet, "?at="+s.b, io.Reader(nil)
		if s.op == "patch" {
			method, query, body = http.MethodPatch, "?expectedRevision="+s.c, bytes.NewBufferString(s.b)
		}
		answer := httptest.NewRecorder()
		handler.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), method, "/v1/attributes/"+strings.Trim(s.a, "/")+query, body))
		got := answer.Body.String()
		if answer.Code != http.StatusOK {
			var problem api.Problem
			_ = json.Unmarshal(answer.Body.Bytes(), &problem) // or the status is empty, and so wrong
			got = problem.Status
		}
		s.check(t, got)
	}
}
