package apitest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/documents"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// refusalCase is one cause of an error in docs/reference/objects.md: a call on the
// tree of newFixture, and the status that it reports.
type refusalCase struct {
	name   string
	status stardust.Status
	call   func(f *fixture) error
}

// fixture is a small tree: dir (1) with file inner.txt (3) in it, file.txt (2)
// in the root, and empty (4), a directory.
type fixture struct {
	t                       *testing.T
	db                      *stardust.DB
	objects                 stardust.Objects
	digest, other           stardust.Digest
	dir, file, inner, empty int64
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, db: open(t)}
	f.objects = f.db.Objects()
	f.digest, f.other = upload(t, f.db, []byte("one")), upload(t, f.db, []byte("two"))
	records := create(t, f.db, `[{name dir} {name file.txt digest {#sha256 "`+f.digest.String()+`"}}
		{name inner.txt under 1 digest {#sha256 "`+f.digest.String()+`"}} {name empty}]`)
	f.dir, f.file, f.inner, f.empty = records[0].Entity, records[1].Entity, records[2].Entity, records[3].Entity
	return f
}

func (f *fixture) create(nodes string) error {
	_, err := tryCreate(f.t, f.db, nodes)
	return err
}

// unknown is a digest that matches no payload.
const unknown = "00000000000000000000000000000000000000000000000000000000000000ff"

func document(_ *stardust.Document, err error) error   { return err }
func stream(_ *stardust.PluginStream, err error) error { return err }
func (f *fixture) move(to int64, name string) error {
	return document(f.objects.Move(f.dir, to, name, 0, false))
}

func (f *fixture) update(entity int64, d string) error {
	return document(f.objects.Update(entity, d, 0))
}

func (f *fixture) replace(entity int64, name string) error {
	return document(f.objects.Move(entity, 0, name, 0, true))
}

