package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/plant"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// A forget is planned on a snapshot, and made in many commits. Before each of them, somebody may do
// something that the plan did not foresee. Nothing that anybody was promised may go, and nothing else may stay.
func TestActsBetweenTheStepsOfAForget(t *testing.T) {
	need.NoRace(t)
	need.Long(t)
	need.SlowUnderWine(t)
	kit.EachSeed(t, need.Seeds(t, uint64(2*len(acts)), 300), func(t *testing.T, seed uint64) {
		r := newStepsRun(t, seed)
		defer r.close()
		r.play()
	})
}

func TestTheStepsCatchPlantedBugs(t *testing.T) {
	need.Long(t)
	const steps, confirm = "../../internal/db/engine/forget_steps.go", "../../internal/storage/catalog/forget_confirm.go"
	for name, bug := range map[string]plant.Bug{
		"a new tag or pin is overlooked": {File: steps, Right: "!s.steps.Drops(pin.First, pin.Last)", Wrong: "true"},
		"a new policy is overlooked":     {File: steps, Right: "policy != s.decision.Policy", Wrong: "policy < 0"},
		"a scratch is overlooked":        {File: steps, Right: "adopted[row] || spared.has(row)", Wrong: "adopted[row]"},
		"a new name is overlooked":       {File: confirm, Right: "!named && !spare(p.ID)", Wrong: "!spare(p.ID)"},
		"a shared chunk is overlooked":   {File: confirm, Right: "s.since.chunks[c.ID] || recent.chunks[c.ID] || ", Wrong: ""},
		"another forget is overlooked":   {File: confirm, Right: "err == nil && mark != s.mark", Wrong: "mark.Count < 0"},
	} {
		t.Run(name, func(t *testing.T) { bug.Check(t, "TestActsBetweenTheStepsOfAForget") })
	}
}

// acts are what may happen between two steps. Each seed has one of them often, and the later seeds the others too.
var acts = []func(*stepsRun){
	(*stepsRun).putNew, (*stepsRun).putAgain, (*stepsRun).putWithOldChunk, (*stepsRun).nameByDigest, (*stepsRun).holdInScratch,
	(*stepsRun).tag, (*stepsRun).pin, (*stepsRun).keepEverything, (*stepsRun).forgetOne, (*stepsRun).interrupt, (*stepsRun).replicate,
}

type files = map[string][]byte

// stepsRun is one seed's database, and a model of it.
type stepsRun struct {
	*testing.T
	seed   uint64
	random *rand.Rand
	path   string
	db     *stardust.DB // the holder
	caller *stardust.DB // that forgets
	opened []*stardust.DB
	cancel context.CancelFunc

	trees    map[int64]files // by revision
	latest   files
	contents [][]byte // all that were ever put
	promised []int64  // revisions that must stay
	held     [][]byte // contents that must stay
	releases []func()
	bucket   objectstore.Store
	replica  *stardust.DB
}

func newStepsRun(t *testing.T, seed uint64) *stepsRun {
	r := &stepsRun{T: t, seed: seed, random: rand.New(rand.NewPCG(seed, 1)), trees: map[int64]files{}, latest: files{}}
	r.path = filepath.Join(need.FastDir(t), "db")
	r.db = r.open(r.path)
	r.caller = r.db
	if seed%5 == 4 && os.PathSeparator == '/' { // Windows has no guests
		r.caller = r.open(r.path)
	}
	return r
}

func (r *stepsRun) open(path string) *stardust.DB {
	db, err := stardust.Open(path, &stardust.Options{Plugins: withObjects().Plugins, Shared: true})
	r.must(err)
	r.opened = append(r.opened, db)
	return db
}

func (r *stepsRun) close() {
	for _, db := range slices.Backward(r.opened) {
		_ = db.Close()
	}
}

func (r *stepsRun) must(err error) {
	r.Helper()
	if err != nil {
		r.Errorf("seed %d: %v", r.seed, err) // not Fatal: a guest's steps run in another goroutine
	}
}

