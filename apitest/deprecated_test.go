//nolint:staticcheck // these tests exist to call what is deprecated
package apitest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
)

// outcome is a call's results as one value.
func outcome(results ...any) []any { return results }

func yielded[T any](items iter.Seq2[T, error]) (all []any) {
	for item, err := range items {
		all = append(all, item, err)
	}
	return all
}

func TestDeprecatedReadsAnswerAsTheTreeDoes(t *testing.T) {
	db := open(t)
	old, tree := db.Objects(), db.Tree()
	stream, err := old.Upload()
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	if _, err := io.WriteString(stream, "hello"); err != nil {
		t.Fatal(err)
	}
	published, err := stream.FinishPayload()
	if err != nil || published != (stardust.Published{Digest: digestOf([]byte("hello")), Size: 5}) {
		t.Fatalf("FinishPayload: %+v, %v", published, err)
	}
	create(t, db, fmt.Sprintf(`[{name notes} {name hello.txt under 1 digest {#sha256 "%v"}}]`, published.Digest))

	for name, pair := range map[string][2][]any{
		"Record":       {outcome(old.Record(2)), outcome(tree.Get(2))},
		"LookupRecord": {outcome(old.LookupRecord(1, "hello.txt")), outcome(tree.Lookup(1, "hello.txt"))},
		"PathNames":    {outcome(old.PathNames(2)), {[]string{"notes", "hello.txt"}, nil}},
		"Versions":     {outcome(old.Versions(2)), outcome(tree.History(2))},
		"Resolve":      {outcome(old.Resolve("/notes/hello.txt")), outcome(tree.Get(2))},
		"List":         {yielded(old.List(1)), outcome(tree.Get(2))},
		"Walk":         {yielded(old.Walk(1)), yielded(tree.Walk(1))},
		"Chunks":       {yielded(old.Chunks(published.Digest)), yielded(tree.Chunks(published.Digest))},
		"FS":           {outcome(fs.ReadFile(old.FS(), "notes/hello.txt")), {[]byte("hello"), nil}},
	} {
		if got, want := pair[0], pair[1]; !reflect.DeepEqual(got, want) || got[1] != nil {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
	reader, err := old.OpenDigest(published.Digest)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	if text, err := io.ReadAll(reader); string(text) != "hello" || err != nil {
		t.Errorf("OpenDigest: %q, %v", text, err)
	}
}

func TestDeprecatedTransfersTakeTheirOptionsAndSkipLinks(t *testing.T) {
	old := open(t).Objects()
	var files int64
	var problems []string
	options := &stardust.TransferOptions{
		Progress: func(p stardust.Progress) { files = p.Files },
		Problem:  func(p stardust.Problem) { problems = append(problems, p.Path) },
	}
	from := fstest.MapFS{"a": {Data: []byte("stored")}, "link": {Data: []byte("a"), Mode: fs.ModeSymlink}}
	report, err := old.Import(t.Context(), from, 0, options)
	if err != nil || report.Created != 1 || report.Skipped != 1 || files == 0 || fmt.Sprint(problems) != "[link]" {
		t.Fatalf("import: %+v, %v; told of %d files and %q", report, err, files, problems)
	}

	to := t.TempDir()
	if err := os.WriteFile(filepath.Join(to, "a"), []byte("local"), 0o666); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"local", "stored"} {
		options.Replace = want == "stored"
		if _, err := toItsEnd(old.Export(t.Context(), 0, to, options)); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(filepath.Join(to, "a")); string(got) != want {
			t.Errorf("Replace %v leaves %q, %v", options.Replace, got, err)
		}
	}
	if fmt.Sprint(problems) != "[link a]" {
		t.Errorf("told of %q", problems)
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
