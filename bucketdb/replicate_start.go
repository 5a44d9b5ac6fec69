package bucketdb

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/bucketdb/internal/lazy"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/inside"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/objectstore"
)

// A service that starts with an outdated file shows its users too little, and its first commit makes the file
// diverge. So Replicate follows three rules:
//
//  1. A file is created only by a clone, which gives it its name once it is complete. At a first start, the
//     bucket's database is created before the file. So neither a failure nor a kill leaves a file that the next
//     start would trust.
//  2. Only a file that has had a node starts without an answer from the bucket. With Live, only a live file does.
//  3. A file that is known to be behind does not start until it has caught up.

// Start says how [Replicate] has made the file ready. It is zero if the file was found up to date, or ahead.
type Start struct {
	// First is true if neither the file nor a database in the bucket existed.
	First bool
	// Cloned is the report of the clone that made the file, or nil.
	Cloned *Report
	// Pulled is the report of the pull with which the file caught up, or nil.
	Pulled *Report
	// Offline is why the file could not be compared with the bucket, or nil.
	Offline error
}

// startupResponseTimeout is how long a start with an existing file waits for the bucket's first responses before it
// continues offline.
const startupResponseTimeout = 10 * time.Second

// prepareAndOpen makes the file ready for the service, and opens it read-only for the pushes.
func (r *replication) prepareAndOpen(ctx context.Context) (db *stardust.DB, start Start, err error) {
	const attempts = 3 // if another machine keeps pushing, start anyway: the first push detects it
	for attempt := 1; ; attempt++ {
		if err := r.prepare(ctx, &start); err != nil {
			return nil, start, err
		}
		if err := r.clearStaleWAL(); err != nil {
			return nil, start, err
		}
		db, err = r.open(true)
		if err != nil || start.Offline != nil {
			return db, start, err
		}
		err = r.checkAccessAndRegister(ctx, db)
		if err == nil || errors.Is(err, ErrBehind) && attempt == attempts {
			return db, start, nil
		}
		if closed := db.Close(); closed != nil || !errors.Is(err, ErrBehind) {
			return nil, start, errors.Join(err, closed)
		}
	}
}

// prepare restores a missing file, or updates an existing one. It starts over if another process creates the file
// during a restore.
func (r *replication) prepare(ctx context.Context, start *Start) error {
	var restarts batchlog.Restarts
	for {
		err := r.restoreOrUpdate(ctx, start)
		if !errors.Is(err, errCreatedConcurrently) || !restarts.Allow(0) {
			return err
		}
	}
}

func (r *replication) restoreOrUpdate(ctx context.Context, start *Start) error {
	if _, err := os.Lstat(r.path); errors.Is(err, fs.ErrNotExist) {
		return r.withStore(ctx, nil, true, func(store objectstore.Store) error { return r.restore(ctx, store, start) })
	}
	db, err := r.open(true) // read-only, so that a diverged file is left unchanged
	if err != nil {
		return err
	}
	blank, errBlank := inside.Of(db).Replica().IsBlank(ctx)
	keep, errKeep := lazy.KeepOf(ctx, inside.Of(db).Replica())
	if err := cmp.Or(errBlank, errKeep); err != nil {
		return errors.Join(err, db.Close())
	}
	live := inside.Of(db).Replica().IsLive()
	blank = blank && !live
	unfilled := !r.options.Live && (live || keep == lazy.KeepUnfilled)
	unwiped := !live && needsWipe(ctx, db) // a live file is wiped later, while the service runs
	behind, err := r.isBehindBucket(ctx, db, !blank && !unfilled && live == r.options.Live, start)
	if closed := db.Close(); closed != nil {
		return cmp.Or(err, closed)
	}
	switch {
	case blank && (behind || r.isBlockedByOtherWriter() || err != nil && !isOutage(err)):
		return r.restoreOverBlankFile(ctx, err, start)
	case err != nil:
		return err
	case !behind && !unfilled:
		if unwiped {
			r.finishWipe(ctx)
		}
		return nil
	}
	options := r.pullOptions(keep)
	if unfilled {
		options.Keep = KeepAll
	}
	start.Pulled, err = r.pull(ctx, options)
	return err
}

// finishWipe removes purged bytes that an earlier start or an erase has left in the file, unless another process
// has the file open for writing.
func (r *replication) finishWipe(ctx context.Context) {
	if container.HasWriter(r.path) {
		return
	}
	db, err := r.open(false)
	if err == nil {
		wipeIfNeeded(ctx, db)
		err = db.Close()
	}
	r.reportProblem(err)
}

// restore clones the missing file from the bucket. If the bucket is empty, it first creates a database there.
func (r *replication) restore(ctx context.Context, store objectstore.Store, start *Start) error {
	b, err := openUnlessEmpty(ctx, store)
	start.First = b == nil
	if err == nil && start.First {
		err = r.createDatabase(ctx, store)
	}
	if err != nil {
		return withErrorHint(err, pushPermissionsHint)
	}
	if err := makeDirectory(filepath.Dir(r.path)); err != nil {
		return &stardust.Error{Status: stardust.StatusIO, Op: "clone", Err: err}
	}
	start.Cloned, err = Clone(ctx, store, r.path, r.pullOptions(lazy.KeepAll))
	if errors.Is(err, stardust.StatusConflict) && exists(r.path) {
		*start = Start{}
		return fmt.Errorf("%w: %w", errCreatedConcurrently, err)
	}
	return err
}