func (r *stepsRun) play() {
	r.must(r.db.SetRetention(r.Context(), &stardust.ForgetOptions{KeepLast: 1}))
	for i := range 16 {
		if i == 9 {
			r.put(twoChunks(r.seed))
			r.put(r.small())
		}
		r.putNew()
	}
	for name := range maps.Clone(r.latest) {
		r.putAt(name, r.small())
	}
	ctx, cancel := context.WithCancel(r.Context())
	r.cancel = cancel
	steps := 0
	var acting sync.Mutex
	setPace(r.db, 6, func() {
		if r.Failed() || !acting.TryLock() {
			return
		}
		defer acting.Unlock()
		steps++
		r.act(steps)
		r.verify(r.db)
	})
	_, err := r.caller.Forget(ctx, &stardust.ForgetOptions{Stored: true})
	acting.Lock() // a guest that is interrupted does not wait for its holder
	interrupted := ctx.Err() != nil
	if !interrupted {
		r.must(err)
	}
	cancel()
	if r.caller != r.db {
		r.must(r.caller.Close())
		r.must(r.db.Close()) // it waits for a step that the guest has left
		r.db, r.held = r.open(r.path), nil
	}
	if steps < 2 && !interrupted {
		r.must(fmt.Errorf("the forget took %d steps", steps))
	}
	setPace(r.db, 6, nil)
	r.verify(r.db)
	r.finish()
}

func (r *stepsRun) act(step int) {
	own := acts[r.seed%uint64(len(acts))]
	switch {
	case step == 2, step < 9 && r.random.IntN(3) == 0:
		own(r)
	case step > 1 && step < 9 && r.seed >= uint64(len(acts)):
		acts[r.random.IntN(len(acts))](r)
	}
}

// finish ends all promises. One more forget must then leave only the latest files' content.
func (r *stepsRun) finish() {
	if r.replica != nil {
		r.replicate()
	}
	for _, release := range r.releases {
		release()
	}
	r.promised, r.held = nil, nil
	r.putNew()
	_, err := r.db.Forget(r.Context(), &stardust.ForgetOptions{KeepLast: 1, Detach: r.replica != nil})
	r.must(err)
	r.must(r.db.Close())
	r.db = r.open(r.path)
	r.verify(r.db)
	distinct := map[string]bool{}
	for _, content := range r.latest {
		distinct[string(content)] = true
	}
	info, err := r.db.Info()
	r.must(err)
	if info.Payloads != int64(len(distinct)) {
		r.must(fmt.Errorf("%d payloads are left, and the files have %d", info.Payloads, len(distinct)))
	}
}

// verify compares every revision that is left with the model, and checks the whole file.
func (r *stepsRun) verify(db *stardust.DB) {
	left := r.readable(db)
	for _, revision := range r.promised {
		if db == r.db && !slices.Contains(left, revision) {
			r.must(fmt.Errorf("revision %d is gone", revision))
		}
	}
	for _, revision := range left {
		past, err := db.AsOf(revision)
		if err != nil {
			r.must(err)
			return
		}
		for name, want := range r.trees[revision] {
			got, err := past.Tree().ReadFile(name)
			r.must(err)
			if !bytes.Equal(got, want) {
				r.must(fmt.Errorf("%s has wrong bytes at revision %d", name, revision))
			}
		}
	}
	for _, content := range r.held {
		stream, err := r.db.Tree().Open(digestOf(content))
		r.must(err)
		if err == nil {
			r.must(stream.Close())
		}
	}
	report, err := db.Check(r.Context(), nil)
	if err == nil && report.Damaged > 0 {
		err = fmt.Errorf("check: %w", report.Problems[0])
	}
	r.must(err)
}

// readable returns the revisions of the model that are not forgotten, oldest first.
func (r *stepsRun) readable(db *stardust.DB) []int64 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.trees)), func(revision int64) bool {
		_, err := db.AsOf(revision)
		if !errors.Is(err, stardust.StatusNotFound) {
			r.must(err)
		}
		return err != nil
	})
}

func (r *stepsRun) someRevision() int64 {
	left := r.readable(r.db)
	return left[r.random.IntN(len(left))]
}

