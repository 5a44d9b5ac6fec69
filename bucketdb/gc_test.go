package bucketdb

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/collect"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/storetest"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// interrupted stops a push just before its first batch, leaving packs behind.
func interrupted(t *testing.T, db *stardust.DB, store objectstore.Store) {
	t.Helper()
	_, err := Push(t.Context(), db, storetest.Faulty(store, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		if op == storeop.Put && strings.HasPrefix(path.String(), batchlog.Prefix) {
			return storetest.Fault{Before: errCut}
		}
		return storetest.Fault{}
	}}), small())
	if !errors.Is(err, errCut) {
		t.Fatal(err)
	}
}

// TestGCRemovesWhatNoBatchNames checks that GC removes only unreferenced objects that are
// old enough, and that a dry run only reports them.
func TestGCRemovesWhatNoBatchNames(t *testing.T) {
	need.AlsoEncrypted(t)
	now := time.Unix(1_700_000_000, 0)
	store := memory.New(&memory.Options{Now: func() time.Time { return now }})
	db := newDB(t)
	fill(t, db)
	mustPush(t, db, store)
	named := pathsUnder(t, store, bucket.PackPrefix)
	put(t, db, "more", noise.Bytes(7, 900<<10))
	interrupted(t, db, store)
	left := len(pathsUnder(t, store, bucket.PackPrefix)) - len(named)
	if left == 0 {
		t.Fatal("nothing was left")
	}
	for _, other := range []objectstore.Path{bucket.PackPrefix + "somebody's", "probe-old"} {
		if _, err := store.Put(t.Context(), other, objectstore.Bytes([]byte("x")), nil); err != nil {
			t.Fatal(err)
		}
	}
	gc := func(options *GCOptions) GCReport {
		t.Helper()
		options.Now, options.Repack = func() time.Time { return now }, RepackNone
		report, err := GC(t.Context(), store, options)
		if err != nil {
			t.Fatal(err)
		}
		return *report
	}
	length := len(pathsUnder(t, store, "")) + 1 // the spare snapshot
	if r := gc(new(GCOptions)); r.Packs != 0 || int(r.Young) != left || int(r.Named) != len(named) || len(pathsUnder(t, store, "")) != length {
		t.Errorf("too early: %+v", r)
	}
	now = now.Add(25 * time.Hour)
	if r := gc(&GCOptions{DryRun: true}); int(r.Packs) != left || r.Bytes == 0 || len(pathsUnder(t, store, "")) != length {
		t.Errorf("a dry run: %+v", r)
	}
	if r := gc(new(GCOptions)); int(r.Packs) != left || r.Bytes == 0 {
		t.Errorf("after a day: %+v", r)
	}
	if got := pathsUnder(t, store, bucket.PackPrefix); len(got) != len(named)+1 { // plus a foreign one
		t.Errorf("%d packs are left, %d are named", len(got), len(named))
	}
	if got := pathsUnder(t, store, bucket.ProbePrefix); len(got) != 0 {
		t.Errorf("probes are left: %q", got)
	}
	batches := len(pathsUnder(t, store, batchlog.Prefix))
	if r := gc(new(GCOptions)); r.Packs != 0 || len(pathsUnder(t, store, batchlog.Prefix)) != batches {
		t.Errorf("again: %+v", r)
	}
	// Pushes, pulls and clones work across the horizon, even with a clock far in the past.
	clone := mustClone(t, store)
	options := small()
	options.Now = func() time.Time { return time.Unix(1_000_000_000, 0) }
	if _, err := Push(t.Context(), db, store, options); err != nil {
		t.Fatal(err)
	}
	if _, err := Pull(t.Context(), clone, store, nil); err != nil {
		t.Fatal(err)
	}
	mustEqual(t, db, clone)
	if r, err := Check(t.Context(), store, &CheckOptions{Read: true}); err != nil || r.Damaged != 0 || r.Unnamed != 1 {
		t.Errorf("%+v, %v", r, err)
	}
}

