package bucketurl

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/db/core"
)

const (
	// collectionInterval is the time between two collections of a machine. It equals the time for which they spare a forget.
	collectionInterval = 24 * time.Hour
	// firstCollectionDelay keeps a short program from beginning a collection that it could not finish.
	firstCollectionDelay = time.Minute
)

// CollectGarbage frees the bucket's space of what was forgotten more than a day ago. It returns the errors of [bucketdb.GC],
// and those of a write.
func (db *DB) CollectGarbage(ctx context.Context) (report *bucketdb.GCReport, err error) {
	if err := (*core.DB)(db.DB).CheckWritable(); err != nil {
		return nil, err
	}
	store := db.Store
	if db.Encrypted != nil {
		store = db.Encrypted
	}
	ctx, end, err := (*core.DB)(db.DB).BeginCancelableCall(ctx)
	if err != nil {
		return nil, err
	}
	report, err = bucketdb.GC(ctx, store, &bucketdb.GCOptions{Cache: db.cache, Problem: db.problem})
	if ended := end(ctx.Err()); err != nil && ended != nil {
		err = ended
	}
	return report, err
}

// collectDaily collects garbage until ctx ends, whenever no process of this machine has begun to for a day.
func (db *DB) collectDaily(ctx context.Context) {
	var last time.Time // for a machine without a cache
	for pause := firstCollectionDelay; clock.Sleep(ctx, pause) == nil; pause = time.Hour {
		now := (*core.DB)(db.DB).Now()
		if now.Sub(last) < collectionInterval || !claimCollection(db.cache, now) {
			continue
		}
		last = now
		if _, err := db.CollectGarbage(ctx); err != nil && ctx.Err() == nil && db.problem != nil {
			db.problem(fmt.Errorf("free space in the bucket: %w", err))
		}
	}
}

// claimCollection reports whether a collection is due on this machine, and if so records it as begun. Two processes may both
// get the claim, which only costs requests.
func claimCollection(cache *bucketdb.Cache, now time.Time) bool {
	if cache.Dir == "" {
		return true
	}
	record := filepath.Join(cache.Dir, ".collected", fmt.Sprintf("%.16x", sha256.Sum256([]byte(cache.URL+"\x00"+cache.Endpoint))))
	text, _ := os.ReadFile(record)
	if last, err := time.Parse(time.RFC3339, string(text)); err == nil && now.Sub(last).Abs() < collectionInterval {
		return false
	}
	if os.MkdirAll(filepath.Dir(record), 0o700) == nil {
		_ = os.WriteFile(record, []byte(now.Format(time.RFC3339)), 0o600) // without the record, others collect too
	}
	return true
}
