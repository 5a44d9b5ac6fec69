package programs

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/query"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func withAttributes(t *testing.T, text string) *stardust.PutOptions {
	t.Helper()
	document, err := stardust.Parse([]byte(text), stardust.DUST)
	ok(t, err)
	return &stardust.PutOptions{Parents: true, Attributes: document}
}

// putAll stores empty files in one commit. Its arguments are paths, each followed by its attributes.
func putAll(t *testing.T, tree stardust.Tree, pairs ...string) {
	t.Helper()
	ok(t, errorOf(tree.Transact(func(b *stardust.Batch) error {
		for pair := range slices.Chunk(pairs, 2) {
			ok(t, b.WriteFile(pair[0], nil, withAttributes(t, pair[1])))
		}
		return nil
	})))
}

func findAll(in finder, path string, filter stardust.Filter, options *stardust.FindOptions) (matches []stardust.Match, _ error) {
	for match, err := range in.Find(path, filter, options) {
		if err != nil {
			return matches, err
		}
		matches = append(matches, match)
	}
	return matches, nil
}

func wantFound(t *testing.T, in finder, filter stardust.Filter, options *stardust.FindOptions, want string) []stardust.Match {
	t.Helper()
	matches, err := findAll(in, "/", filter, options)
	var paths []string
	for _, match := range matches {
		paths = append(paths, match.Path)
	}
	if err != nil || strings.Join(paths, " ") != want {
		t.Errorf("%v %+v: found %q, %v; want %q", filter, options, paths, err, want)
	}
	return matches
}

func TestTypedConditionsFindWhatAPersonMeans(t *testing.T) {
	t.Parallel()
	_, tree := openAt(t, newPath(t), nil)
	putAll(t, tree, "/number", `year 2020, paid true, labels [a b]`, "/text", `year "2020", paid "true", labels [a]`,
		"/later", `year 2021.5, title "a=b c", scan {dpi 300}`)
	for typed, want := range map[string]string{
		`year=2020`: "/number /text", `year="2020"`: "/text", `year = 2020.0`: "/number", `paid=true`: "/number /text",
		`year>=2020`: "/later /number /text", `year>2020;year<2022`: "/later", `year<="2020"`: "/text", `labels=a;labels=b`: "/number",
		`title=a=b c`: "/later", `{scan {dpi {$gt 100}}}`: "/later", `scan.dpi=300`: "/later",
	} {
		wantFound(t, tree, nil, &stardust.FindOptions{Where: strings.Split(typed, ";")}, want)
	}
}

func TestOptionsSelectByRecordAndPath(t *testing.T) {
	t.Parallel()
	_, tree := openAt(t, newPath(t), nil)
	first := write(t, tree, "/src/Main.go", "12345")
	ok(t, errorOf(tree.WriteFile("/src/link", []byte("Main.go"), &stardust.PutOptions{File: &stardust.FileAttributes{Symlink: true}})))
	wantFound(t, tree, nil, &stardust.FindOptions{Name: "main.*"}, "")
	wantFound(t, tree, nil, &stardust.FindOptions{IName: "main.*"}, "/src/Main.go")
	wantFound(t, tree, nil, &stardust.FindOptions{Path: "**/l*"}, "/src/link")
	wantFound(t, tree, nil, &stardust.FindOptions{Kind: "symlink"}, "/src/link")
	wantFound(t, tree, nil, &stardust.FindOptions{Kind: "directory"}, "/src")
	wantFound(t, tree, nil, &stardust.FindOptions{MaxSize: new(int64(5))}, "/src/Main.go")
	wantFound(t, tree, nil, &stardust.FindOptions{Digest: strings.ToUpper(first.Digest.String())}, "/src/Main.go")
	found := wantFound(t, tree, nil, &stardust.FindOptions{Since: first.Revision, OmitAttributes: true}, "/src/link")
	if found[0].Attributes != nil {
		t.Errorf("the attributes are %v", found[0].Attributes)
	}
}

