package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// frontEnds has two copies of a database: one for the command line, one for an API.
type frontEnds struct {
	t         *testing.T
	cli, api  string
	apiClient *http.Client
}

func newFrontEnds(t *testing.T) *frontEnds {
	t.Helper()
	dir := t.TempDir()
	f := &frontEnds{t: t, cli: filepath.Join(dir, "cli"), api: filepath.Join(dir, "api")}
	for _, step := range []string{
		"put -p - d/note<the first text", "put -p - d/sub/x<x", "tag v1", "put - d/tmp<second", "mv --replace d/tmp d/note",
		`patch d/note {"color":"red"}`, "mv d/sub d/moved", "rm -r d/moved", "backup " + f.api,
	} {
		f.command(f.cli, step)
	}
	return f
}

// command runs a line, with the text after "<" as its input, and returns its output.
func (f *frontEnds) command(file, line string) string {
	f.t.Helper()
	line, input, _ := strings.Cut(line, "<")
	words := strings.Fields(line)
	e, out := testEnv()
	e.In = strings.NewReader(input)
	if run(f.t.Context(), e, append([]string{words[0], file}, words[1:]...)) != ui.ExitOK {
		f.t.Fatalf("%s: %v", line, e.Err)
	}
	return out.String()
}

// request sends a request to a server of the API's copy.
func (f *frontEnds) request(method, path, body string) string {
	f.t.Helper()
	if f.apiClient == nil {
		f.apiClient = serveSocket(f.t, f.api)
	}
	r, err := http.NewRequestWithContext(f.t.Context(), method, "http://stardust"+path, strings.NewReader(body))
	if err != nil {
		f.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	answer, err := f.apiClient.Do(r)
	if err != nil {
		f.t.Fatal(err)
	}
	defer answer.Body.Close()
	var text bytes.Buffer
	if _, err := text.ReadFrom(answer.Body); err != nil || answer.StatusCode >= 300 {
		f.t.Fatalf("%s %s: %s, %v", method, path, &text, err)
	}
	return text.String()
}

// open opens the API's copy in Go.
func (f *frontEnds) open() *stardust.DB {
	f.t.Helper()
	db, err := stardust.Open(f.api, &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { _ = db.Close() })
	return db
}

// decode reads JSON lines, or one array.
func decode[T any](t *testing.T, text string) (list []T) {
	t.Helper()
	if !strings.HasPrefix(text, "[") {
		text = "[" + strings.ReplaceAll(strings.TrimSpace(text), "\n", ",") + "]"
	}
	if err := json.Unmarshal([]byte(text), &list); err != nil {
		t.Fatal(err)
	}
	return list
}

func agree[T any](t *testing.T, count int, cli, api []T) {
	t.Helper()
	if len(cli) != count || !reflect.DeepEqual(cli, api) {
		t.Errorf("want %d of each:\ncommand line %+v\nAPI          %+v", count, cli, api)
	}
}

type agreedCommit struct {
	Revision int64
	Changes  []struct {
		Action, Path, From, Kind string
		Entity                   int64
	}
}

func (f *frontEnds) commits(file string) []agreedCommit {
	return slices.DeleteFunc(decode[agreedCommit](f.t, f.command(file, "log --json")), func(c agreedCommit) bool { return c.Changes == nil })
}

func TestFrontEndsAgreeOnWhatACommitChanged(t *testing.T) {
	need.NotOnWindows(t, "serve refuses --socket there")
	f := newFrontEnds(t)
	api := decode[agreedCommit](t, f.request("GET", "/v1/commits/", ""))
	slices.Reverse(api)
	agree(t, 9, f.commits(f.cli), api)
}

func TestFrontEndsAgreeOnVersions(t *testing.T) {
	need.NotOnWindows(t, "serve refuses --socket there")
	type version struct {
		Path                           string
		Entity, Revision, Since, Until int64
		Removed                        bool
	}
	f := newFrontEnds(t)
	for _, c := range []struct {
		line, path string
		count      int
	}{{"d/note", "d/note", 3}, {"d/note --entity", "d/note?entity=true", 3}, {"d/moved/x", "d/moved/x", 1}} {
		agree(t, c.count, decode[version](t, f.command(f.cli, "log --json "+c.line)), decode[version](t, f.request("GET", "/v1/history/"+c.path, "")))
	}
}

func TestFrontEndsAgreeOnRestoreAndRemoval(t *testing.T) {
	need.NotOnWindows(t, "serve refuses --socket there")
	f := newFrontEnds(t)
	tagged := f.commits(f.cli)[3].Revision
	f.command(f.cli, "restore d --at v1 --to copy")
	f.request("POST", "/v1/copy", fmt.Sprintf(`{"from": "d", "at": %d, "to": "copy"}`, tagged))
	f.command(f.cli, "restore d/sub --at v1")
	f.request("POST", "/v1/copy", fmt.Sprintf(`{"from": "d/sub", "at": %d, "to": "d/sub"}`, tagged))
	f.command(f.cli, "restore d --at v1")
	f.request("POST", "/v1/copy", fmt.Sprintf(`{"from": "d", "at": %d, "to": "d", "replace": true}`, tagged))
	f.command(f.cli, "rm -r copy d/sub")
	f.request("POST", "/v1/remove", `{"paths": ["copy", "d/sub"], "recursive": true}`)
	agree(t, 13, f.commits(f.cli), f.commits(f.api))
}

func TestFrontEndsAgreeOnNamesOfRevisions(t *testing.T) {
	need.NotOnWindows(t, "serve refuses --socket there")
	f := newFrontEnds(t)
	times := decode[struct{ Time string }](t, f.command(f.cli, "log --json"))
	for name, want := range map[string]string{"v1": "the first text", "4": "the first text", times[1].Time: "the first text", "latest": "second", "today": "second"} {
		cli, api := f.command(f.cli, "cat d/note --at "+name), f.request("GET", "/v1/files/d/note?at="+url.QueryEscape(name), "")
		if cli != want || api != want {
			t.Errorf("at %s: %q and %q, want %q", name, cli, api, want)
		}
	}
}

func TestFrontEndsAgreeOnDifferences(t *testing.T) {
	type line struct {
		Change     history.Action
		Path       string
		Attributes []string
	}
	f := newFrontEnds(t)
	db := f.open()
	unpatched := f.commits(f.cli)[5].Revision
	then, err := db.AsOf(unpatched)
	if err != nil {
		t.Fatal(err)
	}
	differences, err := history.Diff(then.Tree(), db.Tree(), "")
	if err != nil {
		t.Fatal(err)
	}
	var api []line
	for _, d := range differences {
		api = append(api, line{d.Action, d.Path(), d.Attributes})
	}
	agree(t, 3, decode[line](t, f.command(f.cli, fmt.Sprint("diff --json ", unpatched))), api)
	if text := f.command(f.cli, fmt.Sprint("diff ", unpatched)); !strings.HasPrefix(text, "= /d/note  (6)  color\n") {
		t.Errorf("diff does not name the attribute: %q", text)
	}
}

func TestFrontEndsAgreeOnHealAndRepair(t *testing.T) {
	need.SlowUnderWine(t)
	f := newFrontEnds(t)
	backup := f.cli + ".backup"
	f.command(f.cli, "backup "+backup)
	rewrite := func(change func([]byte) []byte) {
		for _, file := range []string{f.cli, f.api} {
			data, err := os.ReadFile(file)
			if err != nil || os.WriteFile(file, change(data), 0o600) != nil {
				t.Fatal(err)
			}
		}
	}
	rewrite(func(data []byte) []byte {
		clear(data[:8192])
		return bytes.Replace(data, []byte("the first text"), []byte("the worst text"), 1)
	})
	e, _ := testEnv()
	code := run(t.Context(), e, []string{"check", "--repair", f.cli})
	if report, err := stardust.Repair(t.Context(), f.api, nil); err != nil || report.Lossless() || code != ui.ExitFailed {
		t.Fatalf("exit code %d; %+v, %v", code, report, err)
	}
	cli := f.commits(f.cli)
	agree(t, max(1, len(cli)), cli, f.commits(f.api))

	rewrite(func(data []byte) []byte { return bytes.Replace(data, []byte("second"), []byte("sekond"), 1) })
	other, err := stardust.Open(backup, &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}, ReadOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	report, err := f.open().Heal(t.Context(), &stardust.HealOptions{Database: other})
	if said := f.command(f.cli, "heal --from "+backup); err != nil || report.Damaged != 1 || !strings.HasPrefix(said, "Healed 1 payload of 1 ") {
		t.Errorf("%q; %+v, %v", said, report, err)
	}
	agree(t, 1, []string{f.command(f.cli, "cat d/note")}, []string{f.command(f.api, "cat d/note")})
}

func TestTreesTooLargeForOneCommitAreRemovedInParts(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	f := newFrontEnds(t)
	f.command(f.cli, "mkdir -p d/a/b/c/d d/e keep")
	db, tree, err := stardust.OpenTree(f.cli, nil)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(err)
	names := make(map[string]int)
	for i := range 240 {
		names[fmt.Sprintf("%04000d", i)] = 1
	}
	text, _ := json.Marshal(names)
	attributes, err := stardust.Parse(text, stardust.JSON)
	must(err)
	for i := range 40 {
		_, err := tree.WriteFile(fmt.Sprint("d/a/", i), nil, &stardust.PutOptions{Attributes: attributes})
		must(err)
	}
	must(db.Close())
	e, _ := testEnv()
	exit := run(t.Context(), e, []string{"rm", f.cli, "-r", "d", "d/a"})
	if exit != ui.ExitOK || !strings.Contains(fmt.Sprint(e.Err), "too much for one commit, so it took 2") {
		t.Errorf("exit %d, and it says %q", exit, e.Err)
	}
	if got := f.command(f.cli, "ls"); got != "keep/\n" {
		t.Errorf("left: %q", got)
	}
}