// TestASlowPushLosesItsPacksAndNothingElse collects a push's packs just before its batch is
// written.
func TestASlowPushLosesItsPacksAndNothingElse(t *testing.T) {
	store := newStore()
	db := newDB(t)
	fill(t, db)
	mustPush(t, db, store)
	put(t, db, "more", noise.Bytes(7, 900<<10))
	collected := int64(0)
	mustPush(t, db, &racing{Store: store, first: func() {
		report, err := GC(t.Context(), store, &GCOptions{Grace: -1})
		if err != nil {
			t.Error(err)
		}
		collected = report.Packs
	}})
	if collected == 0 {
		t.Error("no packs were collected")
	}
	mustEqual(t, db, mustClone(t, store))
	if r, err := Check(t.Context(), store, &CheckOptions{Read: true}); err != nil || r.Damaged != 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

// TestGCLosesARace races GC against a push that refers to packs GC is about to delete.
func TestGCLosesARace(t *testing.T) {
	store := newStore()
	db := newDB(t)
	fill(t, db)
	mustPush(t, db, store)
	put(t, db, "more", noise.Bytes(7, 900<<10))
	mustPush(t, db, &racing{Store: store, first: func() {
		// The packs exist, and the batch is written before the horizon.
		late := &racing{Store: store}
		late.first = func() { mustPush(t, db, store) }
		if report, err := GC(t.Context(), late, &GCOptions{Grace: -1}); err != nil || report.Packs == 0 {
			t.Errorf("%+v, %v", report, err)
		}
	}})
	mustEqual(t, db, mustClone(t, store))
	if r, err := Check(t.Context(), store, &CheckOptions{Read: true}); err != nil || r.Damaged != 0 || r.Unnamed != 0 {
		t.Errorf("%+v, %v", r, err)
	}
}

// TestGCDeletesNothingWhenItDoesNotKnow covers a log that is damaged or cannot be read or
// listed, so that GC cannot tell what is referenced.
func TestGCDeletesNothingWhenItDoesNotKnow(t *testing.T) {
	store := newStore()
	db := newDB(t)
	fill(t, db)
	mustPush(t, db, store)
	put(t, db, "more", noise.Bytes(7, 900<<10))
	interrupted(t, db, store)
	packs := len(pathsUnder(t, store, bucket.PackPrefix))
	for n := 0; ; n++ {
		script, calls := cutAfter(n, false)
		_, err := GC(t.Context(), storetest.Faulty(store, storetest.FaultyOptions{Script: script}), &GCOptions{DryRun: true})
		if err == nil && *calls <= n {
			break
		}
		if !errors.Is(err, errCut) {
			t.Fatalf("cut off after %d calls: %v", n, err)
		}
	}
	path := batchlog.Path(2)
	whole, _, err := objectstore.ReadAll(t.Context(), store, path)
	if err != nil {
		t.Fatal(err)
	}
	if err := store.Delete(t.Context(), path); err != nil {
		t.Fatal(err)
	}
	if _, err := GC(t.Context(), store, &GCOptions{Grace: -1}); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), path.String()) {
		t.Errorf("without a batch: %v", err)
	}
	if now := len(pathsUnder(t, store, bucket.PackPrefix)); now != packs {
		t.Errorf("%d packs of %d are left", now, packs)
	}
	if _, err := store.Put(t.Context(), path, objectstore.Bytes(whole), nil); err != nil {
		t.Fatal(err)
	}
	// GC can safely be interrupted anywhere, whether the request or the response is lost.
	for _, lost := range []bool{false, true} {
		for n := range 12 {
			script, _ := cutAfter(n, lost)
			_, _ = GC(t.Context(), storetest.Faulty(store, storetest.FaultyOptions{Script: script}), &GCOptions{Grace: -1, Workers: 1}) // it is cut off
			interrupted(t, db, store)
		}
	}
	mustPush(t, db, store)
	if _, err := GC(t.Context(), store, &GCOptions{Grace: -1}); err != nil {
		t.Fatal(err)
	}
	if r, err := Check(t.Context(), store, &CheckOptions{Read: true}); err != nil || r.Damaged != 0 || r.Unnamed != 0 {
		t.Errorf("%+v, %v", r, err)
	}
	mustEqual(t, db, mustClone(t, store))
}