func TestAPatternFindsItsPathsFromAnyStart(t *testing.T) {
	t.Parallel()
	_, tree := openAt(t, newPath(t), nil)
	putAll(t, tree, "/a/b/x", "", "/a/c/x", "", "/b/x", "", "/Cafe\u0301/b/x", "")
	for pattern, want := range map[string]string{
		"/a/b/*": "/a/b/x", "a/*/x": "/a/b/x /a/c/x", "*/b/x": "/Cafe\u0301/b/x /a/b/x /b/x", "{a/c,b}/x": "/a/c/x /b/x", "/Caf\u00e9/*/*": "/Cafe\u0301/b/x",
	} {
		wantFound(t, tree, nil, &stardust.FindOptions{Path: pattern}, want)
	}
	matches, err := findAll(tree, "/a", nil, &stardust.FindOptions{Path: "b/*"})
	if err != nil || len(matches) != 1 || matches[0].Path != "/a/b/x" {
		t.Errorf("b/* in /a finds %v, %v", matches, err)
	}
}

// impatient is a context that ends after it has been asked so many times.
type impatient struct {
	context.Context //nolint:containedctx // it is a context
	left            atomic.Int64
}

func (c *impatient) Err() error {
	if c.left.Add(-1) < 0 {
		return context.Canceled
	}
	return nil
}

func TestAScanForAWordPassesLineBreaksAndEndsWithItsContext(t *testing.T) {
	t.Parallel()
	_, tree := openAt(t, newPath(t), nil)
	pairs := []string{"/quote", `text "one\nsay \"hi\"\ttwo\\three"`}
	for i := range 3000 {
		pairs = append(pairs, fmt.Sprint("/d/", i), `text "first line\nsecond line"`)
	}
	putAll(t, tree, pairs...)
	withWord := func(word string) *stardust.FindOptions {
		return &stardust.FindOptions{FrontEnd: query.FrontEndOptions{Words: []string{word}, WordScope: query.InAllAttributes}}
	}
	for _, word := range []string{"one\nsay", `y "hi"`, "\"\ttwo", `two\three`} {
		wantFound(t, tree, nil, withWord(word), "/quote")
	}
	ctx := &impatient{Context: t.Context()}
	ctx.left.Store(50)
	_, err := findAll(tree.WithContext(ctx), "/", nil, withWord("absent"))
	if !errors.Is(err, stardust.StatusCanceled) {
		t.Errorf("a search whose context has ended during its scan returns %v", err)
	}
	wantFound(t, tree, nil, withWord("three"), "/quote")
}

