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
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/objectstore"
)

// A service that starts on less than the bucket has shows its users too little, and its first commit
// makes the file diverge. So Replicate keeps three rules:
//
//  1. A file is made only by a clone, which names it once it is complete. At a first start the bucket's
//     database begins first. So neither a failure nor a kill leaves a file that the next start would trust.
//  2. Only a file that has had a node starts without an answer of the bucket. With Live, only a live one does.
//  3. A file that is known to be behind does not start until it has caught up.

// Start says how [Replicate] has made the file ready. It is zero if the file was found up to date, or ahead.
type Start struct {
	// First reports that there was neither a file nor a database in the bucket.
	First bool
	// Cloned is the report of the clone that made the file, or nil.
	Cloned *Report
	// Pulled is the report of the pull with which the file caught up, or nil.
	Pulled *Report
	// Offline is why the file could not be compared with the bucket, or nil.
	Offline error
}

// answerTimeout is how long a file with commits waits for the first answers of its bucket.
const answerTimeout = 10 * time.Second

// enter makes the file ready for the service, and opens it for the pushes.
func (r *replication) enter(ctx context.Context) (db *stardust.DB, start Start, err error) {
	const attempts = 3 // beside a machine that keeps pushing, the first push tells
	for attempt := 1; ; attempt++ {
		if err := r.prepare(ctx, &start); err != nil {
			return nil, start, err
		}
		if err := r.settle(); err != nil {
			return nil, start, err
		}
		db, err = r.open(true)
		if err != nil || start.Offline != nil {
			return db, start, err
		}
		err = r.arrive(ctx, db)
		if err == nil || errors.Is(err, ErrBehind) && attempt == attempts {
			return db, start, nil
		}
		if closed := db.Close(); closed != nil || !errors.Is(err, ErrBehind) {
			return nil, start, errors.Join(err, closed)
		}
	}
}

// prepare restores or updates the file. A restore goes on where it was if another process makes the file meanwhile.
func (r *replication) prepare(ctx context.Context, start *Start) error {
	var restarts batchlog.Restarts
	for {
		err := r.restoreOrUpdate(ctx, start)
		if !errors.Is(err, errMadeMeanwhile) || !restarts.Allow(0) {
			return err
		}
	}
}