var errCreatedConcurrently = errors.New("another process has made the file during its restore")

// makeDirectory is like os.MkdirAll, but a directory that root creates is given to the owner of its parent.
func makeDirectory(dir string) error {
	if exists(dir) || dir == filepath.Dir(dir) {
		return nil
	}
	if err := cmp.Or(makeDirectory(filepath.Dir(dir)), os.MkdirAll(dir, 0o777)); err != nil {
		return err
	}
	return newfile.GiveToDirectory(dir)
}

// createDatabase creates an empty database in the bucket at a first start. It refuses if an unfinished restore
// suggests that the URL is wrong.
func (r *replication) createDatabase(ctx context.Context, store objectstore.Store) error {
	partial := r.path + cloneSuffix
	_, err := os.Lstat(partial)
	if err == nil {
		return fmt.Errorf("%w, but %s is an unfinished restore; check the URL, or move that file away to start empty", ErrNoDatabase, partial)
	}
	_, err = bucket.OpenOrCreate(ctx, store)
	return err
}

// openUnlessEmpty opens the database in a store. It returns nil and no error if the store has neither a database
// nor the remains of one.
func openUnlessEmpty(ctx context.Context, store objectstore.Store) (*bucket.Bucket, error) {
	b, err := bucket.Open(ctx, store)
	if !errors.Is(err, ErrNoDatabase) {
		return b, err
	}
	for _, prefix := range []string{bucket.PackPrefix, bucket.SnapshotPrefix} {
		for meta, err := range store.List(ctx, &objectstore.ListOptions{Prefix: prefix}) {
			return nil, cmp.Or(err, damage.Errorf("%s has %q but no %q: somebody deleted it", store, meta.Path, bucket.GenesisPath))
		}
	}
	return nil, bucket.CheckNoLog(ctx, store)
}

// pull brings the file up to date, and then wipes any content that other machines have purged.
func (r *replication) pull(ctx context.Context, options *PullOptions) (report *Report, err error) {
	db, err := r.open(false)
	if err != nil {
		return nil, fmt.Errorf("the file is behind the bucket, and cannot catch up: %w", err)
	}
	err = r.withStore(ctx, db, true, func(store objectstore.Store) (err error) {
		report, err = Pull(ctx, db, store, options)
		return err
	})
	wipeIfNeeded(ctx, db)
	return report, cmp.Or(err, db.Close())
}

// isBehindBucket reports whether the file is behind the bucket. In an outage it sets start.Offline instead of
// failing, if usable is true.
func (r *replication) isBehindBucket(ctx context.Context, db *stardust.DB, usable bool, start *Start) (behind bool, err error) {
	if usable {
		err = r.withStoreTimeout(ctx, db, func(ctx context.Context, store objectstore.Store) error {
			_, err := openUnlessEmpty(ctx, store)
			return err
		})
	}
	if err == nil {
		// The comparison has no deadline: it may have to read a large state, and giving up would start the service
		// on a file that is behind.
		err = r.withStore(ctx, db, true, func(store objectstore.Store) error {
			b, err := openUnlessEmpty(ctx, store)
			if b == nil {
				return err
			}
			return b.RetryOnGCRace(func() error {
				relation, err := compareWithBucket(ctx, newFileDatabase(db), b)
				behind = err == nil && relation.Order == lineage.Behind
				if err == nil && !r.options.Live {
					r.reportProblem(bucketRollbackWarning(r.path, relation, lineage.BookmarkOf(newFileDatabase(db), remoteIDOf(b))))
				}
				return err
			})
		})
	}
	if err != nil && ctx.Err() == nil && usable && isOutage(err) {
		start.Offline = err
		return false, nil
	}
	return behind, withErrorHint(err, pushPermissionsHint)
}

// bucketRollbackWarning returns a warning if the file is ahead of a bucket that somebody may have rolled back on
// purpose. That is a bucket that the file has never synced with, or one that had more revisions at the last sync.
// bookmark is the file's bookmark of that bucket.
func bucketRollbackWarning(path string, r *bucketComparison, bookmark replica.Bookmark) error {
	end := r.LogEnd.Transaction
	if end == 0 || r.Local.Transaction <= end || bookmark != (replica.Bookmark{}) && bookmark.Revision <= end {
		return nil
	}
	return fmt.Errorf("the bucket has an older state of %s, and now gets its revisions after %d; to go back in time, start without that file, at a new URL", path, end)
}

