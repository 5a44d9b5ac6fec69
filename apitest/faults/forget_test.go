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
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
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
	const steps, confirm = "../../internal/db/engine/forget_steps.go", "../../internal/storage/catalog/forget_steps.go"
	for name, bug := range map[string]plant.Bug{
		"a new tag or pin is overlooked": {File: steps, Right: "!s.steps.DropsRevisionIn(pin.First, pin.Last)", Wrong: "true"},
		"a new policy is overlooked":     {File: steps, Right: "policy != s.decision.Policy", Wrong: "policy < 0"},
		"a scratch is overlooked":        {File: steps, Right: "adopted[row] || protected.has(row)", Wrong: "adopted[row]"},
		"a new name is overlooked":       {File: confirm, Right: "!named && !isExempt(p.ID)", Wrong: "!isExempt(p.ID)"},
		"a shared chunk is overlooked":   {File: confirm, Right: "s.usedSincePlanning.chunks[c.ID] || recent.chunks[c.ID] || ", Wrong: ""},
		"another forget is overlooked":   {File: confirm, Right: "err == nil && generation != s.generation", Wrong: "generation.Count < 0"},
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
	r.recordPut(name, content, record.Revision)
}

func (r *stepsRun) recordPut(name string, content []byte, revision int64) {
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
		r.recordPut(name, content, made[0].Revision)
	}
}

func (r *stepsRun) holdInScratch() {
	content, scratch := r.oldContent(), (*core.DB)(r.db).Engine().NewScratch()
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

func TestForgottenChunksLeaveTheCache(t *testing.T) {
	u := newUser(t, nil)
	u.put("f", noise.Bytes(1, 500_000))
	record, err := nodes.Resolve(u.Tree(), "f")
	u.must(nil, err)
	reader, err := u.Tree().Open(record.Digest)
	u.must(nil, err)
	u.must(reader.ReadAt(make([]byte, 10), 5))
	u.must(nil, reader.Close())
	before := access.Engine(u.DB).Payloads.CachedBytes()
	u.put("f", nil)
	u.must(u.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}))
	if after := access.Engine(u.DB).Payloads.CachedBytes(); before == 0 || after != 0 {
		t.Errorf("the caches had %d bytes, and have %d", before, after)
	}
}

// A holder may be stopped in the middle of a commit, for as long as it likes.
func TestOnlyReadersOfWhatGoesWaitForAStepOfAForget(t *testing.T) {
	var inCommit atomic.Pointer[func()]
	u := newUser(t, func(op container.Op, do func() error) error {
		if op.WAL && op.Kind == container.OpSync && inCommit.Load() != nil {
			(*inCommit.Swap(nil))()
		}
		return do()
	})
	var snapshots []*stardust.Snapshot
	for i := range 3 {
		u.put("file", fmt.Append(nil, i))
		s, err := u.Snapshot()
		u.must(nil, err)
		snapshots = append(snapshots, s)
	}
	pin := func(s *stardust.Snapshot, patience time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		unpin, err := s.Pin(ctx)
		if err == nil {
			unpin()
		}
		return err
	}
	kept, doomed := errors.New("no step was made"), error(nil)
	read := func() { kept, doomed = pin(snapshots[2], 20*time.Second), pin(snapshots[1], 50*time.Millisecond) }
	setPace(u.DB, 100, func() { inCommit.Store(&read) })
	u.must(u.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1}))
	if kept != nil || doomed == nil {
		t.Errorf("pinning the latest revision: %v; pinning the one before: %v", kept, doomed)
	}
}

// busyContext calls a function whenever somebody asks whether it has ended.
type busyContext struct {
	context.Context //nolint:containedctx // it is one
	act             func()
}

func (c busyContext) Err() error {
	c.act()
	return c.Context.Err()
}

func TestABackupKeepsWhatWasWrittenAsItBegan(t *testing.T) {
	u := newUser(t, nil)
	for i := range uint64(40) {
		u.put(fmt.Sprint(i), noise.Bytes(i, 100))
	}
	var writes atomic.Uint64
	overwrite := func() {
		n := writes.Add(1)
		if n < 20 {
			_, _ = u.Tree().WriteFile("busy", noise.Bytes(100+n, 5000), nil) // a failure shows in expire
		}
	}
	var failed error
	expire := sync.OnceFunc(func() {
		writes.Store(20)
		_, wrote := u.Tree().WriteFile("busy", nil, nil)
		_, forgot := u.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})
		_, compacted := u.Compact(t.Context(), nil)
		failed = errors.Join(wrote, forgot, compacted)
	})
	err := access.Engine(u.DB).Backup(busyContext{t.Context(), overwrite}, u.path+".backup", func(engine.ChunkProgress) { expire() })
	u.must(nil, errors.Join(err, failed))
}