// TestAPackBehindTheHorizonIsRefused checks that a pull rejects such a pack as a forged or
// lost batch.
func TestAPackBehindTheHorizonIsRefused(t *testing.T) {
	ahead := uint64(4_000_000_000_000)
	name := bucketformat.PackName(ulid.MustNew(ahead, strings.NewReader("0123456789")))
	for what, test := range map[string]struct {
		last, next bucketformat.Batch
		want       string
	}{
		"before it": {bucketformat.Batch{Horizon: int64(ahead)}, bucketformat.Batch{Horizon: int64(ahead), Packs: []bucketformat.PackRef{{Name: name, Size: 1}}}, "before the horizon"},
		"back":      {bucketformat.Batch{Horizon: int64(ahead)}, bucketformat.Batch{Horizon: int64(ahead) - 1}, "moves the horizon backward"},
		"before":    {bucketformat.Batch{Horizon: int64(ahead) - 1}, bucketformat.Batch{Horizon: int64(ahead), Packs: []bucketformat.PackRef{{Name: name, Size: 1}}}, ""},
	} {
		err := bucket.New(newStore(), bucketformat.Identity{}).CheckFollows(&batchlog.Batch{Batch: &test.last}, &batchlog.Batch{Batch: &test.next})
		if test.want == "" && err != nil || test.want != "" && (!errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), test.want)) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// TestGCNeedsTheRightToDelete checks that the error names the object that GC may not
// delete.
func TestGCNeedsTheRightToDelete(t *testing.T) {
	store := newStore()
	db := newDB(t)
	put(t, db, "a", noise.Bytes(7, 900<<10))
	interrupted(t, db, store)
	denied := storetest.Faulty(store, storetest.FaultyOptions{Script: func(op string, _ objectstore.Path) storetest.Fault {
		if op == storeop.Delete {
			return storetest.Fault{Before: objectstore.ErrPermissionDenied}
		}
		return storetest.Fault{}
	}})
	_, err := GC(context.Background(), denied, &GCOptions{Grace: -1})
	if !errors.Is(err, objectstore.ErrPermissionDenied) || !strings.Contains(err.Error(), bucket.PackPrefix) {
		t.Errorf("%v", err)
	}
	mustPush(t, db, store)
	mustEqual(t, db, mustClone(t, store))
}

// The packs of the lost batches may be the only copy of a partial file's content.
func TestGCRefusesALogThatEndsBeforeASnapshot(t *testing.T) {
	store, db := newStore(), newDB(t)
	put(t, db, "f", noise.Bytes(7, 900<<10))
	mustPush(t, db, store)
	_, err := store.Put(t.Context(), imagePath(1), objectstore.Bytes(nil), nil)
	if err := errors.Join(err, store.Delete(t.Context(), batchlog.Path(1))); err != nil {
		t.Fatal(err)
	}
	if report, err := GC(t.Context(), store, &GCOptions{Grace: -1}); !errors.Is(err, ErrDamaged) || report.Packs > 0 {
		t.Errorf("%+v, %v", report, err)
	}
}

// forgotten returns a file and its bucket, in which a GC has all kinds of work.
func forgotten(t *testing.T) (*stardust.DB, objectstore.Store) {
	t.Helper()
	db, store := nights(t, true)
	put(t, db, "in the log", []byte("small"))
	put(t, db, "d/f4", noise.Bytes(9, 100))
	forget(t, db, 1)
	if _, err := Push(t.Context(), db, store, nil); err != nil {
		t.Fatal(err)
	}
	return db, store
}

func copyOf(t *testing.T, store objectstore.Store) objectstore.Store {
	t.Helper()
	other := storeFor(t)
	for path, data := range objectsOf(t, store, "") {
		overwrite(t, other, path, data)
	}
	return other
}