func TestABadQueryIsRefusedWithItsCause(t *testing.T) {
	t.Parallel()
	_, tree := openAt(t, newPath(t), nil)
	putAll(t, tree, "/a", "year 1")
	cursor := wantFound(t, tree, nil, nil, "/a")[0].Cursor()
	type f = stardust.Filter
	type o = stardust.FindOptions
	b := tree.NewBatch(nil)
	defer b.Close()
	for _, bad := range []struct {
		filter  f
		options o
		says    string
	}{
		{f{"year": f{"$not": 1}}, o{}, `"year": the operator "$not" is unknown`},
		{f{"$or": []f{}}, o{}, "at least one filter"},
		{f{"$and": []int{1}}, o{}, "want an object"},
		{f{"$or": []f{{"a": 1}, {"stardust/object/name": "a"}}}, o{}, "the options for name"},
		{f{"year": f{"$all": 1}}, o{}, "takes an array"},
		{f{"$gt": 1}, o{}, "must stand under a name"},
		{f{"year": f{"$gt": 1, "month": 2}}, o{}, "only beside other operators"},
		{f{"year": f{"$gt": true}}, o{}, "takes a number or text"},
		{f{"$or": []f{{"owner": nil}, {"readers": nil}}}, o{}, `"owner": null is no value to compare with; {"$exists": false}`},
		{f{"year": f{"$gt": nil}}, o{}, "$exists"},
		{f{"year": f{"$eq": (*int)(nil)}}, o{}, "$exists"},
		{f{"year": f{"$ne": nil}}, o{}, "$exists"},
		{f{"year": f{"$in": []any{1, nil}}}, o{}, "$exists"},
		{f{"year": f{"$nin": []any{nil}}}, o{}, "$exists"},
		{f{"year": f{"$all": []any{nil}}}, o{}, "$exists"},
		{f{"scan": f{"dpi": nil}}, o{}, "$exists"},
		{nil, o{Where: []string{`{"owner": null}`}}, "$exists"},
		{nil, o{Where: []string{`scan={"dpi":null}`}}, "$exists"},
		{f{"year": f{"$in": "ab"}}, o{}, "takes an array"},
		{f{"year": f{"$exists": 1}}, o{}, "takes true or false"},
		{f{"year": f{"$in": make([]int, stardust.MaxFilterValues)}}, o{}, "at most 10000 values"},
		{f{"year": make(chan int)}, o{}, "unsupported type"},
		{f{"stardust/object/name": "a"}, o{}, "the options for name"},
		{nil, o{Where: []string{"year"}}, "as in year>=2020"},
		{nil, o{Where: []string{"year<>1"}}, "<> is no comparison"},
		{nil, o{Where: []string{"year==1"}}, "== is no comparison"},
		{nil, o{OrderBy: "-"}, "order"},
		{nil, o{Kind: "folder"}, `"folder"`},
		{nil, o{Name: "[a"}, "not a pattern"},
		{nil, o{Limit: -1}, "limit"},
		{nil, o{After: "/a"}, "not the cursor"},
		{nil, o{After: cursor, OrderBy: "year"}, "in this order"},
	} {
		for _, in := range []finder{tree, b} {
			_, err := findAll(in, "/", bad.filter, &bad.options)
			if !errors.Is(err, stardust.StatusInvalidArgument) || !strings.Contains(err.Error(), bad.says) {
				t.Errorf("%v: want a refusal with %q", err, bad.says)
			}
		}
	}
	for _, in := range []finder{tree, b} {
		_, err := findAll(in, "/absent", nil, nil)
		if !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("a missing path: %v", err)
		}
		for _, err := range []error{errorOf(in.Facets("", "/", nil, nil)), errorOf(in.Facets("year", "/", nil, &o{Limit: stardust.MaxFacets + 1}))} {
			if !errors.Is(err, stardust.StatusInvalidArgument) {
				t.Errorf("bad facets: %v", err)
			}
		}
		wantFound(t, in, f{"year": 1}, nil, "/a")
	}
}

func TestAFilterWithAHugeTextGetsItsAnswer(t *testing.T) {
	need.NoRace(t)
	_, tree := openAt(t, newPath(t), nil)
	putAll(t, tree, manyFiles(100, func(int) string { return "token a" })...)
	putAll(t, tree, "/short", "token "+strings.Repeat("x", 250), "/long", "token "+strings.Repeat("x", 2000), "/after", "token y")
	huge := strings.Repeat("x", 70<<20)
	wantFound(t, tree, stardust.Filter{"token": huge}, nil, "")
	wantFound(t, tree, stardust.Filter{"token": stardust.Filter{"$gt": "b", "$lte": huge}}, &stardust.FindOptions{OrderBy: "token"}, "/short /long")
}

func TestACursorContinuesInItsRevisionUntilThatIsForgotten(t *testing.T) {
	t.Parallel()
	db, tree := openAt(t, newPath(t), nil)
	putAll(t, tree, "/a", "n 1", "/b", "n 2", "/c", "n 3")
	next := &stardust.FindOptions{OrderBy: "n"}
	next.After = wantFound(t, tree, nil, &stardust.FindOptions{OrderBy: "n", Limit: 1}, "/a")[0].Cursor()
	putAll(t, tree, "/a", "n 9", "/c", "n 0")
	wantFound(t, tree, nil, next, "/b /c")
	now, err := db.Snapshot()
	ok(t, err)
	wantFound(t, now.Tree(), nil, next, "/b /a")
	ok(t, errorOf(db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})))
	_, err = findAll(tree, "/", nil, next)
	wantCode(t, err, stardust.CodeForgotten)
}