func (r *stepsRun) small() []byte      { return noise.Bytes(r.random.Uint64(), 100) }
func (r *stepsRun) oldContent() []byte { return r.contents[r.random.IntN(len(r.contents))] }
func (r *stepsRun) put(content []byte) { r.putAt(strconv.Itoa(r.random.IntN(3)), content) }
func (r *stepsRun) putNew()            { r.put(r.small()) }
func (r *stepsRun) putAgain()          { r.put(r.oldContent()) }
func (r *stepsRun) interrupt()         { r.cancel() }

func (r *stepsRun) putWithOldChunk() { r.put(append(twoChunks(r.seed), r.small()...)) }

func (r *stepsRun) putAt(name string, content []byte) {
	record, err := r.db.Tree().WriteFile(name, content, nil)
	r.must(err)
	r.note(name, content, record.Revision)
}

func (r *stepsRun) note(name string, content []byte, revision int64) {
	r.latest[name] = content
	r.contents = append(r.contents, content)
	if r.trees[revision] == nil { // a put of the same bytes makes no revision
		r.trees[revision] = maps.Clone(r.latest)
	}
}

func (r *stepsRun) nameByDigest() {
	content := r.oldContent()
	name, digest := fmt.Sprint("link", len(r.contents)), digestOf(content)
	made, err := r.db.Tree().Create(stardust.NewNode{Name: name, Digest: &digest})
	refusal, ok := errors.AsType[*stardust.Error](err)
	if ok && refusal.Code == stardust.CodeUnpublished {
		return
	}
	r.must(err)
	if err == nil {
		r.note(name, content, made[0].Revision)
	}
}

func (r *stepsRun) holdInScratch() {
	content, scratch := r.oldContent(), r.db.NewScratch()
	upload, err := r.db.Tree().WithContext(scratch.Context(r.Context())).Upload()
	if err == nil {
		_, err = upload.Write(content)
	}
	if err == nil {
		_, err = upload.Finish()
		r.must(upload.Close())
	}
	r.must(err)
	r.held, r.releases = append(r.held, content), append(r.releases, scratch.Release)
}

func (r *stepsRun) tag() {
	revision, name := r.someRevision(), fmt.Sprint("tag", len(r.releases))
	r.must(r.db.SetTag(r.Context(), name, revision))
	r.promised = append(r.promised, revision)
	r.releases = append(r.releases, func() { r.must(r.db.RemoveTag(r.Context(), name)) })
}

func (r *stepsRun) pin() {
	if r.caller != r.db { // the holder's pins end when it is closed
		return
	}
	revision := r.someRevision()
	past, err := r.db.AsOf(revision)
	r.must(err)
	unpin, err := past.Pin(r.Context())
	r.must(err)
	r.promised, r.releases = append(r.promised, revision), append(r.releases, unpin)
}

func (r *stepsRun) keepEverything() {
	r.must(r.db.SetRetention(r.Context(), &stardust.ForgetOptions{KeepLast: -1}))
	r.promised = append(r.promised, r.readable(r.db)...)
}

func (r *stepsRun) forgetOne() {
	left := r.readable(r.db)
	revision := left[r.random.IntN(len(left))]
	if revision != left[len(left)-1] && !slices.Contains(r.promised, revision) {
		_, err := r.db.Forget(r.Context(), &stardust.ForgetOptions{Revision: revision})
		r.must(err)
	}
}

// replicate brings a copy up to date through a bucket. It must then have the same history.
func (r *stepsRun) replicate() {
	if r.bucket == nil {
		r.bucket = memory.New(nil)
	}
	_, err := bucketdb.Push(r.Context(), r.db, r.bucket, nil)
	r.must(err)
	if r.replica == nil {
		_, err = bucketdb.Clone(r.Context(), r.bucket, r.path+"2", nil)
		r.replica = r.open(r.path + "2")
	} else {
		_, err = bucketdb.Pull(r.Context(), r.replica, r.bucket, nil)
	}
	r.must(err)
	r.verify(r.replica)
	got, want := r.readable(r.replica), r.readable(r.db)
	if !slices.Equal(got, want) {
		r.must(fmt.Errorf("the replica has the revisions %v, not %v", got, want))
	}
}