func TestAPassForgetsInTheGapBetweenTwoPushes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u := newUser(t, nil)
		u.must(nil, u.SetRetention(t.Context(), &stardust.ForgetOptions{KeepWithin: time.Second}))
		old, err := u.Tree().WriteFile("file", []byte("old"), nil)
		u.must(nil, err)
		u.put("file", []byte("new"))
		u.must(nil, clock.Sleep(t.Context(), time.Minute))
		ctx, stop := context.WithCancel(t.Context())
		var maintaining sync.WaitGroup
		for push := range 3 {
			unpin, err := access.Engine(u.DB).PinAll(ctx)
			u.must(nil, err)
			if push == 0 {
				maintaining.Go(func() { _ = (*core.DB)(u.DB).Maintain(ctx, nil) })
			}
			u.must(nil, clock.Sleep(ctx, 4300*time.Millisecond))
			unpin()
			u.must(nil, clock.Sleep(ctx, 50*time.Millisecond))
		}
		stop()
		maintaining.Wait()
		_, err = u.AsOf(old.Revision)
		if !errors.Is(err, stardust.StatusNotFound) {
			t.Errorf("the old revision: %v", err)
		}
	})
}

// forgetAfterLostWrite lets a holder check its tables and go on. The disk then loses what it has written to
// one page, and the holder or a guest forgets. It returns the end of the pages too.
func forgetAfterLostWrite(t *testing.T, page int64, asGuest bool) (report *stardust.ForgetReport, end int64, err error) {
	options := withObjects()
	options.Shared = true
	u := &user{T: t, path: filepath.Join(need.FastDir(t), "db")}
	u.DB, err = stardust.Open(u.path, options)
	u.must(nil, err)
	defer u.Close()
	settle := func() []byte {
		u.must(access.Engine(u.DB).Catalog.WithEmptyWAL(t.Context(), func() error { return nil }))
		return u.read(u.path)
	}
	large, shared := noise.Bytes(1, 1000), noise.Bytes(2, 100)
	u.put("x", shared)
	u.put("x", large)
	u.must(u.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 2}))
	before := settle()
	u.put("again", shared)
	latest, err := u.Snapshot()
	u.must(nil, err)
	u.must(nil, u.SetTag(t.Context(), "kept", latest.Revision()))
	u.put("x", nil)
	for i := range 3 {
		u.put(fmt.Sprintf("%900d", i), []byte{byte(i)})
	}
	end = pagesEnd(settle())
	if page > 0 {
		file, err := os.OpenFile(u.path, os.O_WRONLY, 0)
		u.must(nil, err)
		u.must(file.WriteAt(before[page:][:container.PageSize], page))
		u.must(nil, file.Close())
	}
	caller := u.DB
	if asGuest {
		caller, err = stardust.Open(u.path, options)
		if err != nil {
			return nil, end, err
		}
		defer caller.Close()
	}
	report, err = caller.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})
	return report, end, err
}

// A holder checks all tables only once. No page that goes back after that may make a forget take more.
func TestNoPageThatGoesBackUnderAHolderMakesAForgetTakeMore(t *testing.T) {
	need.NoRace(t)
	need.NotOnWindows(t, need.NoGuests)
	sound, end, err := forgetAfterLostWrite(t, 0, false)
	if err != nil || sound.Forgotten == 0 {
		t.Fatalf("without damage: %+v, %v", sound, err)
	}
	for page := firstPage; page < end; page += container.PageSize {
		for _, asGuest := range []bool{false, true} {
			t.Run(fmt.Sprint(page, asGuest), func(t *testing.T) {
				t.Parallel()
				got, _, err := forgetAfterLostWrite(t, page, asGuest)
				if err != nil && !errors.Is(err, stardust.StatusEvaluationFailed) {
					t.Errorf("the refusal does not tell of damage: %v", err)
				}
				same := func(a, b stardust.RetainedRevision) bool { return a.ID == b.ID && slices.Equal(a.Reasons, b.Reasons) }
				if err == nil && (!slices.EqualFunc(got.Revisions, sound.Revisions, same) || got.Versions != sound.Versions || got.ChunkBytes != sound.ChunkBytes) {
					t.Errorf("it forgets %+v, not %+v", got, sound)
				}
			})
		}
	}
}

