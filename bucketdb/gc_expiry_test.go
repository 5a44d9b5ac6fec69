package bucketdb

import (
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

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/storetest"
)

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
				c.Forgotten = true
				s.SetChunk(c)
			}
			s.DropForgotten()
			n = cmp.Or(n, s.Number())
			snapshot, err := putState(t.Context(), b, s.State, n)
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
				next.Retired = []bucketformat.Name{slices.Collect(s.AllChunks())[0].Pack}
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
		for _, p := range s.PackUses() {
			next.Retired = append(next.Retired, p.Name)
		}
		for c := range s.AllChunks() {
			next.Moves = append(next.Moves, bucketformat.Move{Row: c.Row, Place: bucketformat.Place{Offset: 4, Stored: c.Size}})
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
