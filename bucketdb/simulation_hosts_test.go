package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/history/replay"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/objectstore"
)

// TestSimulationOfHosts lets several hosts share a bucket by replay and push. They have real files,
// whole or partial, and each forgets and purges when it likes. No two writes have the same text, so
// a text says who wrote it, and the judge needs nothing but the trees before and after a replay.
func TestSimulationOfHosts(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	need.SlowUnderWine(t)
	kit.EachSeed(t, need.Seeds(t, 5, 200), func(t *testing.T, seed uint64) {
		w := newHosts(t, seed)
		for range 70 {
			w.step(w.hosts[w.rand.IntN(len(w.hosts))])
		}
		for _, h := range w.hosts {
			w.sync(h)
		}
		w.judgeEnd()
	})
}

// keptNights is the count of each host's retention rule.
const keptNights = 2

// texts has the text of each file of a tree, by path.
type texts map[string]string

type hosts struct {
	t     *testing.T
	seed  uint64
	rand  *rand.Rand
	store objectstore.Store
	hosts []*host
	steps []string

	written map[stardust.Digest]string // all texts
	shared  texts                      // the bucket's latest tree
	purged  map[string]bool            // the names that were purged in the bucket
}

type host struct {
	name, path string
	db         *stardust.DB
	fetcher    *Fetcher

	base   texts           // the tree after its last sync
	wrote  []string        // since then
	purged map[string]bool // since then
	nights []string        // the texts of its nightly runs
}

func newHosts(t *testing.T, seed uint64) *hosts {
	w := &hosts{
		t: t, seed: seed, rand: rand.New(rand.NewPCG(seed, 34)), store: newStore(),
		written: make(map[stardust.Digest]string), purged: make(map[string]bool),
	}
	first := &host{db: newDB(t)}
	for _, name := range []string{"f0", "f1", "f2", "secret0", "secret1", "secret2"} {
		w.write(t.Context(), first, name)
	}
	mustPush(t, first.db, w.store)
	w.shared = w.textsOf(first.db)
	for i, keep := range []Keep{KeepAll, KeepRead, []Keep{KeepAll, KeepRead}[w.rand.IntN(2)]} {
		h := &host{name: fmt.Sprint("host", i), path: filepath.Join(need.FastDir(t), "db"), base: w.shared, purged: make(map[string]bool)}
		_, err := Clone(t.Context(), w.store, h.path, &PullOptions{Keep: keep, URL: "memory:"})
		w.must(err)
		w.open(h)
		w.hosts = append(w.hosts, h)
	}
	return w
}

func (w *hosts) must(err error) {
	w.t.Helper()
	if err != nil {
		w.fail("%v", err)
	}
}

func (w *hosts) fail(format string, a ...any) {
	w.t.Helper()
	w.t.Fatalf("seed %d: %s\n%s", w.seed, fmt.Sprintf(format, a...), strings.Join(w.steps, "\n"))
}

func (w *hosts) recordStep(h *host, what ...any) {
	w.steps = append(w.steps, strings.TrimSpace(h.name+" "+fmt.Sprintln(what...)))
}

func (w *hosts) open(h *host) {
	h.db = openDB(w.t, h.path)
	var err error
	h.fetcher, err = Fetch(w.t.Context(), h.db, func(context.Context) (objectstore.Store, error) { return w.store, nil }, nil)
	w.must(err)
	w.t.Cleanup(h.fetcher.Close)
}

func (w *hosts) write(ctx context.Context, h *host, name string) string {
	text := fmt.Sprintf("%s#%d", name, len(w.written))
	w.recordStep(h, "writes", text)
	r, err := h.db.Tree().WithContext(ctx).Put(name, strings.NewReader(text), &stardust.PutOptions{Parents: true})
	w.must(err)
	w.written[r.Digest], h.wrote = text, append(h.wrote, text)
	return text
}

func (w *hosts) textsOf(db *stardust.DB) texts {
	all := texts{}
	for entry, err := range db.Tree().Walk("/") {
		if w.must(err); entry.Record.Kind == stardust.KindFile {
			all[entry.Path] = w.written[entry.Record.Digest]
		}
	}
	return all
}

func (w *hosts) step(h *host) {
	ctx := w.t.Context()
	name, secret := fmt.Sprint("f", w.rand.IntN(4)), fmt.Sprint("secret", w.rand.IntN(3))
	node, absent := nodes.Resolve(h.db.Tree(), name)
	switch n := w.rand.IntN(20); {
	case n < 3:
		w.write(ctx, h, name)
	case n < 5 && absent == nil:
		w.recordStep(h, "removes", name)
		w.must(h.db.Tree().Remove(node.Entity, 0))
	case n < 6 && absent == nil:
		to := fmt.Sprint("moved", len(w.steps))
		w.recordStep(h, "moves", name, to)
		_, err := h.db.Tree().Move(node.Entity, 0, to, 0, false)
		w.must(err)
	case n < 9:
		w.must((*core.DB)(h.db).Run(ctx, &core.RunOptions{Command: "import", Host: h.name, Destinations: []string{"/" + h.name}}, func(ctx context.Context) error {
			h.nights = append(h.nights, w.write(ctx, h, h.name+"/dump"))
			return nil
		}))
	case n < 12:
		w.recordStep(h, "forgets")
		_, err := h.db.Forget(ctx, &stardust.ForgetOptions{KeepLast: keptNights})
		w.must(err)
	case n < 13:
		w.recordStep(h, "collects")
		collectAll(w.t, w.store)
	case n < 15 && h.base[secret] != "" && !h.purged[secret]:
		if w.rand.IntN(3) > 0 {
			w.write(ctx, h, secret)
			return
		}
		w.recordStep(h, "purges", secret)
		_, err := kit.Purged(h.db.Purge(ctx, []string{"/" + secret}, nil))
		w.must(err)
		h.purged[secret] = true
	default:
		w.sync(h)
	}
}

