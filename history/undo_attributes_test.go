package history_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

// commit makes one commit of edits that " & " separates, and returns its revision. An edit is "put PATH TEXT JSON",
// "patch PATH JSON", "mkdir PATH", "mv FROM TO" or "rm PATH".
func commit(t *testing.T, batch *stardust.Batch, edits string) int64 {
	t.Helper()
	document := func(text string) *stardust.Document {
		parsed, err := stardust.Parse([]byte(text), stardust.JSON)
		kit.Must(t, err)
		return parsed
	}
	for edit := range strings.SplitSeq(edits, " & ") {
		words := append(strings.Fields(edit), "{}")
		switch words[0] {
		case "put":
			kit.Must(t, batch.WriteFile(words[1], []byte(words[2]), &stardust.PutOptions{Parents: true, Attributes: document(words[3])}))
		case "patch":
			kit.Must(t, batch.Patch(words[1], document(words[2]), nil))
		case "mkdir":
			kit.Must(t, batch.Mkdir(words[1], nil))
		case "mv":
			kit.Must(t, batch.Rename(words[1], words[2], nil))
		case "rm":
			kit.Must(t, batch.Delete(words[1], &stardust.DeleteOptions{Recursive: true}))
		}
	}
	result, err := batch.Commit()
	kit.Must(t, err)
	return result.Revision
}

// withAttributes is contents, with the attributes of each node that has some.
func withAttributes(t *testing.T, db *stardust.DB) string {
	t.Helper()
	nodes := strings.Fields(contents(t, db))
	for i, node := range nodes {
		path, _, _ := strings.Cut(node, "=")
		document, err := db.Tree().Attributes(strings.TrimSuffix(path, "/"))
		kit.Must(t, err)
		var members map[string]json.RawMessage
		kit.Must(t, document.Decode(&members))
		maps.DeleteFunc(members, func(name string, _ json.RawMessage) bool { return strings.HasPrefix(name, "stardust/object/") })
		if len(members) > 0 {
			text, err := json.Marshal(members)
			kit.Must(t, err)
			nodes[i] += string(text)
		}
	}
	return strings.Join(nodes, " ")
}