// forge appends a batch, as anybody with a writer's rights can.
func forge(t *testing.T, store objectstore.Store, change func(*bucket.Bucket, *bucket.State, *bucketformat.Batch)) objectstore.Path {
	t.Helper()
	b, err := bucket.Open(t.Context(), store)
	if err != nil {
		t.Fatal(err)
	}
	head, err := b.Head(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s, err := b.Load(t.Context(), head)
	if err != nil {
		t.Fatal(err)
	}
	w := b.NewWriter(time.Now, rand.Reader)
	w.Last = head
	next := w.Next()
	change(b, s, next)
	overwrite(t, store, batchlog.Path(next.Number), next.Encode())
	return batchlog.Path(next.Number)
}

func TestGCDeletesNothingOnTheWordOfForgedObjects(t *testing.T) {
	_, sound := forgotten(t)
	emptyBase := func(n int64) func(*bucket.Bucket, *bucket.State, *bucketformat.Batch) {
		return func(b *bucket.Bucket, s *bucket.State, next *bucketformat.Batch) {
			for c := range s.AllChunks() {
				c.IsForgotten = true
				s.SetChunk(c)
			}
			s.DropForgotten()
			n = cmp.Or(n, s.Number())
			snapshot, err := putSnapshot(t.Context(), b, s.State, n)
			if err != nil {
				t.Fatal(err)
			}
			next.Base = bucketformat.Base{Number: n, Snapshot: snapshot.Sum}
		}
	}
	for name, spoil := range map[string]func(objectstore.Store) objectstore.Path{
		"a base that needs no pack": func(s objectstore.Store) objectstore.Path {
			forge(t, s, emptyBase(0))
			return nth(t, s, bucket.SnapshotPrefix, 1)
		},
		"another snapshot for the last base": func(s objectstore.Store) objectstore.Path { forge(t, s, emptyBase(3)); return "00000000000000" },
		"a retired pack that is needed": func(s objectstore.Store) objectstore.Path {
			return forge(t, s, func(_ *bucket.Bucket, s *bucket.State, next *bucketformat.Batch) {
				next.RetiredPacks = []bucketformat.PackName{slices.Collect(s.AllChunks())[0].Pack}
			})
		},
		"a tombstone after the base": func(s objectstore.Store) objectstore.Path {
			b, _ := bucket.Open(t.Context(), s)
			if err := b.Log.Expire(t.Context(), 6); err != nil {
				t.Fatal(err)
			}
			return batchlog.Path(6)
		},
		"a tombstone at the end": func(s objectstore.Store) objectstore.Path {
			b, _ := bucket.Open(t.Context(), s)
			overwrite(t, s, batchlog.Path(9), (&bucketformat.Tombstone{Number: 9}).Encode(b.Identity))
			return batchlog.Path(9)
		},
		"a damaged tombstone of the base": func(s objectstore.Store) objectstore.Path { flip(t, s, batchlog.Path(3)); return batchlog.Path(3) },
		"a damaged snapshot": func(s objectstore.Store) objectstore.Path {
			flip(t, s, nth(t, s, bucket.SnapshotPrefix, 1))
			return nth(t, s, bucket.SnapshotPrefix, 1)
		},
	} {
		store := copyOf(t, sound)
		object := spoil(store)
		before := objectsOf(t, store, "")
		_, err := GC(t.Context(), store, &GCOptions{Grace: -1})
		if !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), string(object)) {
			t.Errorf("%s: gc: %v", name, err)
		}
		if !reflect.DeepEqual(objectsOf(t, store, ""), before) {
			t.Errorf("%s: gc changed the bucket", name)
		}
		if report, err := Check(t.Context(), store, &CheckOptions{Read: true}); err != nil || report.Damaged == 0 {
			t.Errorf("%s: check: %+v, %v", name, report, err)
		}
	}
}

// TestAWriterCannotHaveGCDestroyAtOnce has it move a chunk to a pack of junk, and retire the real one.
func TestAWriterCannotHaveGCDestroyAtOnce(t *testing.T) {
	_, sound := forgotten(t)
	now := time.Unix(1_700_000_000, 0)
	store := memory.New(&memory.Options{Now: func() time.Time { return now }})
	for path, data := range objectsOf(t, sound, "") {
		overwrite(t, store, path, data)
	}
	collectAll(t, store)
	now = now.Add(48 * time.Hour)
	forge(t, store, func(b *bucket.Bucket, s *bucket.State, next *bucketformat.Batch) {
		name, _ := b.NewWriter(time.Now, rand.Reader).NewPackName(next.Horizon)
		overwrite(t, store, bucket.PackPath(name), make([]byte, 50_000))
		next.Packs = []bucketformat.PackRef{{Name: name, Size: 50_000}}
		for _, p := range s.PackUsages() {
			next.RetiredPacks = append(next.RetiredPacks, p.Name)
		}
		for c := range s.AllChunks() {
			next.Moves = append(next.Moves, bucketformat.Move{Row: c.Row, Offset: 4, StoredSize: c.Size})
		}
	})
	before := objectsOf(t, store, bucket.PackPrefix)
	if _, err := GC(t.Context(), store, nil); err != nil || !reflect.DeepEqual(objectsOf(t, store, bucket.PackPrefix), before) {
		t.Errorf("%v, or packs are gone", err)
	}
}

