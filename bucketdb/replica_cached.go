package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"os"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/objectstore"
)

// Processes take turns, by the cache's lock, at bringing its replica up to date. Then one may write
// while others read.

// openCached waits for another writer as long as for one of a named file.
func (r *Replica) openCached(ctx context.Context) error {
	o, cache := &r.options, &r.options.Cache
	store, err := r.store(ctx, nil)
	if err != nil {
		return err
	}
	r.from = func(context.Context, *stardust.DB) (objectstore.Store, error) { return store, nil }
	if cache.makeDir() {
		cache.claim(ctx, store)
	}
	if !cache.makeDir() {
		cache.Dir, err = os.MkdirTemp("", "stardust-")
		r.temporary = cache.makeDir()
	}
	if err != nil {
		return err
	}
	waiting, stop := context.WithTimeout(ctx, o.Database.LockTimeout)
	defer stop()
	r.Path, o.Database = replicaIn(cache.tables()), *cachedOptions(o.Database, store)
	err = r.takeTurn(ctx, store)
	for hasCode(err, stardust.CodeInUse) && clock.Sleep(waiting, lockPoll) == nil {
		err = r.takeTurn(ctx, store)
	}
	if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	return nil
}

// takeTurn opens the replica, and makes it anew if need be. A writer gets CodeInUse if another has it.
func (r *Replica) takeTurn(ctx context.Context, store objectstore.Store) error {
	cache := &r.options.Cache
	turn, err := cache.lock(ctx)
	if err != nil {
		return err
	}
	defer turn.Close()
	if err := r.openLocked(ctx, store); err != nil {
		return err
	}
	origin, _, err := r.Replica().Origin(ctx)
	if err == nil && cache.hasLost(ctx, store, bucketformat.Identity(origin.Identity).String()) {
		r.options.Warning(ErrLostCommits)
	}
	return err
}

func (r *Replica) openLocked(ctx context.Context, store objectstore.Store) error {
	cache, reads := &r.options.Cache, r.options.Database.ReadOnly
	err := r.update(ctx, cache.unstamp())
	if hasCode(err, stardust.CodeInUse) && reads {
		return r.openBeside() // the writer keeps it up to date
	}
	if err != nil && ctx.Err() == nil && isOfReplica(err) {
		reused, failed := cache.reuse(ctx, store, r.options.Warning)
		if failed != nil {
			return failed
		}
		if reused {
			err = r.update(ctx, cache.unstamp())
		}
	}
	if err != nil && ctx.Err() == nil && isOfReplica(err) {
		err = cache.remake(ctx, store, &r.options)
		r.Cloned = err == nil
		if err == nil && !reads {
			err = r.update(ctx, true)
		}
	}
	if err != nil || !reads {
		return err
	}
	cache.stamp()
	return r.openBeside()
}

var errCacheReplaced = &stardust.Error{
	Status: stardust.StatusUnavailable, Op: "track", Message: "the replica in the cache was made anew; restart this reader",
}

// refresh brings the cache up to date for a reader that is open, as another reader would. If the file was level with the
// log already, it returns the log and its head. It may still lag afterwards, while another process writes to it.
func (r *Replica) refresh(ctx context.Context, store objectstore.Store, report *Report) (*batchlog.Log, *batchlog.Batch, error) {
	before, errBefore := r.Replica().Position(ctx)
	b, err := bucket.Open(ctx, store)
	if err := cmp.Or(errBefore, err); err != nil {
		return nil, nil, err
	}
	head, err := b.Head(ctx)
	if err != nil || head == nil || head.After == before {
		return b.Log, head, err
	}
	options := r.options
	options.Warning = nil // opening has told
	other, err := OpenReplica(ctx, func(context.Context, *stardust.DB) (objectstore.Store, error) { return store, nil }, options)
	if err != nil {
		return nil, nil, err
	}
	file, err := os.Stat(other.Path)
	if err == nil && !r.Owns(file) {
		err = r.moveTo(ctx, other, b)
	}
	now, errNow := r.Replica().Position(ctx)
	err = errors.Join(err, errNow, other.Close())
	if now != before {
		report.Batches, report.Transactions, report.Revision = 1, now.Transaction-before.Transaction, now.Transaction
	}
	return nil, nil, err
}

// moveTo lets a reader go on with a replica that was made anew, if the bucket has only continued what it had.
func (r *Replica) moveTo(ctx context.Context, other *Replica, b *bucket.Bucket) error {
	relation, err := relate(ctx, rowsOfFile(r.DB), b)
	if err != nil && !errors.Is(err, ErrDiverged) {
		return err
	}
	if relation.Order != lineage.Behind || other.Path != r.Path {
		return errCacheReplaced
	}
	if err := r.Replica().Reopen(ctx); err != nil {
		return err
	}
	return r.fetch(ctx)
}

// isOfReplica reports whether a new replica might not meet an error.
func isOfReplica(err error) bool {
	_, ofStore := errors.AsType[*objectstore.Error](err)
	return errors.Is(err, ErrDamaged) || !ofStore && !objectstore.IsTransient(err) && !hasCode(err, stardust.CodeInUse) && !isDiskFull(err)
}

// update brings the replica up to date. It leaves it open only for a writer, and only without an error.
func (r *Replica) update(ctx context.Context, trusted bool) error {
	if err := r.hold(); err != nil {
		return err
	}
	if !trusted {
		report, err := r.Check(ctx, nil)
		if err != nil || report.Damaged > 0 {
			return errors.Join(errUnusable, err, r.closeFile())
		}
	}
	err := r.sync(ctx)
	if r.live != nil {
		return nil
	}
	wipe(context.WithoutCancel(ctx), r.DB)
	return errors.Join(err, r.closeFile())
}

// closeCached closes the replica, and stamps that of a writer. The bucket has every commit, so a
// failure to close is no loss: the next user checks the file.
func (r *Replica) closeCached() error {
	cache := &r.options.Cache
	stamps := false
	if r.live != nil && r.Held {
		wipe(context.Background(), r.DB)
	}
	if r.live != nil && r.Held && !r.temporary { // which is removed below: Windows would not, with its lock open
		turn, err := cache.lock(context.Background())
		stamps = err == nil
		if stamps {
			defer turn.Close()
		}
	}
	if r.closeFile() == nil && stamps {
		cache.stamp()
	}
	if r.distrusted {
		cache.unstamp()
	}
	if r.temporary {
		return os.RemoveAll(cache.Dir)
	}
	return nil
}