// manyFiles returns arguments for putAll.
func manyFiles(count int, attributes func(i int) string) (pairs []string) {
	for i := range count {
		pairs = append(pairs, fmt.Sprintf("/files/%05d", i), attributes(i))
	}
	return pairs
}

func TestALoopOverMatchesMayEditThem(t *testing.T) {
	t.Parallel()
	db, tree := openAt(t, newPath(t), nil)
	putAll(t, tree, manyFiles(1500, func(i int) string { return fmt.Sprint("n ", i) })...)
	b := tree.NewBatch(nil)
	for _, in := range []finder{b, tree} {
		seen := 0
		for match, err := range in.Find("/", stardust.Filter{"n": stardust.Filter{"$gte": 0}}, &stardust.FindOptions{OrderBy: "n"}) {
			ok(t, err)
			seen++
			later := withAttributes(t, fmt.Sprint("n ", 5000+seen))
			switch {
			case in == b:
				ok(t, b.Patch(match.Path, later.Attributes, nil), b.WriteFile(match.Path+"+", nil, later), errorOf(b.Stat(match.Path)))
			case seen == 1:
				ok(t, tree.Delete("/files", &stardust.DeleteOptions{Recursive: true}), errorOf(db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})))
			}
		}
		want := map[bool]int{true: 1500, false: 3000}[in == b]
		if seen != want {
			t.Fatalf("the loop saw %d matches, want %d", seen, want)
		}
		if in == b {
			ok(t, errorOf(b.Commit()))
		}
	}
}

// checkThatAQueryConflicts has another writer change the tree between a transaction's query and its commit.
func checkThatAQueryConflicts(t *testing.T, tree, other stardust.Tree) {
	t.Helper()
	for name, c := range map[string]struct {
		own       func(*stardust.Batch) error
		meanwhile func() error
		code      string
	}{
		"a new match":     {nil, func() error { return errorOf(other.WriteFile("/q/in/deep/new", nil, withAttributes(t, "n 1"))) }, stardust.CodeStaleRevision},
		"a changed value": {nil, func() error { return errorOf(other.Patch("/q/in/deep/old", withAttributes(t, "n 1").Attributes, nil)) }, stardust.CodeStaleRevision},
		"a move into it":  {nil, func() error { return errorOf(other.Rename("/q/out", "/q/in/deep/out", nil)) }, stardust.CodeStaleRevision},
		"a move out":      {nil, func() error { return errorOf(other.Rename("/q/in/deep", "/q/out/deep", nil)) }, stardust.CodeStaleRevision},
		"a move of it":    {nil, func() error { return errorOf(other.Rename("/q/in", "/q/elsewhere", nil)) }, stardust.CodeStaleRevision},
		"in what the transaction has moved in": {
			func(b *stardust.Batch) error { return b.Rename("/q/out", "/q/in/out", nil) },
			func() error { return errorOf(other.WriteFile("/q/out/new", nil, withAttributes(t, "n 1"))) },
			stardust.CodeStaleRevision,
		},
		"a write elsewhere": {nil, func() error { return errorOf(other.WriteFile("/q/out/new", nil, withAttributes(t, "n 1"))) }, codeOf(nil)},
	} {
		ok(t, tree.Delete("/q", &stardust.DeleteOptions{Recursive: true, IfExists: true}))
		putAll(t, tree, "/q/in/deep/old", "n 0", "/q/out/match", "n 1")
		_, err := tree.Transact(func(b *stardust.Batch) error {
			if c.own != nil {
				ok(t, c.own(b))
			}
			matches, err := findAll(b, "/q/in", stardust.Filter{"n": 1}, nil)
			return errors.Join(err, c.meanwhile(), b.WriteFile("/q/count", fmt.Append(nil, len(matches)), nil))
		})
		if codeOf(err) != c.code {
			t.Errorf("%s: %v, want %s", name, err, c.code)
		}
	}
}