func TestAGCThatIsKilledAtAnyRequestLosesNothing(t *testing.T) {
	need.NoRace(t)
	db, sound := forgotten(t)
	for n, ended := int64(0), false; !ended; n++ {
		store, requests := copyOf(t, sound), new(atomic.Int64)
		_, err := GC(t.Context(), storetest.Faulty(store, storetest.FaultyOptions{Script: func(string, objectstore.Path) storetest.Fault {
			if requests.Add(1) > n {
				return storetest.Fault{Before: errKilled}
			}
			return storetest.Fault{}
		}}), &GCOptions{Grace: -1})
		ended = err == nil
		mustBeSound(t, store)
		collectAll(t, store)
		if again := collectAll(t, store); again.Packs+again.Batches+again.Written > 0 || len(objectsOf(t, store, bucket.SnapshotPrefix)) != 2 {
			t.Errorf("after %d requests, a third gc has work: %+v", n, again)
		}
		if n%8 == 0 {
			mustBeReplica(t, db, mustClone(t, store))
		}
	}
}

// neverOverwrites refuses to overwrite.
type neverOverwrites struct{ objectstore.Store }

func (s neverOverwrites) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, o *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if o == nil || o.Mode != objectstore.Create {
		return nil, objectstore.ErrPermissionDenied
	}
	return s.Store.Put(ctx, path, body, o)
}

func TestPacksGoWhereTheLogCannotBeOverwritten(t *testing.T) {
	db, store := newDB(t), newStore()
	for night := range 4 {
		put(t, db, "a", noise.Bytes(uint64(night), 40_000))
		forget(t, db, 1)
		mustPush(t, db, store)
		var told error
		report, err := GC(t.Context(), neverOverwrites{store}, &GCOptions{Grace: -1, Problem: func(err error) { told = err }})
		if err != nil || night > 0 && (report.Packs != 1 || report.Stay == 0 || !strings.Contains(fmt.Sprint(told), "stay")) {
			t.Fatalf("night %d: %+v, %v; told %v", night, report, err, told)
		}
	}
	if _, err := Clone(t.Context(), store, filepath.Join(need.FastDir(t), "clone"), nil); err != nil || len(objectsOf(t, store, bucket.SnapshotPrefix)) != 2 {
		t.Errorf("%v, or snapshots pile up", err)
	}
	if report := collectAll(t, store); report.Batches < 6 {
		t.Errorf("with the right: %+v", report)
	}
}

// TestAPackOfSparedChunksGoesWithThem has one GC merge the packs of a forget that it spares, and the
// next take a base between the forget and the merge.
func TestAPackOfSparedChunksGoesWithThem(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	db, store := newDB(t), memory.New(&memory.Options{Now: func() time.Time { return now }})
	for i := range collect.MaxTinyPacks + 1 {
		put(t, db, "a", noise.Bytes(uint64(i), 100))
		if _, err := Push(t.Context(), db, store, small()); err != nil {
			t.Fatal(err)
		}
	}
	put(t, db, "a", nil)
	forget(t, db, 1)
	mustPush(t, db, store)
	for _, want := range []int{1, 0} {
		now = now.Add(13 * time.Hour)
		if _, err := GC(t.Context(), store, nil); err != nil {
			t.Fatal(err)
		}
		if packs := objectsOf(t, store, bucket.PackPrefix); len(packs) != want {
			t.Fatalf("%d packs are left, want %d", len(packs), want)
		}
	}
	mustBeSound(t, store)
}

