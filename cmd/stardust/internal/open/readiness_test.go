package open

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

type silentStore struct {
	objectstore.Store
	silent atomic.Bool
}

func (s *silentStore) Get(ctx context.Context, _ objectstore.Path, _ *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if s.silent.Load() {
		<-ctx.Done()
	}
	return new(objectstore.GetResult), ctx.Err()
}

func TestASilentBucketIsNoticedWithinAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := new(silentStore)
		db := &Database{bucket: store}
		defer db.Close()
		behind := db.WatchBucket(t.Context())
		for i, silent := range []bool{false, true, false, true, true, false} {
			store.silent.Store(silent)
			<-time.After(41 * time.Second)
			if behind() != silent {
				t.Fatalf("step %d: behind is %v", i, behind())
			}
		}
	})
}