func TestUndoLosesNoAttribute(t *testing.T) {
	const refused, mtime = history.CodeChangedSince, `"stardust/file":{"mtime":"2020-01-01T00:00:00Z"}`
	// Semicolons separate commits. The one with a star is undone. The step "undo" takes back the commit before it.
	for name, c := range map[string]struct{ steps, want string }{
		"a new file that was patched":         {`*put a 1; patch a {"ok":1}`, refused},
		"a new file that was tagged":          {`*put a 1; patch a {"stardust/tags":{"k":"v"}}`, refused},
		"a new file that got a time":          {`*put a 1 {"s":1}; patch a {` + mtime + `}`, ""},
		"a new directory that was patched":    {`*put d/a 1; patch d {"ok":1}`, `d/{"ok":1}`},
		"another file for a new one":          {`*put a 1 {"by":1}; rm a; put a 1 {"by":2}`, refused},
		"another file for a patched one":      {`put a 1 {"by":1,"s":1}; put b 1 {"by":2,"s":2}; *patch a {"s":2}; mv a z; mv b a`, `a=1{"by":2,"s":2} z=1{"by":1,"s":1}`},
		"a save that leaves a backup":         {`put a 1 {"s":1}; *patch a {"s":2}; mv a a~; put a 2 {"s":2}`, `a=2{"s":1} a~=1{"s":1}`},
		"a save between two renames":          {`put a 1 {"s":1}; *patch a {"s":2}; mv a b; put t 2 {"s":2}; mv t b; mv b c`, `c=2{"s":1}`},
		"a save that dropped the label":       {`put a 1 {"s":1} & put b 1; *patch a {"s":2} & patch b {"s":2}; put t 2; mv t a`, `a=2 b=1`},
		"a file that was written anew":        {`put a 1; *patch a {"s":2}; rm a; put a 2 {"s":2}`, `a=2`},
		"another file with the same label":    {`put a 1 {"by":1}; *patch a {"s":2}; rm a; put a 2 {"by":2,"s":2}`, refused},
		"a later swap":                        {`put a 1 & put b 2; *patch a {"s":1} & patch b {"s":2}; mv a t & mv b a & mv t b`, `a=2 b=1`},
		"a label after the undone save":       {`put a 1; *rm a & put a 2; patch a {"s":1}; mv a b`, `b=1{"s":1}`},
		"a save in a renamed directory":       {`put d/a 1; put d/t 2; *mv d/t d/a; mv d e`, `e/ e/a=1 e/t=2`},
		"a removal from a renamed directory":  {`put d/a 1; *rm d/a; mv d e`, `d/ d/a=1 e/`},
		"another tag":                         {`put a 1; *patch a {"stardust/tags":{"j":"1"}}; patch a {"stardust/tags":{"k":"2"}}`, `a=1{"stardust/tags":{"k":"2"}}`},
		"another file for a moved one":        {`put a 1 {"by":1}; *mv a b; rm b; put b 1 {"by":2}`, refused},
		"another file for a removed one":      {`put a 1 {"by":1}; put b 1; *rm a & rm b; put a 1 {"by":2}`, refused},
		"a file that an undo brought back":    {`put a 1 {"s":1}; *patch a {"s":2}; patch a {"t":1}; rm a; undo`, `a=1{"s":1,"t":1}`},
		"a directory that was made again":     {`put d/a 1; patch d {"by":1}; *rm d; put d/b 2; patch d {"t":1}`, `d/{"by":1,"t":1} d/a=1 d/b=2`},
		"a directory with another value":      {`put d/a 1; patch d {"by":1}; *rm d; put d/b 2; patch d {"by":2}`, refused},
		"content that is back already":        {`put a 1 {"s":1}; *put a 2 {"s":2}; put a 1`, `a=1{"s":1}`},
		"tags after new content":              {`put a 1; *put a 2; patch a {"stardust/tags":{"k":"v"}}`, `a=1{"stardust/tags":{"k":"v"}}`},
		"a mode after new content":            {`put a 1 {` + mtime + `}; *put a 2; patch a {"stardust/file":{"mode":"0600","mtime":"2021-01-01T00:00:00Z"}}`, `a=1{"stardust/file":{"mode":"0600","mtime":"2020-01-01T00:00:00Z"}}`},
		"a mode after another mode":           {`put a 1; *put a 2 {"stardust/file":{"mode":"0644"}}; patch a {"stardust/file":{"mode":"0600"}}`, refused},
		"a time after a mode":                 {`put a 1; *patch a {"stardust/file":{"mode":"0600"}}; patch a {` + mtime + `}`, `a=1{` + mtime + `}`},
		"metadata after new content":          {`put a 1 {"stardust/metadata":{"j":"1","k":"1"}}; *put a 2; patch a {"stardust/metadata":{"j":null,"l":"2"}}`, `a=1{"stardust/metadata":{"k":"1","l":"2"}}`},
		"an encoding of the undone content":   {`put a 1; *put a 2; patch a {"stardust/http":{"contentEncoding":"gzip","cacheControl":"private"}}`, `a=1{"stardust/http":{"cacheControl":"private"}}`},
		"a nested null":                       {`put a 1 {"m":{"due":null},` + mtime + `}; *patch a {"m":{"due":1}}`, `a=1{"m":{"due":null},` + mtime + `}`},
		"a nested null that became an object": {`put a 1 {"m":{"due":null}}; *put a 2 {"m":{"due":{"day":1}}}`, `a=1{"m":{"due":null}}`},
		"a move of what was written later":    {`put a 1 {"s":1}; *mv a b & patch b {"s":2}; put b 2 {"t":1}`, `a=2{"s":1,"t":1}`},
	} {
		t.Run(name, func(t *testing.T) {
			db := empty(t)
			var last, undone int64
			for step := range strings.SplitSeq(c.steps, "; ") {
				if step == "undo" {
					kit.Must(t, kit.ErrorOf(history.TakeBack(t.Context(), db, last, nil)))
					continue
				}
				last = commit(t, db.Tree().NewBatch(nil), strings.TrimPrefix(step, "*"))
				if step[0] == '*' {
					undone = last
				}
			}
			wanted, code := c.want, ""
			if c.want == refused {
				wanted, code = withAttributes(t, db), refused
			}
			err := kit.ErrorOf(history.TakeBack(t.Context(), db, undone, nil))
			got := withAttributes(t, db)
			if got != wanted || codeOf(err) != code || (err == nil) != (code == "") {
				t.Errorf("got %s, %v; want %s, %s", got, err, wanted, code)
			}
		})
	}
}

func TestUndoPlansAgainAfterALostRace(t *testing.T) {
	for patch, result := range map[string]string{`{"views":1}`: `a=1{"s":1,"views":1} `, `{"s":3}`: `a=1{"s":3} changed_since`} {
		synctest.Test(t, func(t *testing.T) {
			db := empty(t)
			commit(t, db.Tree().NewBatch(nil), `put a 1 {"s":1}`)
			revision := commit(t, db.Tree().NewBatch(nil), `patch a {"s":2}`)
			rival := db.Tree().NewBatch(&stardust.BatchOptions{Exclusive: true})
			ended := make(chan error)
			go func() { ended <- kit.ErrorOf(history.TakeBack(t.Context(), db, revision, nil)) }()
			synctest.Wait() // the undo has its plan, and waits for the turn
			commit(t, rival, "patch a "+patch)
			code := codeOf(<-ended)
			want(t, []string{withAttributes(t, db) + " " + code}, result)
		})
	}
}

func TestTheLatestToUndoIsTheLastChangeOfThePath(t *testing.T) {
	db := empty(t)
	revisions := play(t, db, "put d/a 1", "put b 1")
	kit.Must(t, db.SetTag(t.Context(), "monday", revisions[1]))
	for path, revision := range map[string]int64{"": revisions[1], "d": revisions[0]} {
		got, err := history.ResolveUndo(t.Context(), db, history.Latest, path)
		want(t, []string{fmt.Sprint(got, err)}, fmt.Sprint(revision, nil))
	}
	_, err := history.ResolveUndo(t.Context(), db, history.Latest, "never")
	want(t, []string{codeOf(err)}, history.CodeNothingToUndo)
}
