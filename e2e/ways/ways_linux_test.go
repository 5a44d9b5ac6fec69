package ways

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/gateway/mount"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/peertest"
)

// labels are the attributes of the file. A float64 would round the number, and a merge patch drop the null.
const labels = `{"owner":"ada","scan":{"id":12345678901234567890123,"due":null},"stardust/tags":{"team":"red"}}`

// prelude begins each script. The local file new has the new content.
const prelude = `
backup() { stardust import "$1" docs /docs --delete; }
vi() { vim -N -u NONE -i NONE -es -c 'set backupskip= updatecount=200' "$@" -c 'e m/docs/a.txt' -c s/draft/final/ -c wq; }
ask() { curl --noproxy '*' -sS --fail-with-body "$@"; }
http() { ask -u anybody:the-token-of-the-test "$@"; }
dav() { http -X "$1" "$URL/dav/docs/$2" -H "Destination: $URL/dav/docs/${3:-}"; }
s3() { ask --aws-sigv4 aws:amz:us-east-1:s3 -u key:a-secret-of-the-test -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@"; }
`

// way gives /docs/a.txt the content "final", or copies the file to /docs/b.txt.
type way struct {
	row    string // in the manual's table
	name   string
	needs  []need.Thing
	before string // a script that runs before the file gets its labels
	script string
	inGo   func(*stardust.DB) error
	copies bool
	// entries is how many entries of the log change the tree, if more than one.
	entries int
	// replacesTags is true where the protocol says so.
	replacesTags bool
}

func ways() []way {
	python, node := []need.Thing{need.CC, need.Python}, []need.Thing{need.CC, need.Node, need.Koffi}
	vim, rsync := []need.Thing{need.Vim}, []need.Thing{need.Rsync}
	return []way{
		{row: "a library", name: "Go", inGo: func(db *stardust.DB) error {
			_, err := db.Tree().WriteFile("/docs/a.txt", []byte("final\n"), nil)
			return err
		}},
		{row: "a library", name: "C", needs: []need.Thing{need.CC}, script: `
			cc -I "$SOURCE/cmd/libstardust" "$SOURCE/e2e/ways/testdata/write.c" "$STARDUST_LIBRARY" -Wl,-rpath,"${STARDUST_LIBRARY%/*}"; ./a.out`},
		{row: "a library", name: "Python", needs: python, script: `python3 -c 'import stardust
with stardust.Database("db") as db: db.write_text("/docs/a.txt", "final\n")'`},
		{row: "a library", name: "Python writes back", needs: python, script: `python3 -c 'import stardust
with stardust.Database("db") as db: db.write_text("/docs/a.txt", "final\n", attributes=db.attributes("/docs/a.txt"))'`},
		{row: "a library", name: "Node", needs: node, script: `node -e 'const { Database } = require(process.env.SOURCE + "/bindings/node");
			Database.open("db").then(db => db.writeFile("/docs/a.txt", "final\n").then(() => db.close()))'`},
		{row: "`put`", script: `stardust put db new /docs/a.txt`},
		{row: "`import`", script: `cp new docs/a.txt; backup db`},
		{row: "the mount", name: "in place", script: `cat new >m/docs/a.txt`},
		{row: "the mount", name: "sed", script: `sed -i s/draft/final/ m/docs/a.txt`},
		{row: "the mount", name: "vim", needs: vim, script: `vi`},
		{row: "the mount", name: "vim with backups elsewhere", needs: vim, script: `vi -c "set backupdir=$PWD"`},
		{row: "the mount", name: "rsync", needs: rsync, script: `cp new docs/a.txt; rsync -aI docs/ m/docs/`},
		{row: "WebDAV", name: "PUT", script: `http -T new $URL/dav/docs/a.txt`},
		{row: "WebDAV", name: "MOVE", entries: 2, script: `http -T new $URL/dav/docs/tmp; dav MOVE tmp a.txt`},
		{row: "WebDAV", name: "DELETE and MOVE", entries: 3, script: `http -T new $URL/dav/docs/tmp; dav DELETE a.txt; dav MOVE tmp a.txt`},
		{row: "WebDAV", name: "with a backup", entries: 3, script: `dav MOVE a.txt a.txt~; http -T new $URL/dav/docs/a.txt; dav DELETE a.txt~`},
		{row: "WebDAV", name: "as Word", entries: 4, script: `http -T new $URL/dav/docs/tmp; dav MOVE a.txt old; dav MOVE tmp a.txt; dav DELETE old`},
		{row: "WebDAV", name: "as macOS", entries: 5, script: `
			dav MKCOL sb; http -T new $URL/dav/docs/sb/tmp; dav MOVE a.txt sb/old; dav MOVE sb/tmp a.txt; dav DELETE sb`},
		{row: "S3", replacesTags: true, script: `s3 -T new $URL/docs/a.txt`},
		{row: "HTTP", script: `http -T new $URL/v1/files/docs/a.txt`},
		{row: "a copy", name: "cp", copies: true, script: `stardust cp db /docs/a.txt /docs/b.txt`},
		{row: "a copy", name: "WebDAV", copies: true, script: `dav COPY a.txt b.txt`},
		{row: "a copy", name: "S3", copies: true, script: `s3 -X PUT $URL/docs/b.txt -H 'x-amz-copy-source: docs/a.txt'`},
		{row: "`restore`", before: `stardust put db new /docs/a.txt; stardust tag db good; backup db`, script: `stardust restore db /docs --at good`},
		{row: "a replay", entries: 2, before: `stardust push db $BUCKET; stardust clone $BUCKET other`, script: `
			stardust push db $BUCKET; cp new docs/a.txt; backup other; stardust pull other --replay; stardust push other; stardust pull db`},
		{row: "a repair", entries: 2, before: `stardust push db $BUCKET; cp -a bucket saved; cp -a docs lost; cp new lost/a.txt
			stardust import $BUCKET lost /docs --delete; rm -r bucket; mv saved bucket`, script: `
			stardust push db $BUCKET; stardust check --repair $BUCKET; stardust pull db`},
		{row: "`salvage`", script: `stardust put db new /docs/a.txt; mv db damaged; stardust salvage damaged db`},
	}
}

