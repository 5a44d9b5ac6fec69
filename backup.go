package stardust

import (
	"context"

	"github.com/stardustdb/stardust/internal/db/engine"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// BackupOptions are the options of [DB.Backup]. A nil pointer means the zero
// value.
type BackupOptions struct {
	// Progress, if not nil, is called now and then, one call at a time.
	Progress func(BackupProgress)
}

// BackupProgress reports the progress of a backup.
type BackupProgress = CheckProgress

// Backup copies the database, as it is when the call begins, to a new file while others
// read and write. The copy has the same payloads, tree, revisions and history, an
// identity of its own, and no free space. A copy of an encrypted database is encrypted,
// too, and the same keys open it. It is written beside the path, under the name with
// ".partial" added, and renamed when it is complete; what a killed backup left there is
// removed, and any other file of that name is refused. The tables and every chunk are
// verified on the way. The copy has the newest file format, which older versions may refuse.
// Content missing from a partial file is fetched from the bucket; if the bucket is
// not available, Backup returns StatusUnavailable with CodeNotLocal.
//
// It returns StatusConflict when the path exists, StatusEvaluationFailed when a
// row or chunk is damaged, StatusIO when the disk fails or is full, and StatusCanceled
// when ctx ends first; no new file is left then. StatusConflict with CodeInUse
// says that another backup is writing to the same path.
func (db *DB) Backup(ctx context.Context, path string, options *BackupOptions) error {
	progress := callback(orZero(options).Progress, func(p engine.ChunkProgress) BackupProgress { return BackupProgress(p) })
	return db.run(ctx, "backup", func(ctx context.Context) error {
		if err := db.beforeRead(ctx, catalog.Live); err != nil {
			return err
		}
		return db.engine().Backup(ctx, path, progress)
	})
}