// sync is pull --replay and push.
func (w *hosts) sync(h *host) {
	own := w.textsOf(h.db)
	h.fetcher.Close()
	w.must(h.db.Close())
	report, err := Replay(w.t.Context(), h.path, w.store, nil)
	w.recordStep(h, "syncs", report.Replayed)
	w.must(err)
	var conflicts []replay.Conflict
	if report.Replayed != nil {
		conflicts = report.Replayed.Conflicts
		w.must(os.Remove(report.Original))
	}
	w.open(h)
	_, err = Push(w.t.Context(), h.db, w.store, nil)
	w.must(err)
	now := w.textsOf(h.db)
	maps.Copy(w.purged, h.purged)
	if problem := w.judge(h, own, now, conflicts); problem != "" {
		w.fail("%s\nbase   %v\nown    %v\ntheirs %v\nnow    %v", problem, h.base, own, w.shared, now)
	}
	w.mustLackPurged(h.db)
	h.base, h.wrote, w.shared = now, nil, now
	clear(h.purged)
}

func (t texts) has(text string) bool { return slices.Contains(slices.Collect(maps.Values(t)), text) }

// judge says what is wrong with the tree after a replay, or returns "".
func (w *hosts) judge(h *host, own, now texts, conflicts []replay.Conflict) string {
	base, theirs := h.base, w.shared
	// A change of content follows a move, whichever side made which.
	movedThere := func(path string) bool {
		return theirs[path] != base[path] && base.has(theirs[path]) && slices.Contains(h.wrote, now[path])
	}
	for path, text := range theirs {
		movedHere := !base.has(text) && own[path] != base[path] && now.has(text)
		if text != base[path] && !w.purged[path] && now[path] != text && !movedHere && !movedThere(path) {
			return "the other side's " + path + " was undone"
		}
		if text == own[path] && !w.purged[path] && now[path] != text {
			return "both had " + path
		}
	}
	for path, text := range own {
		// After a purge there, a file that was removed there and has expired cannot be told from a purged one.
		name, _, _ := strings.Cut(text, "#")
		taken := len(w.purged) > 0 && !theirs.has(base[name]) && slices.Contains(conflicts, replay.Conflict{Name: "/" + path, Reason: replay.ReasonPurged})
		if !base.has(text) && !w.purged[path] && !now.has(text) && !taken {
			return "the host's " + path + " was lost"
		}
	}
	for path, text := range now {
		switch {
		case !own.has(text) && !theirs.has(text) && !movedThere(path):
			return path + " comes from nowhere"
		case base[path] == text && (own[path] != text || theirs[path] != text):
			return path + " came back"
		case w.purged[strings.Split(text, "#")[0]] && theirs[path] != text:
			return path + " was purged"
		case own[path] == "" && theirs[path] == "" && !slices.ContainsFunc(conflicts, func(c replay.Conflict) bool { return c.KeptAs != "" }):
			return "no conflict was reported for " + path
		}
	}
	return ""
}

func (w *hosts) mustLackPurged(db *stardust.DB) {
	for t, err := range db.Tree().Commits(0) {
		w.must(err)
		for _, f := range t.Facts {
			if name, _ := f.Value.(string); w.purged[name] {
				w.fail("revision %d names %s", t.ID, name)
			}
		}
	}
}

// judgeEnd looks at what a new machine gets.
func (w *hosts) judgeEnd() {
	collectAll(w.t, w.store)
	mustBeSound(w.t, w.store)
	db := mustClone(w.t, w.store)
	mustBeWhole(w.t, db)
	w.mustLackPurged(db)
	if got := w.textsOf(db); !maps.Equal(got, w.shared) {
		w.fail("a clone has %v, want %v", got, w.shared)
	}
	for _, h := range w.hosts {
		node, err := nodes.Resolve(db.Tree(), h.name+"/dump")
		if errors.Is(err, stardust.StatusNotFound) && len(h.nights) == 0 {
			continue
		}
		w.must(err)
		versions, err := nodes.History(db.Tree(), node.Entity)
		w.must(err)
		for _, night := range h.nights[max(0, len(h.nights)-keptNights):] {
			if !slices.ContainsFunc(versions, func(v stardust.Version) bool { return w.read(db, v.Digest) == night }) {
				w.fail("the night %s was lost", night)
			}
		}
	}
}

func (w *hosts) read(db *stardust.DB, digest stardust.Digest) string {
	reader, err := db.Tree().Open(digest)
	w.must(err)
	defer reader.Close()
	data, err := io.ReadAll(reader)
	w.must(err)
	return string(data)
}