func (r *replication) restoreOrUpdate(ctx context.Context, start *Start) error {
	if _, err := os.Lstat(r.path); errors.Is(err, fs.ErrNotExist) {
		return r.inStore(ctx, nil, true, func(store objectstore.Store) error { return r.restore(ctx, store, start) })
	}
	db, err := r.open(true) // one that has diverged is not written to
	if err != nil {
		return err
	}
	blank, errBlank := db.Replica().IsBlank(ctx)
	keep, errKeep := lazy.KeepOf(ctx, db.Replica())
	if err := cmp.Or(errBlank, errKeep); err != nil {
		return errors.Join(err, db.Close())
	}
	live := db.Replica().IsLive()
	blank = blank && !live
	unfilled := !r.options.Live && (live || keep == lazy.Unfilled)
	unwiped := !live && mustWipe(ctx, db) // a live file is wiped while it runs
	behind, err := r.compare(ctx, db, !blank && !unfilled && live == r.options.Live, start)
	if closed := db.Close(); closed != nil {
		return cmp.Or(err, closed)
	}
	switch {
	case blank && (behind || r.isTaken() || err != nil && !isOutage(err)):
		return r.replaceBlank(ctx, err, start)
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

// finishWipe does what an earlier start or an erase has left, unless another process holds the file.
func (r *replication) finishWipe(ctx context.Context) {
	if container.HasWriter(r.path) {
		return
	}
	db, err := r.open(false)
	if err == nil {
		wipe(ctx, db)
		err = db.Close()
	}
	r.problem(err)
}

// restore makes the missing file.
func (r *replication) restore(ctx context.Context, store objectstore.Store, start *Start) error {
	b, err := openUnlessEmpty(ctx, store)
	start.First = b == nil
	if err == nil && start.First {
		err = r.begin(ctx, store)
	}
	if err != nil {
		return advise(err, pushRights)
	}
	if err := makeDirectory(filepath.Dir(r.path)); err != nil {
		return &stardust.Error{Status: stardust.StatusIO, Op: "clone", Err: err}
	}
	start.Cloned, err = Clone(ctx, store, r.path, r.pullOptions(lazy.All))
	if errors.Is(err, stardust.StatusConflict) && exists(r.path) {
		*start = Start{}
		return fmt.Errorf("%w: %w", errMadeMeanwhile, err)
	}
	return err
}

var errMadeMeanwhile = errors.New("another process has made the file during its restore")

// makeDirectory is os.MkdirAll, but what root makes belongs to the owner of the directory above.
func makeDirectory(dir string) error {
	if exists(dir) || dir == filepath.Dir(dir) {
		return nil
	}
	if err := cmp.Or(makeDirectory(filepath.Dir(dir)), os.MkdirAll(dir, 0o777)); err != nil {
		return err
	}
	return newfile.GiveToDirectory(dir)
}

// begin creates the database of a first start.
func (r *replication) begin(ctx context.Context, store objectstore.Store) error {
	partial := r.path + cloneSuffix
	_, err := os.Lstat(partial)
	if err == nil {
		return fmt.Errorf("%w, but %s is an unfinished restore; check the URL, or move that file away to start empty", ErrNoDatabase, partial)
	}
	_, err = bucket.OpenOrCreate(ctx, store)
	return err
}

// openUnlessEmpty returns nil for a store that has no database, and no remains of one.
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
	return nil, bucket.CheckUnused(ctx, store)
}

// pull lets the file catch up, and leaves no byte of what others have purged.
func (r *replication) pull(ctx context.Context, options *PullOptions) (report *Report, err error) {
	db, err := r.open(false)
	if err != nil {
		return nil, fmt.Errorf("the file is behind the bucket, and cannot catch up: %w", err)
	}
	err = r.inStore(ctx, db, true, func(store objectstore.Store) (err error) {
		report, err = Pull(ctx, db, store, options)
		return err
	})
	wipe(ctx, db)
	return report, cmp.Or(err, db.Close())
}

// compare reports whether the file is behind the bucket. In an outage it sets start.Offline, if the
// file is usable without an answer.
func (r *replication) compare(ctx context.Context, db *stardust.DB, usable bool, start *Start) (behind bool, err error) {
	if usable {
		err = r.briefly(ctx, db, func(ctx context.Context, store objectstore.Store) error {
			_, err := openUnlessEmpty(ctx, store)
			return err
		})
	}
	if err == nil {
		// This has no deadline: it may have to read a large state, and giving up would start a file that is behind.
		err = r.inStore(ctx, db, true, func(store objectstore.Store) error {
			b, err := openUnlessEmpty(ctx, store)
			if b == nil {
				return err
			}
			return b.BesideGC(func() error {
				relation, err := relate(ctx, rowsOfFile(db), b)
				behind = err == nil && relation.Order == lineage.Behind
				if err == nil && !r.options.Live {
					r.problem(bringsBack(r.path, relation, lineage.BookmarkOf(rowsOfFile(db), placeOf(b))))
				}
				return err
			})
		})
	}
	if err != nil && ctx.Err() == nil && usable && isOutage(err) {
		start.Offline = err
		return false, nil
	}
	return behind, advise(err, pushRights)
}

// bringsBack returns a warning if a file is ahead of a database that somebody may have taken back on purpose:
// one that it has never met, or that had more when they last met. mark is the file's bookmark of it.
func bringsBack(path string, r *relation, mark replica.Bookmark) error {
	end := r.End.Transaction
	if end == 0 || r.Local.Transaction <= end || mark != (replica.Bookmark{}) && mark.Revision <= end {
		return nil
	}
	return fmt.Errorf("the bucket has an older state of %s, and now gets its revisions after %d; to go back in time, start without that file, at a new URL", path, end)
}

// arrive refuses credentials with which nothing could be pushed, and counts this machine in. An outage is left to the pushes.
func (r *replication) arrive(ctx context.Context, db *stardust.DB) error {
	err := r.briefly(ctx, db, func(ctx context.Context, store objectstore.Store) error {
		b, err := bucket.OpenOrCreate(ctx, store)
		if err != nil || !hasPolicy(db) {
			return err
		}
		return b.BesideGC(func() error { return r.presence.arrive(ctx, rowsOfFile(db), r.newWriter(b)) })
	})
	if err == nil || isOutage(err) {
		return ctx.Err()
	}
	return advise(err, pushRights)
}

// briefly calls fn with a store, without waiting for an outage to end.
func (r *replication) briefly(ctx context.Context, db *stardust.DB, fn func(context.Context, objectstore.Store) error) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	err := r.inStore(ctx, db, false, func(store objectstore.Store) error { return fn(ctx, store) })
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("no answer within %v", answerTimeout)
	}
	return err
}