func refusals() []refusalCase {
	const (
		bad      = stardust.StatusInvalidArgument
		missing  = stardust.StatusNotFound
		conflict = stardust.StatusConflict
	)
	nul, long := "a\x00b", strings.Repeat("n", stardust.MaxNameLength+1)
	return []refusalCase{
		{"get: the root is not a user entity", bad, func(f *fixture) error { return document(f.objects.Get(0)) }},
		{"get: negative entity", bad, func(f *fixture) error { return document(f.objects.Get(-1)) }},
		{"get: no node has the entity", missing, func(f *fixture) error { return document(f.objects.Get(999)) }},
		{"get: a transaction's id is no node", missing, func(f *fixture) error { return document(f.objects.Get(5)) }},

		{"lookup: negative parent", bad, func(f *fixture) error { return document(f.objects.Lookup(-1, "x")) }},
		{"lookup: empty name", bad, func(f *fixture) error { return document(f.objects.Lookup(0, "")) }},
		{"lookup: dot", bad, func(f *fixture) error { return document(f.objects.Lookup(0, ".")) }},
		{"lookup: dot dot", bad, func(f *fixture) error { return document(f.objects.Lookup(0, "..")) }},
		{"lookup: slash", bad, func(f *fixture) error { return document(f.objects.Lookup(0, "dir/inner.txt")) }},
		{"lookup: NUL", bad, func(f *fixture) error { return document(f.objects.Lookup(0, nul)) }},
		{"lookup: not UTF-8", bad, func(f *fixture) error { return document(f.objects.Lookup(0, "\xff")) }},
		{"lookup: name too long", bad, func(f *fixture) error { return document(f.objects.Lookup(0, long)) }},
		{"lookup: the parent is a file", bad, func(f *fixture) error { return document(f.objects.Lookup(f.file, "x")) }},
		{"lookup: no such child", missing, func(f *fixture) error { return document(f.objects.Lookup(0, "x")) }},
		{"lookup: no such parent", missing, func(f *fixture) error { return document(f.objects.Lookup(999, "x")) }},

		{"children: negative parent", bad, func(f *fixture) error { return document(f.objects.Children(-1)) }},
		{"children: the parent is a file", bad, func(f *fixture) error { return document(f.objects.Children(f.file)) }},
		{"children: no such parent", missing, func(f *fixture) error { return document(f.objects.Children(999)) }},

		{"path: negative entity", bad, func(f *fixture) error { return document(f.objects.Path(-1)) }},
		{"path: no such node", missing, func(f *fixture) error { return document(f.objects.Path(999)) }},

		{"files: short digest", bad, func(f *fixture) error { return document(f.objects.Files("ab")) }},
		{"files: not hexadecimal", bad, func(f *fixture) error { return document(f.objects.Files(strings.Repeat("g", 64))) }},

		{"manifest: malformed digest", bad, func(f *fixture) error { return document(f.objects.Manifest("")) }},
		{"manifest: not published", missing, func(f *fixture) error { return document(f.objects.Manifest(unknown)) }},

		{"create: empty array", bad, func(f *fixture) error { return f.create(`[]`) }},
		{"create: no array", bad, func(f *fixture) error { return f.create(`{name x}`) }},
		{"create: node is no object", bad, func(f *fixture) error { return f.create(`[1]`) }},
		{"create: no name", bad, func(f *fixture) error { return f.create(`[{parent 0}]`) }},
		{"create: name is no string", bad, func(f *fixture) error { return f.create(`[{name 1}]`) }},
		{"create: unknown member", bad, func(f *fixture) error { return f.create(`[{name x mode 7}]`) }},
		{"create: invalid name", bad, func(f *fixture) error { return f.create(`[{name ".."}]`) }},
		{"create: the parent is a file", bad, func(f *fixture) error { return f.create(`[{name x parent 2}]`) }},
		{"create: negative parent", bad, func(f *fixture) error { return f.create(`[{name x parent -1}]`) }},
		{"create: parent and under", bad, func(f *fixture) error { return f.create(`[{name x} {name y parent 0 under 1}]`) }},
		{"create: under itself", bad, func(f *fixture) error { return f.create(`[{name x under 1}]`) }},
		{"create: under a later node", bad, func(f *fixture) error { return f.create(`[{name x under 2} {name y}]`) }},
		{"create: under zero", bad, func(f *fixture) error { return f.create(`[{name x} {name y under 0}]`) }},
		{"create: under a file", bad, func(f *fixture) error {
			return f.create(`[{name x digest {#sha256 "` + f.digest.String() + `"}} {name y under 1}]`)
		}},
		{"create: malformed digest", bad, func(f *fixture) error { return f.create(`[{name x digest {#sha256 "12"}}]`) }},
		{"create: digest without its tag", bad, func(f *fixture) error { return f.create(`[{name x digest "` + unknown + `"}]`) }},
		{"create: no such parent", missing, func(f *fixture) error { return f.create(`[{name x parent 999}]`) }},
		{"create: parent of this very request by number", missing, func(f *fixture) error { return f.create(`[{name x} {name y parent 6}]`) }},
		{"create: digest not published", missing, func(f *fixture) error { return f.create(`[{name x digest {#sha256 "` + unknown + `"}}]`) }},
		{"create: name taken", conflict, func(f *fixture) error { return f.create(`[{name dir}]`) }},
		{"create: name twice", conflict, func(f *fixture) error { return f.create(`[{name x} {name x}]`) }},
		{"create: name twice under a new directory", conflict, func(f *fixture) error { return f.create(`[{name x} {name y under 1} {name y under 1}]`) }},

		{"update: a directory", bad, func(f *fixture) error { return f.update(f.dir, f.other.String()) }},
		{"update: a directory, of a stale revision", bad, func(f *fixture) error { return document(f.objects.Update(f.dir, f.other.String(), 999)) }},
		{"update: the root", bad, func(f *fixture) error { return f.update(0, f.other.String()) }},
		{"update: malformed digest", bad, func(f *fixture) error { return f.update(f.file, "xyz") }},
		{"update: negative revision", bad, func(f *fixture) error { return document(f.objects.Update(f.file, f.other.String(), -1)) }},
		{"update: no such file", missing, func(f *fixture) error { return f.update(999, f.other.String()) }},
		{"update: digest not published", missing, func(f *fixture) error { return f.update(f.file, unknown) }},
		{"update: stale revision", conflict, func(f *fixture) error { return document(f.objects.Update(f.file, f.other.String(), 1)) }},

		{"move: the root", bad, func(f *fixture) error { return document(f.objects.Move(0, f.dir, "x", 0, false)) }},
		{"move: invalid name", bad, func(f *fixture) error { return f.move(0, "a/b") }},
		{"move: negative parent", bad, func(f *fixture) error { return f.move(-1, "x") }},
		{"move: negative revision", bad, func(f *fixture) error { return document(f.objects.Move(f.dir, 0, "x", -1, false)) }},
		{"move: the destination is a file", bad, func(f *fixture) error { return f.move(f.file, "x") }},
		{"move: into itself", bad, func(f *fixture) error { return f.move(f.dir, "x") }},
		{"move: into its own subtree", bad, func(f *fixture) error {
			sub := create(f.t, f.db, `[{name sub parent 1}]`)[0]
			return f.move(sub.Entity, "x")
		}},
		{"move: a file onto a directory", bad, func(f *fixture) error { return f.replace(f.file, "empty") }},
		{"move: a directory onto a file", bad, func(f *fixture) error { return f.replace(f.empty, "file.txt") }},
		{"move: onto a directory that is not empty", bad, func(f *fixture) error { return f.replace(f.empty, "dir") }},
		{"move: no such node", missing, func(f *fixture) error { return document(f.objects.Move(999, 0, "x", 0, false)) }},
		{"move: no such destination", missing, func(f *fixture) error { return f.move(999, "x") }},
		{"move: name taken", conflict, func(f *fixture) error { return f.move(0, "empty") }},
		{"move: stale revision", conflict, func(f *fixture) error { return document(f.objects.Move(f.dir, 0, "x", 3, false)) }},

		{"remove: the root", bad, func(f *fixture) error { return f.objects.Remove(0, 0) }},
		{"remove: not empty", bad, func(f *fixture) error { return f.objects.Remove(f.dir, 0) }},
		{"remove: negative revision", bad, func(f *fixture) error { return f.objects.Remove(f.empty, -1) }},
		{"remove: no such node", missing, func(f *fixture) error { return f.objects.Remove(999, 0) }},
		{"remove: stale revision", conflict, func(f *fixture) error { return f.objects.Remove(f.empty, 1) }},

		{"open: malformed digest", bad, func(f *fixture) error { return stream(f.objects.Open("12")) }},
		{"open: not published", missing, func(f *fixture) error { return stream(f.objects.Open(unknown)) }},
		{"history: the root", bad, func(f *fixture) error { return errorOf(nodes.History(f.db.Tree(), 0)) }},
		{"history: never a node", missing, func(f *fixture) error { return errorOf(nodes.History(f.db.Tree(), 999)) }},
	}
}