// After each session, every page of the tables is zeroed, and set back to each of its earlier states.
// A forget must then be refused, or take nothing that it leaves in the sound file.
func TestNoStaleOrZeroedPageMakesAForgetTakeMore(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	u, ctx := newUser(t, nil), t.Context()
	tagLatest := func(name string) {
		latest, err := u.Snapshot()
		u.must(nil, err)
		u.must(nil, u.SetTag(ctx, name, latest.Revision()))
	}
	dump := func(text string) {
		u.must(nil, (*core.DB)(u.DB).Run(ctx, &core.RunOptions{Stepwise: true}, func(ctx context.Context) error {
			_, err := u.Tree().WithContext(ctx).Put("dump", strings.NewReader(text), nil)
			return err
		}))
	}
	churn := func(session int) {
		for i := range 3 {
			u.put(fmt.Sprintf("%900d", i), noise.Bytes(uint64(10*session+i), 100)) // long names split pages
		}
	}
	var images [][]byte
	for session, act := range []func(){
		func() { u.put("big", twoChunks(1)) },
		func() {
			u.put("big", append(twoChunks(1), "one more line"...))
			tagLatest("kept")
			dump("first")
			dump("second")
		},
		func() {
			u.must(u.Forget(ctx, &stardust.ForgetOptions{KeepLast: 8}))
			tagLatest("kept")
			u.must(nil, u.SetRetention(ctx, &stardust.ForgetOptions{In: "/dump", KeepLast: 5}))
		},
		func() {
			dump("third")
			u.put("again", noise.Bytes(20, 100))
			u.must(u.Forget(ctx, &stardust.ForgetOptions{KeepLast: 1}))
			u.must(nil, u.RemoveTag(ctx, "kept"))
		},
	} {
		act()
		churn(session)
		images = append(images, u.atRest())
		if session > 0 {
			sweepPages(u, images, 1)
		}
		u.open(nil)
	}
	sweepPages(u, images, 6) // this reaches back to where forgotten revisions would count
}

// sweepPages damages the last of a file's images, one page at a time.
func sweepPages(u *user, images [][]byte, keep int) {
	file := images[len(images)-1]
	sound, err := forgetInCopy(u, file, keep)
	u.must(nil, err)
	if keep == 1 && sound.Forgotten == 0 {
		u.Fatal("there is nothing to forget")
	}
	for page := firstPage; page < pagesEnd(file); page += container.PageSize {
		states := [][]byte{make([]byte, container.PageSize)}
		for _, image := range images {
			states = append(states, image[page:][:container.PageSize])
		}
		states = slices.CompactFunc(states, bytes.Equal)
		for age, state := range states[:len(states)-1] {
			damaged := bytes.Clone(file)
			copy(damaged[page:], state)
			got, err := forgetInCopy(u, damaged, keep)
			if err != nil {
				continue
			}
			for _, want := range sound.Revisions {
				kept := func(r stardust.RetainedRevision) bool { return r.ID == want.ID && r.Reasons != nil }
				if want.Reasons != nil && !slices.ContainsFunc(got.Revisions, kept) {
					u.Errorf("session %d, state %d of the page at %d: revision %d goes, despite %q", len(images), age, page, want.ID, want.Reasons)
				}
			}
			if got.Versions > sound.Versions || got.Payloads > sound.Payloads || got.ChunkBytes > sound.ChunkBytes {
				u.Errorf("session %d, state %d of the page at %d: %d bytes go, not %d", len(images), age, page, got.ChunkBytes, sound.ChunkBytes)
			}
		}
	}
}

func forgetInCopy(u *user, file []byte, keep int) (*stardust.ForgetReport, error) {
	dir := need.FastDir(u.T)
	defer os.RemoveAll(dir)
	u.must(nil, os.WriteFile(dir+"/db", file, 0o600))
	db, err := stardust.Open(dir+"/db", withObjects())
	if err != nil {
		return nil, err
	}
	defer db.Close()
	report, err := db.Forget(u.Context(), &stardust.ForgetOptions{KeepLast: keep})
	if err != nil && !errors.Is(err, stardust.StatusEvaluationFailed) {
		u.Errorf("the refusal does not tell of damage: %v", err)
	}
	return report, err
}
