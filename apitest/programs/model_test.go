package programs

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/history/replay"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// plain is a tree in memory, by path. A directory has no content.
type plain map[string]node

type node struct{ content, color string }

func (p plain) isDirectory(at string) bool {
	n, exists := p[at]
	return at == "/" || exists && n.content == ""
}

func (p plain) has(at string) bool {
	_, exists := p[at]
	return exists
}

// take removes a node with all beneath it, and returns them by their paths from it.
func (p plain) take(at string) plain {
	taken := plain{}
	for name, n := range p {
		if name == at || strings.HasPrefix(name, at+"/") {
			taken[name[len(at):]] = n
			delete(p, name)
		}
	}
	return taken
}

func (p plain) mkdirAll(at string) bool {
	if at == "/" || p.has(at) {
		return p.isDirectory(at)
	}
	p[at] = node{}
	return p.mkdirAll(path.Dir(at))
}

func (p plain) rename(from, to string) bool {
	if from == to || !p.has(from) {
		return p.has(from)
	}
	if !p.isDirectory(path.Dir(to)) || strings.HasPrefix(to, from+"/") || p.has(to) && p.isDirectory(to) != p.isDirectory(from) || len(p.take(to)) > 1 {
		return false
	}
	for rest, n := range p.take(from) {
		p[to+rest] = n
	}
	return true
}

// step is an edit of both trees. inPlain reports whether it is valid.
type step struct {
	text    string
	inPlain func(plain) bool
	inBatch func(*stardust.Batch) error
}

func renaming(from, to string) step {
	return step{"rename " + from + " " + to, func(p plain) bool { return p.rename(from, to) }, func(b *stardust.Batch) error { return b.Rename(from, to, nil) }}
}

// randomSteps uses so few names that most edits meet earlier ones.
func randomSteps(r *rand.Rand) []step {
	pick := func() (at string) {
		for range 1 + r.IntN(3) {
			at += "/" + string(rune('a'+r.IntN(3)))
		}
		return at
	}
	at, other, word := pick(), pick(), fmt.Sprint("w", r.IntN(30))
	switch r.IntN(10) {
	case 0:
		return []step{{"put " + at + " " + word, func(p plain) bool {
			wasDirectory := p.isDirectory(at)
			p[at] = node{word, p[at].color}
			return !wasDirectory && p.mkdirAll(path.Dir(at))
		}, func(b *stardust.Batch) error {
			return b.Put(at, strings.NewReader(word), &stardust.PutOptions{Parents: true})
		}}}
	case 1:
		return []step{{"mkdir " + at, func(p plain) bool { return p.mkdirAll(at) }, func(b *stardust.Batch) error { return b.Mkdir(at, &stardust.MkdirOptions{Parents: true}) }}}
	case 2:
		recursive := r.IntN(2) == 0
		return []step{{fmt.Sprint("delete ", at, " ", recursive), func(p plain) bool {
			count := len(p.take(at))
			return count == 1 || count > 1 && recursive
		}, func(b *stardust.Batch) error { return b.Delete(at, &stardust.DeleteOptions{Recursive: recursive}) }}}
	case 3:
		return []step{{"patch " + at + " " + word, func(p plain) bool {
			existed := p.has(at)
			p[at] = node{p[at].content, word}
			return existed
		}, func(b *stardust.Batch) error {
			patch, err := stardust.Parse([]byte("color "+word), stardust.DUST)
			return cmp.Or(err, b.Patch(at, patch, nil))
		}}}
	case 4, 5, 6:
		return []step{renaming(at, "/third"), renaming(other, at), renaming("/third", other)}
	}
	return []step{renaming(at, other)}
}

// commitRandom commits a batch of which few edits are invalid, and returns what the tree must be then.
func commitRandom(t *testing.T, r *rand.Rand, tree stardust.Tree, before plain) (after plain, revision int64) {
	after = maps.Clone(before)
	batch := tree.NewBatch(nil)
	var texts []string
	refused := -1
	for count := 1 + r.IntN(10); len(texts) < count && refused < 0; {
		steps, tried := randomSteps(r), maps.Clone(after)
		invalid := slices.IndexFunc(steps, func(s step) bool { return !s.inPlain(tried) })
		if invalid >= 0 && r.IntN(60) > 0 {
			continue
		}
		after = tried
		if invalid >= 0 {
			refused, after = len(texts)+invalid, before
		}
		for _, s := range steps {
			texts = append(texts, s.text)
			ok(t, s.inBatch(batch))
		}
	}
	result, err := batch.Commit()
	t.Logf("%d: %q", result.Revision, texts)
	failed, isOfEdit := errors.AsType[*stardust.EditError](err)
	if refused < 0 && err != nil || refused >= 0 && (!isOfEdit || failed.Index != refused) {
		t.Fatalf("got %v; want the refusal of index %d", err, refused)
	}
	wantTree(t, "the batch", tree, after)
	return after, result.Revision
}