func TestAttributesQueriesDiffsAndUndoSurviveEveryWayToChangeAFile(t *testing.T) {
	need.NoRace(t)
	program := peertest.Program(t)
	manual := string(must(os.ReadFile("../../docs/reference/attributes.md")))
	for _, way := range ways() {
		t.Run(strings.TrimSpace(strings.Trim(way.row, "`")+" "+way.name), func(t *testing.T) {
			t.Parallel()
			if !strings.Contains(manual, "\n| "+way.row+" |") {
				t.Errorf("the manual's table lacks %s", way.row)
			}
			w := newWorld(t, program, way.needs)
			w.sh("mkdir docs m bucket; echo draft >docs/a.txt; echo final >new; backup db\n" + way.before)
			var labeled int64
			w.with(func(db *stardust.DB) {
				options := &stardust.PutOptions{Attributes: must(stardust.Parse([]byte(labels), stardust.JSON))}
				labeled = must(db.Tree().WriteFile("/docs/a.txt", []byte("draft\n"), options)).Revision
			})
			w.change(&way)
			w.with(func(db *stardust.DB) {
				way.checkResult(t, db, labeled)
				way.checkUndo(t, db, labeled)
			})
		})
	}
}

func (w *way) checkResult(t *testing.T, db *stardust.DB, labeled int64) {
	t.Helper()
	at, content, found, diff := "/docs/a.txt", "final\n", "[a.txt]", "[changed /docs/a.txt []]"
	if w.copies {
		at, content, found, diff = "/docs/b.txt", "draft\n", "[a.txt b.txt]", "[created /docs/b.txt []]"
	}
	var want, got attributes.Set
	kit.Must(t, json.Unmarshal([]byte(labels), &want), must(db.Tree().Attributes(at)).Decode(&got))
	if w.replacesTags {
		want[attributes.NameTags], diff = nil, "[changed /docs/a.txt [stardust/tags]]"
	}
	for name := range want {
		equal(t, name, string(got[name]), string(want[name]))
	}
	equal(t, "the content", string(must(db.Tree().ReadFile(at))), content)
	equal(t, "the query", filesOfAda(db), found)
	equal(t, "the diff", diffSince(db, labeled), diff)
}