// isOutage reports whether an error may pass by itself, and is no sign of a wrong setting.
func isOutage(err error) bool {
	for _, mistake := range []error{objectstore.ErrNoBucket, objectstore.ErrRedirected, ErrWasEncrypted} {
		if errors.Is(err, mistake) {
			return false
		}
	}
	return !lasting(err)
}

// settle opens the file once for writing, which puts aside a log that an earlier file of its name has
// left. Beside such a log a reader keeps all writers out, and the pushes read for as long as the service runs.
func (r *replication) settle() error {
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

// pullOptions returns those for a file that keeps so much of its content.
func (r *replication) pullOptions(kept lazy.Keep) *PullOptions {
	return &PullOptions{
		URL: r.options.Follow.Place, Keep: r.keepAfter(kept), Progress: r.options.Progress, Problem: r.options.Follow.Problem,
		forDirectory: true, forService: true, live: r.options.Live,
	}
}

// keepAfter returns how much such a file is to keep. A start without Live fills one that Live has made partial.
func (r *replication) keepAfter(kept lazy.Keep) Keep {
	if r.options.Live && kept == lazy.All {
		kept = lazy.Unfilled
	}
	return cmp.Or(r.options.Keep, Keep(kept))
}

// A process that opens the database on a new disk, before it is restored, makes a blank file: one that
// has never had a node, but may have a policy. Beside a bucket's database, that counts as missing.

// isTaken reports whether another process keeps Live from holding the file.
func (r *replication) isTaken() bool { return r.options.Live && container.HasWriter(r.path) }

// replaceBlank restores over a blank file. If the bucket has nothing to restore, it returns why the file cannot be used.
func (r *replication) replaceBlank(ctx context.Context, unusable error, start *Start) error {
	return r.inStore(ctx, nil, true, func(store objectstore.Store) error {
		b, err := openUnlessEmpty(ctx, store)
		if refusal := cmp.Or(unusable, err); b == nil && (refusal != nil || !r.isTaken()) {
			return refusal
		}
		if r.path, err = system.Resolve(r.path); err != nil {
			return err
		}
		if err := r.discardBlank(ctx); err != nil {
			return err
		}
		return r.restore(ctx, store, start)
	})
}

// discardBlank removes the file. It moves it first, since no write succeeds after that, and keeps it
// if a process may have written since it was found blank.
func (r *replication) discardBlank(ctx context.Context) error {
	aside, sides := r.path+".early-"+rand.Text()[:8], append([]string{""}, container.AuxiliarySuffixes()...)
	held := container.HasWriter(r.path)
	for _, side := range sides {
		err := os.Rename(r.path+side, aside+side)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	blank := false
	if db, err := r.openAt(aside, true); err == nil {
		blank, _ = db.Replica().IsBlank(ctx) // or else it stays
		_ = db.Close()                       // it was only read
	}
	if held || !blank {
		r.problem(fmt.Errorf("a process opened %s before it was restored, and made the file that is now %s; "+
			"start that process again, unless it has the option shared and release 0.8 or later, and has not written", r.path, aside))
		return nil
	}
	for _, side := range sides {
		_ = os.Remove(aside + side) // it is in nobody's way
	}
	return nil
}