// checkThatAMessageIsLogged commits one edit with a message, and then the same edit, which changes nothing.
func checkThatAMessageIsLogged(t *testing.T, db *stardust.DB) {
	t.Helper()
	for _, want := range []string{"why <it> was done", ""} {
		b := db.Tree().NewBatch(&stardust.BatchOptions{Message: "why <it> was done"})
		ok(t, b.WriteFile("/described", nil, nil))
		result, err := b.Commit()
		ok(t, err)
		got := ""
		for transaction, err := range db.Tree().Commits(result.Revision) {
			ok(t, err)
			if transaction.ID == result.Revision {
				got = transaction.Message()
			}
		}
		if got != want || (result.Revision == 0) != (want == "") {
			t.Errorf("revision %d has the message %q, want %q", result.Revision, got, want)
		}
	}
}

func TestATransactionThatQueriesIsSerializable(t *testing.T) {
	t.Parallel()
	need.NotOnWindows(t, need.NoGuests)
	file := newPath(t)
	holder, _ := openAt(t, file, &stardust.Options{Shared: true})
	guest, _ := openAt(t, file, &stardust.Options{Shared: true})
	checkThatAQueryConflicts(t, holder.Tree(), guest.Tree())
	checkThatAQueryConflicts(t, guest.Tree(), holder.Tree())
	checkThatAMessageIsLogged(t, guest)
}

func TestAMessageThatCannotBeStoredEndsItsBatch(t *testing.T) {
	t.Parallel()
	_, tree := openAt(t, newPath(t), nil)
	_, err := tree.Transact(func(b *stardust.Batch) error {
		_ = b.SetMessage(strings.Repeat("x", stardust.MaxMessageLength+1))
		_ = b.WriteFile("/a", nil, nil)
		return nil
	})
	if !errors.Is(err, stardust.StatusInvalidArgument) {
		t.Errorf("the commit says %v", err)
	}
	wantFound(t, tree, nil, nil, "")
}

func TestMoreThanASortHoldsIsSortedInPasses(t *testing.T) {
	t.Parallel()
	need.NoRace(t)
	_, tree := openAt(t, newPath(t), nil)
	const count, step, inverse = 4000, 7, 1143
	files := manyFiles(count, func(i int) string {
		return fmt.Sprintf(`kind a, text "%s%04d"`, strings.Repeat("x", 9000), i*step%count)
	})
	putAll(t, tree, files[:count]...)
	putAll(t, tree, files[count:]...)
	var want []string
	for i := range count {
		want = append(want, fmt.Sprintf("/files/%05d", i*inverse%count))
	}
	for _, filter := range []stardust.Filter{nil, {"kind": "a"}} {
		wantFound(t, tree, filter, &stardust.FindOptions{OrderBy: "text", Kind: "file", OmitAttributes: true}, strings.Join(want, " "))
	}
	text := func(i int) string { return fmt.Sprintf("%s%04d", strings.Repeat("x", 9000), i) }
	putAll(t, tree, "/again", fmt.Sprintf("text %q", text(count-1)))
	facets, err := tree.Facets("text", "/", nil, nil)
	if err != nil || len(facets) != stardust.MaxFacets || !slices.Equal(facets[:2], []stardust.Facet{{Value: text(count - 1), Count: 2}, {Value: text(0), Count: 1}}) {
		t.Errorf("%d facets, or the wrong ones first: %v", len(facets), err)
	}
}

func TestAnObjectUnderEqIsAValue(t *testing.T) {
	t.Parallel()
	type f = stardust.Filter
	_, tree := openAt(t, newPath(t), nil)
	putAll(t, tree, "/a", `readers [ada bob]`, "/b", `readers {$ne ""}`, "/c", `readers [{id 1, name ada}]`, "/d", `owner ada`)
	wantFound(t, tree, f{"readers": f{"$eq": "ada"}}, nil, "/a")
	wantFound(t, tree, f{"readers": f{"$eq": f{"$ne": ""}}}, nil, "/b")
	wantFound(t, tree, f{"readers": f{"$eq": f{"name": "ada", "id": 1.0}}}, nil, "/c")
	wantFound(t, tree, f{"readers": f{"$eq": f{"id": 1}}}, nil, "")
	wantFound(t, tree, f{"readers": f{"$eq": f{"id": f{"$exists": false}}}}, nil, "")
}
