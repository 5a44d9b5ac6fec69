package bucketdb

import (
	"context"
	"errors"
	"time"

	"github.com/stardustdb/stardust"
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