func (w *way) checkUndo(t *testing.T, db *stardust.DB, labeled int64) {
	t.Helper()
	ctx := t.Context()
	unlabeled := must(history.TakeBack(ctx, db, labeled, &history.UndoOptions{DryRun: true}))
	equal(t, "what an undo of the labels changes", fmt.Sprint(len(unlabeled.Changes), unlabeled.Changes[0].Path()), "1/docs/a.txt")
	var entries []int64
	for entry, err := range history.Runs(ctx, db, must(history.ResolveUndo(ctx, db, history.Latest, ""))+1, nil) {
		if must(entry, err).Commit.ID > labeled && entry.Changes.Total > 0 {
			entries = append(entries, entry.Commit.ID)
		}
	}
	equal(t, "the entries of the log", len(entries), max(w.entries, 1))
	for _, revision := range entries {
		kit.Must(t, kit.ErrorOf(history.TakeBack(ctx, db, revision, &history.UndoOptions{Run: true})))
	}
	equal(t, "the diff after the undo", diffSince(db, labeled), "[]")
	equal(t, "the query after the undo", filesOfAda(db), "[a.txt]")
}

func filesOfAda(db *stardust.DB) string {
	var names []string
	for match, err := range db.Tree().Find("/", stardust.Filter{"owner": "ada"}, nil) {
		names = append(names, path.Base(must(match, err).Path))
	}
	return fmt.Sprint(names)
}

func diffSince(db *stardust.DB, revision int64) string {
	var words []any
	for _, d := range must(history.Diff(must(db.AsOf(revision)).Tree(), db.Tree(), "/")) {
		words = append(words, d.Action, d.Path(), d.Attributes)
	}
	return fmt.Sprint(words)
}

// world is a directory with the database db.
type world struct {
	*testing.T
	dir, program string
	env          []string
}

func newWorld(t *testing.T, program string, needs []need.Thing) *world {
	need.Ask(t, needs...)
	dir, source := kit.PlainDir(t), must(filepath.Abs("../.."))
	env := append(os.Environ(), "PATH="+filepath.Dir(program)+":"+os.Getenv("PATH"), "XDG_CACHE_HOME="+dir+"/cache",
		"SOURCE="+source, "PYTHONPATH="+source+"/bindings/python", "PYTHONDONTWRITEBYTECODE=1", "BUCKET=file://"+dir+"/bucket")
	if slices.Contains(needs, need.CC) {
		env = append(env, "STARDUST_LIBRARY="+peertest.Library(t))
	}
	return &world{t, dir, program, env}
}

func (w *world) sh(script string) {
	w.Helper()
	cmd := exec.CommandContext(w.Context(), "sh", "-euxc", prelude+script)
	cmd.Dir, cmd.Env = w.dir, w.env
	kit.Run(w.T, cmd)
}

func (w *world) with(use func(*stardust.DB)) {
	db := must(stardust.Open(w.dir+"/db", &stardust.Options{Shared: true, Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}}))
	defer func() { kit.Must(w.T, db.Close()) }()
	use(db)
}

// change goes a way, with the mount or the server that it needs.
func (w *world) change(way *way) {
	switch {
	case way.inGo != nil:
		w.with(func(db *stardust.DB) { kit.Must(w.T, way.inGo(db)) })
	case way.row == "the mount":
		w.onMount(way.script)
	case strings.Contains(way.script, "$URL"), strings.Contains(way.script, "dav "):
		need.Ask(w.T, need.Curl)
		address := peertest.Start(w.T, func(host, port string) []string {
			return []string{
				"env", "STARDUST_ACCESS_KEY_ID=key", "STARDUST_SECRET_ACCESS_KEY=a-secret-of-the-test", "XDG_CACHE_HOME=" + w.dir + "/cache",
				"STARDUST_TOKEN=the-token-of-the-test", w.program, "serve", w.dir + "/db", "--listen", host + ":" + port,
			}
		})
		w.sh("URL=http://" + address + "\n" + way.script)
	default:
		w.sh(way.script)
	}
}

// onMount runs a script while m is mounted. The mount's clock stands still, so that a busy machine causes no pause.
func (w *world) onMount(script string) {
	need.Ask(w.T, need.FUSE)
	w.with(func(db *stardust.DB) {
		now := time.Now()
		m := must(mount.New(db, w.dir+"/m", &mount.Options{Now: func() time.Time { return now }}))
		defer func() { kit.Must(w.T, m.Unmount()) }()
		w.sh(script)
	})
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func equal[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}
