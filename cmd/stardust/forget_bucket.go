package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/objectstore"
)

// countInBucket replaces the bytes that a report has counted in the cache by those of the content.
func (f *forget) countInBucket(db *stardust.DB, report *stardust.PurgeReport) error {
	if !f.inBucket {
		return nil
	}
	info, err := db.Info()
	report.ChunkBytes, report.LeftBytes = report.ContentBytes, info.ChunkBytes
	if f.DryRun {
		report.LeftBytes -= report.ContentBytes
	}
	return err
}

// describeForget says in one line when a forget reached a bucket, and what it took.
func describeForget(f *bucketdb.Forget) string {
	var ranges, parts []string
	for _, r := range f.Ranges {
		ranges = append(ranges, strings.TrimSuffix(fmt.Sprintf("%d-%d", r[0], r[1]), fmt.Sprint("-", r[0])))
	}
	if f.Purge {
		parts = append(parts, "purged paths from all revisions")
	}
	if ranges != nil {
		parts = append(parts, "forgot revisions in "+strings.Join(ranges, ", "))
	}
	if f.Whole {
		parts = append(parts, "replaced the whole history")
	} else {
		parts = append(parts, "removed "+ui.Plural(int64(f.Payloads), "payload", "payloads"))
	}
	return fmt.Sprintf("%s  at revision %d: %s", f.Time.Local().Format(time.DateTime), f.Revision, strings.Join(parts, "; "))
}

// forgets ends the log of a bucket with the forgets that can still be undone, since these make no revision.
func (h *logFlags) forgets(ctx context.Context, e *env, db *stardust.DB, file string) error {
	at, isBucket, err := bucketAt(file)
	if err != nil || !isBucket {
		return err
	}
	position, err := db.Replica().Position(ctx)
	if err != nil || position.Forgets == 0 {
		return err
	}
	return at.InBucket(ctx, &e.Opener, db, func(store objectstore.Store) error {
		list, err := bucketdb.Forgets(ctx, store, h.last)
		for i := range list {
			if list[i].Revision >= h.from.number {
				e.Printf("%-17s %s  (not final yet)\n", "forget", describeForget(&list[i]))
			}
		}
		return err
	})
}
