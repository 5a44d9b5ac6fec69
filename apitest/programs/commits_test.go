package programs

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

func openConsistent(t *testing.T, bucket objectstore.Store) *stardust.DB {
	options := &stardust.Options{Plugins: stardust.Plugins{Objects: new(stardust.ObjectsPlugin)}}
	live, err := bucketdb.Open(t.Context(), bucket, newPath(t), &bucketdb.LiveOptions{Database: options, Every: time.Hour})
	ok(t, err)
	t.Cleanup(func() { _ = live.Close() })
	return live.DB
}

func TestEveryWriteTellsItsCommit(t *testing.T) {
	need.NotOnWindows(t, need.NoGuests)
	shared, local := newPath(t), t.TempDir()
	openAt(t, shared, &stardust.Options{Shared: true})
	guest, _ := openAt(t, shared, &stardust.Options{Shared: true})
	alone, _ := openAt(t, newPath(t), nil)
	label, err := stardust.Parse([]byte("color red"), stardust.DUST)
	ok(t, err)
	ok(t, os.WriteFile(filepath.Join(local, "imported"), nil, 0o600))
	for role, db := range map[string]*stardust.DB{"alone": alone, "guest": guest, "live": openLive(t)} {
		in := db.Tree().WithContext
		first := write(t, db.Tree(), "/first", "1").Revision
		// The second call of each changes nothing, or fails.
		for i, call := range []func(context.Context) error{
			func(ctx context.Context) error { return errorOf(in(ctx).WriteFile("/a", []byte("1"), nil)) },
			func(ctx context.Context) error { return errorOf(in(ctx).Put("/a", strings.NewReader("2"), nil)) },
			func(ctx context.Context) error { return errorOf(in(ctx).Patch("/a", label, nil)) },
			func(ctx context.Context) error { return errorOf(in(ctx).Rename("/a", "/b", nil)) },
			func(ctx context.Context) error { return in(ctx).Delete("/b", nil) },
			func(ctx context.Context) error {
				return errorOf(in(ctx).Exclusively(func(b *stardust.Batch) error { return b.Mkdir("/d", nil) }))
			},
			func(ctx context.Context) error { return errorOf(db.Tree().Import(ctx, os.DirFS(local), "/", nil)) },
			func(ctx context.Context) error { return errorOf(history.TakeBack(ctx, db, first, nil)) },
			func(ctx context.Context) error { return errorOf(history.Restore(ctx, db, first, "/first", "/first")) },
			func(ctx context.Context) error { return errorOf(kit.Purged(db.Erase(ctx, "/first", nil))) },
		} {
			outer, both := stardust.TrackCommits(t.Context())
			ctx, once := stardust.TrackCommits(outer)
			ok(t, call(ctx))
			made := infoOf(t, db).LastRevision
			write(t, db.Tree(), "/other", fmt.Sprint(i))
			ctx, again := stardust.TrackCommits(outer)
			_ = call(ctx)
			if once.Last() != made || again.Last() != 0 || both.Last() != made {
				t.Errorf("%s: write %d made %d; it tells %d, then %d, and in all %d", role, i, made, once.Last(), again.Last(), both.Last())
			}
		}
	}
}

// countingStore counts the reads by which a replica catches up.
type countingStore struct {
	objectstore.Store

	reads atomic.Int64
}

func (s *countingStore) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	s.reads.Add(1)
	return s.Store.Get(ctx, path, options)
}

func TestUndoAndRestoreDoNotAskTheBucketForEachFile(t *testing.T) {
	bucket := &countingStore{Store: memory.New(nil)}
	db := openConsistent(t, bucket)
	fill := func(text string) int64 {
		batch := db.Tree().NewBatch(nil)
		for i := range 100 {
			ok(t, batch.WriteFile(fmt.Sprint("/d/", i), []byte(text), &stardust.PutOptions{Parents: true}))
		}
		result, err := batch.Commit()
		ok(t, err)
		return result.Revision
	}
	fill("good")
	bad := fill("bad")
	bucket.reads.Store(0)
	ok(t, errorOf(history.TakeBack(t.Context(), db, bad, &history.UndoOptions{Run: true})))
	ok(t, errorOf(history.Restore(t.Context(), db, bad, "/d", "/d")))
	reads := bucket.reads.Load()
	if reads == 0 || reads > 20 {
		t.Errorf("they made %d reads", reads)
	}
}