func plainOf(t *testing.T, tree stardust.Tree) plain {
	t.Helper()
	got := plain{}
	for entry, err := range tree.Walk("/") {
		ok(t, err)
		if entry.Path == "" {
			continue
		}
		var attributes struct{ Color string }
		document, err := nodes.Attributes(tree, entry.Record.Entity)
		ok(t, err)
		text, err := document.JSON()
		ok(t, cmp.Or(err, json.Unmarshal(text, &attributes)))
		content, _ := tree.ReadFile(entry.Path) // a directory has none
		got["/"+entry.Path] = node{string(content), attributes.Color}
	}
	return got
}

func wantTree(t *testing.T, after string, tree stardust.Tree, want plain) {
	t.Helper()
	got := plainOf(t, tree)
	if !maps.Equal(got, want) {
		t.Fatalf("after %s the tree is\n%v, want\n%v", after, got, want)
	}
}

// wantHistory checks that the log after a revision has one commit for each of some trees.
func wantHistory(t *testing.T, after string, db *stardust.DB, since int64, want []plain) {
	t.Helper()
	count := 0
	for commit, err := range db.Tree().Commits(since + 1) {
		ok(t, err)
		if count == len(want) {
			t.Fatalf("after %s there are more than %d commits", after, count)
		}
		then, err := db.AsOf(commit.ID)
		ok(t, err)
		wantTree(t, fmt.Sprint(after, ", at ", commit.ID), then.Tree(), want[count])
		changes, err := history.ChangesOf(t.Context(), db, &commit, nil)
		ok(t, err)
		for _, c := range changes.List {
			if c.Action != history.Removed && !want[count].has(c.Path) {
				t.Fatalf("the log of %d has %+v", commit.ID, c)
			}
		}
		count++
	}
	if count != len(want) {
		t.Fatalf("after %s there are %d commits, want %d", after, count, len(want))
	}
}

// wantCopiesReported checks that some conflict names each node that has the name of a conflict copy.
func wantCopiesReported(t *testing.T, db *stardust.DB, conflicts []replay.Conflict) {
	t.Helper()
	for at := range plainOf(t, db.Tree()) {
		namesNode := func(c replay.Conflict) bool { return c.KeptAs == at || c.OtherAt == at }
		if strings.Contains(path.Base(at), ".conflict-") && !slices.ContainsFunc(conflicts, namesNode) {
			t.Errorf("no conflict names %s: %+v", at, conflicts)
		}
	}
}

// grow commits batches, undoes some, and returns the tree of each commit.
func grow(t *testing.T, r *rand.Rand, db *stardust.DB, now plain, commits int) (trees []plain) {
	for len(trees) < commits {
		next, revision := commitRandom(t, r, db.Tree(), now)
		if revision == 0 {
			continue
		}
		trees = append(trees, next)
		if r.IntN(3) > 0 {
			now = next
			continue
		}
		ok(t, errorOf(history.TakeBack(t.Context(), db, revision, nil)))
		wantTree(t, "the undo", db.Tree(), now)
		trees = append(trees, now)
	}
	return trees
}

// After each batch, another commit approves one node. The undo of the batch must keep the approval. It may be refused
// only if the batch has made that node.
func TestUndoKeepsALaterAttribute(t *testing.T) {
	approval, err := stardust.Parse([]byte("approved true"), stardust.DUST)
	ok(t, err)
	withdrawal, err := stardust.Parse([]byte(`{"approved":null}`), stardust.JSON)
	ok(t, err)
	for seed := range need.Seeds(t, 4, 200) {
		r := rand.New(rand.NewPCG(seed, 1))
		db, _ := openAt(t, newPath(t), nil)
		tree, before := db.Tree(), plain{}
		for range 30 {
			previous := infoOf(t, db).LastRevision
			after, revision := commitRandom(t, r, tree, before)
			if revision == 0 || len(after) == 0 || r.IntN(3) == 0 {
				before = after
				continue
			}
			at := slices.Sorted(maps.Keys(after))[r.IntN(len(after))]
			ok(t, errorOf(tree.Patch(at, approval, nil)))
			node, err := nodes.Resolve(tree, at)
			ok(t, err)
			isNew := node.Entity > previous
			err = errorOf(history.TakeBack(t.Context(), db, revision, nil))
			if err != nil && (!isNew || !errors.Is(err, stardust.StatusConflict)) {
				t.Fatalf("seed %d: the undo after an approval of %s: %v", seed, at, err)
			}
			var approved []string
			for match, err := range tree.Find("/", stardust.Filter{"approved": true}, nil) {
				ok(t, err)
				approved = append(approved, match.Path)
			}
			if len(approved) != 1 {
				t.Fatalf("seed %d: the approval of %s is at %q", seed, at, approved)
			}
			if err != nil {
				wantTree(t, "a refused undo", tree, after)
			} else if !isNew {
				wantTree(t, "the undo", tree, before)
			}
			ok(t, errorOf(tree.Patch(approved[0], withdrawal, nil)))
			before = plainOf(t, tree)
		}
	}
}