// The second GC spares the forget, and would merge the tiny packs that the first has deleted.
func TestAGCFollowsAKilledOneWithAShorterGrace(t *testing.T) {
	db, store := newDB(t), newStore()
	for i := range collect.MaxTinyPacks + 1 {
		put(t, db, "a", noise.Bytes(uint64(i), 100))
		mustPush(t, db, store)
	}
	put(t, db, "a", []byte("stays"))
	forget(t, db, 1)
	mustPush(t, db, store)
	base := batchlog.Path(int64(len(objectsOf(t, store, batchlog.Prefix))))
	dying := storetest.Faulty(store, storetest.FaultyOptions{Script: func(op string, path objectstore.Path) storetest.Fault {
		if op == "put" && path == base { // the tombstone that would make its base trusted
			return storetest.Fault{Before: errKilled}
		}
		return storetest.Fault{}
	}})
	report, err := GC(t.Context(), dying, &GCOptions{Grace: -1})
	if !errors.Is(err, errKilled) || report.Packs != collect.MaxTinyPacks+1 {
		t.Fatalf("the first gc: %+v, %v", report, err)
	}
	report, err = GC(t.Context(), store, nil)
	if err != nil || report.Spared != 1 {
		t.Fatalf("the second gc: %+v, %v", report, err)
	}
	mustBeReplica(t, db, mustClone(t, store))
}

func TestGCReadsEachBatchThatItExpiresOnce(t *testing.T) {
	db, inner := newDB(t), memory.New(nil)
	for night := range uint64(5) {
		put(t, db, fmt.Sprint("f", night%2), noise.Bytes(night, 100<<10))
		forget(t, db, 2)
		if _, err := Push(t.Context(), db, inner, nil); err != nil {
			t.Fatal(err)
		}
	}
	store, reads := counting(inner, batchlog.Prefix)
	if _, err := GC(t.Context(), store, &GCOptions{Grace: -1, DryRun: true}); err != nil {
		t.Fatal(err)
	}
	planning := reads.Swap(0)
	report, err := GC(t.Context(), store, &GCOptions{Grace: -1})
	if err != nil || report.Batches < 5 || reads.Load() != planning+2 { // it asks for a new head before it writes, and to see if an image is due
		t.Errorf("%d reads, %d in a dry run: %+v, %v", reads.Load(), planning, report, err)
	}
}

// ruled is a bucket with a retention rule and an archive class, under a clock that the test moves.
type ruled struct {
	objectstore.Store
	now      time.Time
	period   time.Duration // for which an object can be neither overwritten nor deleted
	refusal  error         // of such a request
	archived func(objectstore.Path) bool
	reads    atomic.Int64 // of packs
}

const day = 24 * time.Hour

func newRuled(period time.Duration, refusal error) *ruled {
	r := &ruled{now: time.Unix(1_700_000_000, 0), period: period, refusal: refusal}
	r.Store = memory.New(&memory.Options{Now: func() time.Time { return r.now }})
	return r
}

func (r *ruled) locked(ctx context.Context, path objectstore.Path) bool {
	meta, err := objectstore.Head(ctx, r.Store, path)
	return err == nil && r.now.Sub(meta.LastModified) < r.period
}

func (r *ruled) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, o *objectstore.PutOptions) (*objectstore.PutResult, error) {
	// The drivers report a lock in the way of a create-only write as ErrAlreadyExists.
	if r.locked(ctx, path) && (o == nil || !errors.Is(r.refusal, objectstore.ErrLocked)) {
		return nil, r.refusal
	}
	return r.Store.Put(ctx, path, body, o)
}

func (r *ruled) Delete(ctx context.Context, path objectstore.Path) error {
	if r.locked(ctx, path) {
		return r.refusal
	}
	return r.Store.Delete(ctx, path)
}

func (r *ruled) Get(ctx context.Context, path objectstore.Path, o *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if _, isPack := bucket.ParsePackPath(path); isPack && (o == nil || !o.Head) {
		r.reads.Add(1)
		if r.archived != nil && r.archived(path) {
			return nil, objectstore.ErrArchived
		}
	}
	return r.Store.Get(ctx, path, o)
}

func bytesIn(t *testing.T, store objectstore.Store, prefix string) (size int64) {
	t.Helper()
	for meta, err := range store.List(t.Context(), &objectstore.ListOptions{Prefix: prefix}) {
		if err != nil {
			t.Fatal(err)
		}
		size += meta.Size
	}
	return size
}

