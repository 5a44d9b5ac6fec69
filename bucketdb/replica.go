package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"os"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/objectstore"
)

// StoreFunc returns the store of a bucket, opened with [Encrypt] if need be. It stays the caller's to
// close. file is the replica, whose key may fit, or nil. It may be called again, and concurrently.
type StoreFunc func(ctx context.Context, file *stardust.DB) (objectstore.Store, error)

// ReplicaOptions are the options of [OpenReplica].
type ReplicaOptions struct {
	// Cache has the bucket's URL, and is what this machine remembers of it.
	Cache Cache
	// Path names the replica. Empty means the one in the cache.
	Path string
	// Database holds the options for the file. With ReadOnly, nothing is written to the bucket.
	Database stardust.Options
	// OpenFile opens the file at Path; nil means stardust.Open.
	OpenFile func(path string, options *stardust.Options) (*stardust.DB, error)
	// Timeout and Problem are as in [LiveOptions].
	Timeout time.Duration
	Problem func(error)
	// Warning, if not nil, is called if the bucket is not as the cache remembers it, such as with ErrLostCommits.
	Warning func(error)
}

// Replica is an open file that stands for the database in a bucket. The database may be used
// concurrently, and the methods of Replica itself by one goroutine.
type Replica struct {
	*stardust.DB
	// Path is that of the file, and Cloned says that it is new.
	Path   string
	Cloned bool
	// Held says that this process has the file to itself, so that a reader may [Track] the bucket.
	Held bool
	// Offline is the transient error that kept a reader of a named file from pulling, or nil.
	Offline error

	options  ReplicaOptions
	from     StoreFunc
	live     *DB        // nil for a reader
	fetchers []*Fetcher // of a reader, one for each file that it has had

	// These are for a replica in the cache.
	temporary  bool // so is the cache
	distrusted bool
}

// OpenReplica opens the database in a bucket as commands do, through a named file or through the
// cache. A missing replica is cloned without its content, which is read from the bucket as needed.
//
// A writer is live, as with [Open]. A reader first pulls new commits, unless another process writes
// to the file. Only the writer of a named file may begin a database in an empty bucket.
//
// It returns the errors of Open and [Pull], and ErrWasEncrypted to a writer. Close it when done.
func OpenReplica(ctx context.Context, from StoreFunc, options ReplicaOptions) (_ *Replica, err error) {
	if options.OpenFile == nil || options.Path == "" {
		options.OpenFile = stardust.Open
	}
	if options.Warning == nil {
		options.Warning = func(error) {}
	}
	r := &Replica{Path: options.Path, options: options, from: from}
	if r.isCached() {
		err = r.openCached(ctx)
	} else {
		err = r.openNamed(ctx)
	}
	if err == nil && r.live == nil {
		err = r.fetch(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// fetch lets a reader's file get its content from the bucket.
func (r *Replica) fetch(ctx context.Context) error {
	store := func(ctx context.Context) (objectstore.Store, error) { return r.from(ctx, r.DB) }
	f, err := Fetch(ctx, r.DB, store, &FetchOptions{Timeout: r.options.Timeout, Problem: r.options.Problem})
	r.fetchers = append(r.fetchers, f)
	return err
}

func (r *Replica) isCached() bool { return r.options.Path == "" }

func (r *Replica) openNamed(ctx context.Context) error {
	if !exists(r.Path) {
		store, err := r.store(ctx, nil)
		if err != nil {
			return err
		}
		_, err = Clone(ctx, store, r.Path, &PullOptions{URL: r.options.Cache.URL, Keep: KeepRead, Problem: r.options.Problem})
		r.Cloned = err == nil
		if err != nil && (r.options.Database.ReadOnly || !errors.Is(err, ErrNoDatabase)) {
			return err
		}
	}
	err := r.hold()
	if err != nil && r.options.Database.ReadOnly && !isKeyError(err) {
		return r.openBeside()
	}
	if err != nil {
		return err
	}
	err = r.sync(ctx)
	if r.options.Database.ReadOnly && ctx.Err() == nil && objectstore.IsTransient(err) {
		r.Offline, err = err, nil
	}
	return err
}

// store returns the bucket's store, unless a file would write plain text where there was none.
func (r *Replica) store(ctx context.Context, file *stardust.DB) (objectstore.Store, error) {
	writes := !r.options.Database.ReadOnly
	store, err := r.from(ctx, file)
	if err == nil && writes && file != nil {
		store, err = withKeysOf(ctx, store, file, false)
	}
	if err != nil {
		return nil, err
	}
	// A named file that is yet to be made may bring its own keys.
	if err := r.options.Cache.Admit(ctx, store); err != nil && writes && (file != nil || r.isCached()) {
		return nil, err
	}
	return store, nil
}

// hold opens the file for writing. A reader does not wait for that.
func (r *Replica) hold() (err error) {
	options := *unmaintained(r.options.Database)
	if options.ReadOnly {
		options.ReadOnly, options.MustExist, options.LockTimeout = false, true, 0
	}
	r.DB, err = r.options.OpenFile(r.Path, &options)
	r.Held = err == nil
	return err
}

// openBeside opens the file of a reader so that another process can write it.
func (r *Replica) openBeside() (err error) {
	r.DB, err = r.options.OpenFile(r.Path, unmaintained(r.options.Database))
	return err
}

// sync brings the file that is held up to date, and makes that of a writer live.
func (r *Replica) sync(ctx context.Context) error {
	store, err := r.store(ctx, r.DB)
	if err != nil {
		return err
	}
	o := (&LiveOptions{
		Database: &r.options.Database, URL: r.options.Cache.URL, Now: r.options.Database.Now,
		Timeout: r.options.Timeout, Problem: r.options.Problem, cached: r.isCached(),
	}).normalize()
	if !o.Database.ReadOnly {
		r.live, err = goLive(ctx, r.DB, store, &o)
		return err
	}
	pull := o.pull()
	_, err = Pull(ctx, r.DB, store, &pull)
	return err
}

// Audit is [DB.Audit] for a writer, and does nothing for a reader.
func (r *Replica) Audit(ctx context.Context) error {
	if r.live == nil {
		return nil
	}
	return r.live.Audit(ctx)
}

// Distrust has a replica in the cache checked in full before its next use. Call it after a failure
// that damage to the file may have caused.
func (r *Replica) Distrust() { r.distrusted = true }

// Close closes the database. Every write that returned is in the bucket.
func (r *Replica) Close() error {
	for _, f := range r.fetchers {
		f.Close()
	}
	if r.isCached() {
		return r.closeCached()
	}
	return r.closeFile()
}

func (r *Replica) closeFile() error {
	r.Held = false
	switch {
	case r.live != nil:
		return r.live.Close()
	case r.DB != nil:
		return r.DB.Close()
	}
	return nil
}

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