func TestRefusedCallsReportTheirStatusAndChangeNothing(t *testing.T) {
	need.Also32Bit(t)
	need.SlowUnderWine(t)
	for _, c := range refusals() {
		t.Run(c.name, func(t *testing.T) {
			f := newFixture(t)
			err := c.call(f)
			if !errors.Is(err, c.status) {
				t.Fatalf("got %v, want %v", err, c.status)
			}
			var e *stardust.Error
			if !errors.As(err, &e) || e.Op == "" || e.Message == "" {
				t.Errorf("the error does not say which operation and what: %#v", err)
			}
			if len(err.Error()) > 600 {
				t.Errorf("the message has %d bytes", len(err.Error()))
			}
			// The next commit takes the next ids: the refused one took none.
			if strings.Contains(c.name, "own subtree") {
				return
			}
			if next := create(t, f.db, `[{name next}]`)[0]; next.Entity != 6 || next.Revision != 7 {
				t.Errorf("after the refusal a new node is %d at revision %d, want 6 at 7", next.Entity, next.Revision)
			}
		})
	}
}

// everyCall calls every operation once.
func everyCall(f *fixture) map[string]func() error {
	o, d := f.objects, f.digest.String()
	nodes := parse(f.t, `[{name new}]`)
	return map[string]func() error{
		"get":      func() error { return document(o.Get(f.file)) },
		"lookup":   func() error { return document(o.Lookup(0, "dir")) },
		"children": func() error { return document(o.Children(0)) },
		"path":     func() error { return document(o.Path(f.inner)) },
		"files":    func() error { return document(o.Files(d)) },
		"manifest": func() error { return document(o.Manifest(d)) },
		"open":     func() error { return stream(o.Open(d)) },
		"list": func() error {
			for _, err := range stardust.Tree(o).Children(0) {
				return err
			}
			return nil
		},
		"walk": func() error {
			for _, err := range stardust.Tree(o).Walk("/") {
				return err
			}
			return nil
		},
		"create": func() error { return document(o.Create(nodes)) },
		"update": func() error { return document(o.Update(f.file, d, 0)) },
		"move":   func() error { return document(o.Move(f.empty, 0, "moved", 0, false)) },
		"remove": func() error { return o.Remove(f.empty, 0) },
		"upload": func() error { return stream(o.Upload()) },
		"import": func() error {
			_, err := stardust.Tree(o).Import(context.Background(), stardust.Tree(o).FS(), "/", nil)
			return err
		},
		"export": func() error {
			_, err := stardust.Tree(o).Export(context.Background(), "/", f.t.TempDir(), nil)
			return err
		},
	}
}