// TestNightsInABucketWithARetentionRule rewrites a file each night, and keeps only its last version.
func TestNightsInABucketWithARetentionRule(t *testing.T) {
	const size, period, nights = 100_000, 3, 12
	for name, test := range map[string]struct {
		refusal error
		grace   time.Duration
	}{
		"a lock, and the usual grace":      {objectstore.ErrLocked, 0},
		"a lock, and a longer grace":       {objectstore.ErrLocked, (period + 1) * day},
		"a plain denial, and a long grace": {objectstore.ErrPermissionDenied, (period + 1) * day},
	} {
		store, db := newRuled(period*day, test.refusal), newDB(t)
		var report *GCReport
		for night := range nights {
			put(t, db, "a", noise.Bytes(uint64(night), size))
			forget(t, db, 1)
			_, err := Push(t.Context(), db, store, nil)
			if err == nil {
				report, err = GC(t.Context(), store, &GCOptions{Grace: test.grace, Repack: RepackNone})
			}
			if err != nil {
				t.Fatalf("%s, night %d: %v", name, night, err)
			}
			store.now = store.now.Add(day)
		}
		if stored := bytesIn(t, store, bucket.PackPrefix); stored > (period+4)*size {
			t.Errorf("%s: the packs have %d bytes", name, stored)
		}
		if report.Packs == 0 || report.Locked == 0 || (report.Stay == 0) != (test.grace > 0) {
			t.Errorf("%s: the last gc: %+v", name, report)
		}
		mustBeReplica(t, db, mustClone(t, store))
	}
}

// withWaste pushes three packs, and forgets all of the first, half of the second, and a little of
// the third. That little is a secret.
func withWaste(t *testing.T, store objectstore.Store, thin int) (db *stardust.DB, secret []byte) {
	t.Helper()
	db, secret = newDB(t), noise.Bytes(9, 100)
	for i, goes := range [][]byte{noise.Bytes(1, 50_000), noise.Bytes(2, thin), secret} {
		put(t, db, "goes", goes)
		if i > 0 {
			put(t, db, fmt.Sprint("stays", i), noise.Bytes(uint64(10+i), 50_000))
		}
		mustPush(t, db, store)
	}
	put(t, db, "goes", nil)
	forget(t, db, 1)
	mustPush(t, db, store)
	return db, secret
}

func hasBytes(t *testing.T, store objectstore.Store, data []byte) bool {
	t.Helper()
	for _, object := range objectsOf(t, store, "") {
		if bytes.Contains(object, data) {
			return true
		}
	}
	return false
}

func TestGCErasesAllWasteOnRequest(t *testing.T) {
	store := memory.New(nil)
	db, secret := withWaste(t, store, 200)
	collectAll(t, store)
	if !hasBytes(t, store, secret) {
		t.Fatal("the usual gc rewrote a pack with hardly any waste")
	}
	if report, err := GC(t.Context(), store, &GCOptions{Grace: -1, Repack: RepackAll}); err != nil || hasBytes(t, store, secret) {
		t.Errorf("the secret is still there: %+v, %v", report, err)
	}
	mustBeReplica(t, db, mustClone(t, store))
}

func TestGCCanLeavePacksUnread(t *testing.T) {
	store := newRuled(0, nil)
	db, _ := withWaste(t, store, 50_000)
	report, err := GC(t.Context(), store, &GCOptions{Grace: -1, Repack: RepackNone})
	if err != nil || report.Packs != 1 || report.Batches == 0 || store.reads.Load() != 0 {
		t.Errorf("it read %d packs: %+v, %v", store.reads.Load(), report, err)
	}
	mustBeReplica(t, db, mustClone(t, store))
}

func TestGCFreesWhatItMayBesideArchivedPacks(t *testing.T) {
	store := newRuled(0, nil)
	db, secret := withWaste(t, store, 50_000)
	var thin objectstore.Path
	for path, data := range objectsOf(t, store, bucket.PackPrefix) {
		if len(data) > 100_000 {
			thin = path
		}
	}
	store.archived = func(path objectstore.Path) bool { return path == thin }
	var told error
	report, err := GC(t.Context(), store, &GCOptions{Grace: -1, Repack: RepackAll, Problem: func(err error) { told = err }})
	if err != nil || report.Packs != 2 || !errors.Is(told, objectstore.ErrArchived) {
		t.Errorf("%+v, %v; it told %v", report, err, told)
	}
	store.archived = nil
	if hasBytes(t, store, secret) {
		t.Error("the pack that could be read was not rewritten")
	}
	mustBeReplica(t, db, mustClone(t, store))
}