// checkAccessAndRegister fails if the credentials cannot push. If the file has a retention policy, it also adds
// this machine to the log's count of running machines. It ignores an outage, which the pushes handle.
func (r *replication) checkAccessAndRegister(ctx context.Context, db *stardust.DB) error {
	err := r.withStoreTimeout(ctx, db, func(ctx context.Context, store objectstore.Store) error {
		b, err := bucket.OpenOrCreate(ctx, store)
		if err != nil || !hasRetentionPolicy(db) {
			return err
		}
		return b.RetryOnGCRace(func() error { return r.machineRegistration.register(ctx, newFileDatabase(db), r.newWriter(b)) })
	})
	if err == nil || isOutage(err) {
		return ctx.Err()
	}
	return withErrorHint(err, pushPermissionsHint)
}

// withStoreTimeout calls fn with a new connection to the store, and gives up after startupResponseTimeout instead of
// waiting for an outage to end.
func (r *replication) withStoreTimeout(ctx context.Context, db *stardust.DB, fn func(context.Context, objectstore.Store) error) error {
	ctx, cancel := context.WithTimeout(ctx, startupResponseTimeout)
	defer cancel()
	err := r.withStore(ctx, db, false, func(store objectstore.Store) error { return fn(ctx, store) })
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("no answer within %v", startupResponseTimeout)
	}
	return err
}

// isOutage reports whether an error may go away by itself, as opposed to one that indicates a wrong setting.
func isOutage(err error) bool {
	for _, mistake := range []error{objectstore.ErrNoBucket, objectstore.ErrRedirected, ErrWasEncrypted} {
		if errors.Is(err, mistake) {
			return false
		}
	}
	return !isPermanent(err)
}

// clearStaleWAL opens the file once for writing, which sets aside a SQLite WAL left by an earlier file of the same
// name. While such a WAL exists, a reader blocks all writers, and the pushes read the file for as long as the
// service runs.
func (r *replication) clearStaleWAL() error {
	if container.HasWriter(r.path) {
		return nil
	}
	db, err := r.open(false)
	if errors.Is(err, container.ErrLocked) && container.HasWriter(r.path) {
		return nil
	}
	if err != nil {
		return err
	}
	return db.Close()
}

// pullOptions returns the options for the clone or pull at the start. kept is the file's current Keep setting.
func (r *replication) pullOptions(kept lazy.Keep) *PullOptions {
	return &PullOptions{
		URL: r.options.Follow.Place, Keep: r.wantedKeepSetting(kept), Progress: r.options.Progress, Problem: r.options.Follow.Problem,
		chownsToDirectoryOwner: true, isServiceRestore: true, marksFileAsLive: r.options.Live,
	}
}

// wantedKeepSetting returns the Keep setting that the file should have, given its current setting kept. Live makes a
// complete file KeepUnfilled, so that a later start without Live fetches all content again.
func (r *replication) wantedKeepSetting(kept lazy.Keep) Keep {
	if r.options.Live && kept == lazy.KeepAll {
		kept = lazy.KeepUnfilled
	}
	return cmp.Or(r.options.Keep, Keep(kept))
}

// A process that opens the database on a new disk, before it is restored, creates a blank file: one that has never
// had a node, but may have a policy. If the bucket has a database, a blank file counts as missing.

// isBlockedByOtherWriter reports whether Live is set and another process has the file open for writing.
func (r *replication) isBlockedByOtherWriter() bool {
	return r.options.Live && container.HasWriter(r.path)
}

// restoreOverBlankFile discards a blank file and restores the database over it. If the bucket has nothing to restore,
// it returns unusable: the reason why the file cannot be used, or nil.
func (r *replication) restoreOverBlankFile(ctx context.Context, unusable error, start *Start) error {
	return r.withStore(ctx, nil, true, func(store objectstore.Store) error {
		b, err := openUnlessEmpty(ctx, store)
		if refusal := cmp.Or(unusable, err); b == nil && (refusal != nil || !r.isBlockedByOtherWriter()) {
			return refusal
		}
		if r.path, err = system.Resolve(r.path); err != nil {
			return err
		}
		if err := r.discardBlankFile(ctx); err != nil {
			return err
		}
		return r.restore(ctx, store, start)
	})
}

// discardBlankFile deletes the blank file. It renames the file first, since no write succeeds after that, and keeps the
// renamed file if a process may have written to it since it was found blank.
func (r *replication) discardBlankFile(ctx context.Context) error {
	aside, suffixes := r.path+".early-"+rand.Text()[:8], append([]string{""}, container.AuxiliarySuffixes()...)
	held := container.HasWriter(r.path)
	for _, suffix := range suffixes {
		err := os.Rename(r.path+suffix, aside+suffix)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	blank := false
	if db, err := r.openAt(aside, true); err == nil {
		blank, _ = inside.Of(db).Replica().IsBlank(ctx) // on an error, the file is kept
		_ = db.Close()                                  // nothing was written
	}
	if held || !blank {
		r.reportProblem(fmt.Errorf("a process opened %s before it was restored, and made the file that is now %s; "+
			"start that process again, unless it has the option shared and release 0.8 or later, and has not written", r.path, aside))
		return nil
	}
	for _, suffix := range suffixes {
		_ = os.Remove(aside + suffix) // a leftover file under this name does no harm
	}
	return nil
}