func TestWithoutThePluginEveryOperationIsUnavailable(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	openAt(t, path, withObjects()).Close()
	f := newFixture(t)
	f.db = openAt(t, path, nil)
	f.objects = f.db.Objects()
	for name, call := range everyCall(f) {
		if err := call(); !errors.Is(err, stardust.StatusUnavailable) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAfterCloseEveryOperationIsClosed(t *testing.T) {
	f := newFixture(t)
	calls := everyCall(f)
	if err := f.db.Close(); err != nil {
		t.Fatal(err)
	}
	for name, call := range calls {
		if err := call(); !errors.Is(err, stardust.StatusClosed) || !errors.Is(err, fs.ErrClosed) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := f.db.Close(); !errors.Is(err, stardust.StatusClosed) {
		t.Errorf("second close: %v", err)
	}
}

func TestWritesConflictWhileTheDatabaseHoldsThem(t *testing.T) {
	skipInRoles(t, "only a holder can hold writes", "guest")
	f := newFixture(t)
	half, err := f.objects.Upload()
	if err != nil {
		t.Fatal(err)
	}
	defer half.Close()
	if _, err := half.Write([]byte("half")); err != nil {
		t.Fatal(err)
	}
	release, err := f.db.HoldWrites(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	calls := everyCall(f)
	for _, name := range []string{"create", "update", "move", "remove", "upload", "import"} {
		if err := calls[name](); !errors.Is(err, stardust.StatusConflict) || codeOf(err) != stardust.CodeWritesHeld {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := half.Finish(); !errors.Is(err, stardust.StatusConflict) {
		t.Errorf("finish: %v", err)
	}
	for _, name := range []string{"get", "lookup", "children", "path", "files", "manifest", "open"} {
		if err := calls[name](); err != nil {
			t.Errorf("reading %s: %v", name, err)
		}
	}
	release()
	release()
	if _, err := half.Finish(); err != nil {
		t.Errorf("finish after the release: %v", err)
	}
	if err := calls["create"](); err != nil {
		t.Errorf("create after the release: %v", err)
	}
}

func TestSnapshotsAndReadOnlyDatabasesRefuseWrites(t *testing.T) {
	f := newFixture(t)
	snapshot, err := f.db.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	f.objects = stardust.Objects(snapshot.Tree())
	calls := everyCall(f)
	for _, name := range []string{"create", "update", "move", "remove", "upload", "import"} {
		if err := calls[name](); !errors.Is(err, stardust.StatusUnavailable) || codeOf(err) != stardust.CodeReadOnly {
			t.Errorf("%s on a snapshot: %v", name, err)
		}
	}
}

func TestErrorsAnswerTheErrorsOfTheStandardLibrary(t *testing.T) {
	f := newFixture(t)
	if err := document(f.objects.Get(999)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("not found: %v", err)
	}
	if err := f.create(`[{name dir}]`); !errors.Is(err, fs.ErrExist) {
		t.Errorf("name taken: %v", err)
	}
	if err := document(f.objects.Get(0)); !errors.Is(err, fs.ErrInvalid) {
		t.Errorf("invalid: %v", err)
	}
}

func TestUploadThatDoesNotFitReportsOutOfMemory(t *testing.T) {
	options := withObjects()
	options.MemoryBudget = 9 << 20
	db := openInRole(t, filepath.Join(t.TempDir(), "db"), options)
	large := make([]byte, maxChunk)
	uploading := func() (*stardust.PluginStream, error) {
		stream, err := db.Objects().Upload()
		if err != nil {
			t.Fatal(err)
		}
		_, err = stream.Write(large)
		return stream, err
	}
	first, err := uploading()
	if err != nil {
		t.Fatal(err)
	}
	second, err := uploading()
	if err != nil {
		t.Fatal(err)
	}
	third, err := uploading()
	if !errors.Is(err, stardust.StatusOutOfMemory) {
		t.Errorf("third upload in a budget of two: %v", err)
	}
	first.Close()
	if _, err := third.Write(large[third.Size():]); err != nil {
		t.Errorf("after one closed: %v", err)
	}
	if _, err := second.Finish(); err != nil {
		t.Error(err)
	}
	fourth, err := db.Objects().Upload()
	if err != nil {
		t.Errorf("after one finished: %v", err)
	}
	third.Close()
	fourth.Close()
}

func TestTooManyNodesAreRefusedAndTheLimitIsNot(t *testing.T) {
	need.Also32Bit(t)
	db := open(t)
	nodes := func(n int) string {
		var b strings.Builder
		b.WriteString("[")
		for i := range n {
			b.WriteString("{name n" + itoa(int64(i)) + "} ")
		}
		return b.String() + "]"
	}
	if _, err := tryCreate(t, db, nodes(stardust.MaxNodes+1)); !errors.Is(err, stardust.StatusInvalidArgument) {
		t.Errorf("4097 nodes: %v", err)
	}
	if made := create(t, db, nodes(stardust.MaxNodes)); len(made) != 4096 || made[0].Revision != 4097 {
		t.Errorf("%d nodes", len(made))
	}
}

// Positions count from 1 and brackets from 0, so the error gives the file's index too.
func TestUnderAFileNamesBothNodes(t *testing.T) {
	db := open(t)
	digest := upload(t, db, []byte("x"))
	_, err := tryCreate(t, db, `[{name a digest {#sha256 "`+digest.String()+`"}} {name b under 1}]`)
	for _, want := range []string{"nodes[0]", "nodes[1]"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error that names %s", err, want)
		}
	}
}

func TestAMissingPluginNamesTheGoOption(t *testing.T) {
	db := openInRole(t, filepath.Join(t.TempDir(), "db"), &stardust.Options{})
	_, resolve := nodes.Resolve(db.Tree(), "a")
	_, patch := db.Patch(1, parse(t, `{stardust/object/digest {#sha256 "`+digestOf(nil).String()+`"}}`), 0)
	for _, err := range []error{resolve, patch} {
		if err == nil || !strings.Contains(err.Error(), "Options.Plugins.Objects") {
			t.Errorf("got %v, want an error that names the option", err)
		}
	}
}

func TestAFailedResolveReturnsNoRecord(t *testing.T) {
	db := open(t)
	create(t, db, `[{name a}]`)
	if r, err := nodes.Resolve(db.Tree(), "a/missing"); statusOf(err) != stardust.StatusNotFound || r != (stardust.Record{}) {
		t.Errorf("got %+v, %v; want the zero record and not_found", r, err)
	}
}

func TestAClosedConnectionIsNotTheEndOfTheContent(t *testing.T) {
	cause := &url.Error{Op: "Get", Err: io.EOF} // as net/http reports it
	err := &stardust.Error{Status: stardust.StatusUnavailable, Err: cause}
	if got, _ := errors.AsType[*url.Error](err); errors.Is(err, io.EOF) || !errors.Is(err, cause) || got != cause {
		t.Errorf("it matches io.EOF, or has lost its cause: %v", got)
	}
}

// TestZeroAndNilValuesReturnErrors calls every method on values not backed by a database.
func TestZeroAndNilValuesReturnErrors(t *testing.T) {
	var db *stardust.DB
	var stream *stardust.PluginStream
	var document *stardust.Document
	var snapshot *stardust.Snapshot
	ctx := t.Context()
	first := func(_ any, err error) error { return err }
	for name, objects := range map[string]stardust.Objects{
		"zero Objects": {}, "nil DB": db.Objects(), "nil Snapshot": stardust.Objects(snapshot.Tree()),
	} {
		for call, err := range map[string]error{
			"Get":      first(objects.Get(1)),
			"Lookup":   first(objects.Lookup(0, "a")),
			"Children": first(objects.Children(0)),
			"Path":     first(objects.Path(0)),
			"Files":    first(objects.Files(strings.Repeat("0", 64))),
			"Manifest": first(objects.Manifest(strings.Repeat("0", 64))),
			"Create":   first(objects.Create(parse(t, `[{name a}]`))),
			"Update":   first(objects.Update(1, strings.Repeat("0", 64), 0)),
			"Move":     first(objects.Move(1, 0, "a", 0, false)),
			"Remove":   objects.Remove(1, 0),
			"Upload":   first(objects.Upload()),
			"Open":     first(objects.Open(strings.Repeat("0", 64))),
			"Resolve":  first(nodes.Resolve(stardust.Tree(objects), "/a")),
			"History":  first(nodes.History(stardust.Tree(objects), 1)),
			"Call":     first(documents.Call(objects, "objects", "get", parse(t, `{entity 1}`))),
			"Import":   first(stardust.Tree(objects).Import(ctx, fstest.MapFS{}, "/", nil)),
			"Export":   first(stardust.Tree(objects).Export(ctx, "/", filepath.Join(t.TempDir(), "x"), nil)),
			"FS":       first(stardust.Tree(objects).FS().Open(".")),
		} {
			if !errors.Is(err, stardust.StatusClosed) {
				t.Errorf("%s: %s: %v", name, call, err)
			}
		}
		for _, err := range stardust.Tree(objects).Children(0) {
			if !errors.Is(err, stardust.StatusClosed) {
				t.Errorf("%s: List: %v", name, err)
			}
		}
		for _, err := range stardust.Tree(objects).Walk("/") {
			if !errors.Is(err, stardust.StatusClosed) {
				t.Errorf("%s: Walk: %v", name, err)
			}
		}
	}
	for _, s := range []*stardust.PluginStream{stream, {}} {
		for call, err := range map[string]error{
			"Write":    first(s.Write([]byte("a"))),
			"ReadFrom": first(s.ReadFrom(strings.NewReader("a"))),
			"Finish":   first(s.Finish()),
			"Read":     first(s.Read(make([]byte, 1))),
			"ReadAt":   first(s.ReadAt(make([]byte, 1), 0)),
			"Seek":     first(s.Seek(0, io.SeekStart)),
			"WriteTo":  first(s.WriteTo(io.Discard)),
		} {
			if !errors.Is(err, stardust.StatusClosed) {
				t.Errorf("no stream: %s: %v", call, err)
			}
		}
		if s.Size() != 0 || s.Close() != nil {
			t.Error("no stream: Size and Close")
		}
	}
	for call, err := range map[string]error{
		"Close":      db.Close(),
		"Info":       first(db.Info()),
		"Snapshot":   first(db.Snapshot()),
		"AsOf":       first(db.AsOf(1)),
		"Check":      first(db.Check(ctx, nil)),
		"Backup":     db.Backup(ctx, "x", nil),
		"HoldWrites": first(db.HoldWrites(ctx)),
		"Attributes": first(nodes.LatestAttributes(db, 1)),
		"Patch":      first(db.Patch(1, parse(t, `{a 1}`), 0)),
		"Parse":      first(documents.ParseOptions(document)),
		"Decode":     document.Decode(new(any)),
		"JSON":       first(document.JSON()),
	} {
		if !errors.Is(err, stardust.StatusClosed) {
			t.Errorf("nil: %s: %v", call, err)
		}
	}
	for _, err := range db.Tree().Commits(0) {
		if !errors.Is(err, stardust.StatusClosed) {
			t.Errorf("nil: Transactions: %v", err)
		}
	}
	if snapshot.Revision() != 0 || document.Close() != nil {
		t.Error("nil: Revision and Close")
	}
}

// TestDamageOfAPageIsNamed flips a bit in each page in turn: the error names the page,
// the file, and the location.
func TestDamageOfAPageIsNamed(t *testing.T) {
	need.SlowUnderWine(t)
	db, _, path := aging(t)
	var nodes []stardust.NewNode
	for i := range 300 {
		nodes = append(nodes, stardust.NewNode{Name: fmt.Sprintf("%0100d", i)})
	}
	if _, err := db.Tree().Create(nodes...); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	whole, err := os.ReadFile(path)
	path = filepath.Join(kit.PlainDir(t), "damaged")
	if err != nil {
		t.Fatal(err)
	}
	named := 0
	for at := 12288; at+4096 <= len(whole); at += 4096 {
		damaged := slices.Clone(whole)
		damaged[at+300] ^= 4
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		db, err := stardust.Open(path, readOnly())
		if err == nil {
			for _, err = range db.Tree().Children(0) {
				if err != nil {
					break
				}
			}
			if err := db.Close(); err != nil {
				t.Error(err)
			}
		}
		if err == nil {
			continue
		}
		place := fmt.Sprintf("at offset %d of %s does not match its checksum", at, path)
		if !errors.Is(err, stardust.StatusEvaluationFailed) || !strings.Contains(err.Error(), place) {
			t.Errorf("page at %d: %v", at, err)
		}
		named++
	}
	if named < 10 {
		t.Errorf("%d pages were come across", named)
	}
}

func errorOf[T any](_ T, err error) error { return err }