func TestBatchesAgreeWithAPlainTree(t *testing.T) {
	need.Long(t)
	need.NotOnWindows(t, need.NoGuests)
	for seed := range need.Seeds(t, 12, 400) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { compareWithPlain(t, seed) })
	}
}

func compareWithPlain(t *testing.T, seed uint64) {
	r, ctx, bucket, path := rand.New(rand.NewPCG(seed, 0)), t.Context(), memory.New(nil), newPath(t)
	db, _ := openAt(t, path, &stardust.Options{Shared: true})
	writer := db
	if seed%2 == 1 {
		writer, _ = openAt(t, path, &stardust.Options{Shared: true})
	}
	pushAndClone := func() *stardust.DB {
		to := newPath(t)
		ok(t, errorOf(bucketdb.Push(ctx, db, bucket, nil)))
		ok(t, errorOf(bucketdb.Clone(ctx, bucket, to, nil)))
		clone, _ := openAt(t, to, nil)
		return clone
	}
	early := grow(t, r, writer, plain{}, 8)
	common, rebased, rival, merged := infoOf(t, db).LastRevision, pushAndClone(), pushAndClone(), pushAndClone()
	late := grow(t, r, writer, early[len(early)-1], 16)
	last := late[len(late)-1]
	wantHistory(t, "the batches", db, 0, slices.Concat(early, late))
	follower := pushAndClone()
	wantHistory(t, "a push", follower, common, late)

	ok(t, rebased.SetTag(ctx, "diverged", common))
	diverged := infoOf(t, rebased).LastRevision
	report, err := replay.Commits(ctx, db, rebased, common)
	if err != nil || len(report.Conflicts) > 0 {
		t.Fatalf("replay: %+v, %v", report, err)
	}
	wantHistory(t, "a replay", rebased, diverged, late)
	grow(t, r, rival, early[len(early)-1], 3)
	report, err = replay.Commits(ctx, db, rival, common) // with conflicts, whose outcome has no plain tree
	ok(t, err)
	wantCopiesReported(t, rival, report.Conflicts)

	ok(t, db.SetTag(ctx, "common", common))
	ok(t, errorOf(db.Forget(ctx, &stardust.ForgetOptions{KeepLast: 2 + r.IntN(6)})))
	fresh := pushAndClone()
	ok(t, errorOf(bucketdb.Pull(ctx, follower, bucket, nil)))
	ok(t, errorOf(replay.Commits(ctx, db, merged, common)))
	for name, one := range map[string]*stardust.DB{"a forget": db, "its clone": fresh, "its pull": follower, "its replay": merged} {
		wantTree(t, name, one.Tree(), last)
		wantSound(t, one)
	}
	wantSound(t, rival)

	from, to := infoOf(t, rebased).Path, newPath(t)
	ok(t, rebased.Close())
	ok(t, errorOf(stardust.Salvage(ctx, from, to, nil)))
	salvaged, _ := openAt(t, to, nil)
	wantHistory(t, "a salvage", salvaged, diverged, late)
}

func TestBatchesOfALiveDatabaseAreWholeInItsBucket(t *testing.T) {
	bucket, clone := memory.New(nil), newPath(t)
	live, err := bucketdb.Open(t.Context(), bucket, newPath(t), &bucketdb.LiveOptions{Database: &stardust.Options{Plugins: stardust.Plugins{Objects: new(stardust.ObjectsPlugin)}}})
	ok(t, err)
	defer live.Close()
	trees := grow(t, rand.New(rand.NewPCG(1, 1)), live.DB, plain{}, 30)
	ok(t, errorOf(bucketdb.Clone(t.Context(), bucket, clone, nil)))
	db, _ := openAt(t, clone, nil)
	wantHistory(t, "a clone", db, 0, trees)
}
