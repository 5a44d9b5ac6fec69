package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/objectstore"
	filestore "github.com/stardustdb/stardust/objectstore/file"
)

// upstreamRetries is how often a command repeats a call to --upstream: whoever
// waits for one write should soon learn that the bucket cannot be reached.
const upstreamRetries objectstore.Retries = 3

// opened is an open database, with what connects it to a bucket.
type opened struct {
	*stardust.DB
	ends []func() error // the last one first
	// refreshed says that it is open for reading, and may pull new commits from
	// --upstream.
	refreshed bool
	// bucket opens the store of which it is a replica; nil if none is needed.
	bucket func(context.Context) (objectstore.Store, error)
}

// close ends everything, and returns the first error.
func (o *opened) close() (err error) {
	for _, end := range slices.Backward(o.ends) {
		if ended := end(); err == nil {
			err = ended
		}
	}
	return err
}

// openFile opens a database. If the passphrase that was typed for another one does not open
// it, its own is asked for.
func (e *env) openFile(file string, options *stardust.Options) (*opened, error) {
	options.Upgraded = func(u stardust.Upgrade) { // even with --quiet
		fmt.Fprintf(e.err, "upgraded %s: its %s format is now version %d, not %d; earlier releases of stardust refuse it\n",
			printable(quote(file)), u.Format, u.To, u.From)
	}
	typedBefore := e.keys.asked != ""
	db, err := stardust.Open(file, options)
	if typedBefore && isKeyError(err) {
		e.keys.asked, e.keys.other = "", file
		db, err = stardust.Open(file, options)
		e.keys.other = ""
	}
	if err != nil {
		return nil, openFailure(file, err)
	}
	return &opened{DB: db, ends: []func() error{db.Close}}, nil
}

// openToRead opens a database for reading. With --upstream it pulls new commits, if the
// bucket answers. A file that has only a part of its content reads the rest from
// --upstream, or from its origin.
func (e *env) openToRead(ctx context.Context, file string, options *stardust.Options) (*opened, error) {
	if err := e.giveKeys(ctx, options); err != nil {
		return nil, err
	}
	if e.upstream == "" {
		db, err := e.openFile(file, options)
		if err != nil {
			return nil, err
		}
		keep, err := bucketdb.Kept(ctx, db.DB)
		if err != nil || keep == bucketdb.KeepAll {
			return db, err
		}
		if err := db.close(); err != nil {
			return nil, err
		}
	}
	// Content fetched from the bucket stays in the file, unless others are writing
	// there.
	if !exists(file) {
		return nil, e.noReplica(file)
	}
	writing := *options
	writing.ReadOnly, writing.LockTimeout = false, 0
	db, err := e.openFile(file, &writing)
	if isKeyError(err) {
		return nil, err
	}
	if err != nil {
		if db, err = e.openFile(file, options); err != nil {
			return nil, err
		}
		if e.upstream != "" {
			e.notice("%s is in use or cannot be written, so nothing was pulled; using the file as it is", file)
		}
	} else if e.upstream != "" {
		db.refreshed = true
		if err := e.refresh(ctx, db); err != nil {
			return nil, errors.Join(err, db.close())
		}
	}
	if err := e.fetchFor(ctx, db); err != nil {
		return nil, errors.Join(err, db.close())
	}
	return db, nil
}

// readBeside calls fn with a database that others can write meanwhile. Nothing is pulled, and
// content that is fetched from a bucket is not kept.
func (e *env) readBeside(ctx context.Context, file string, fn func(*stardust.DB) error) error {
	options := e.options(true)
	if err := e.giveKeys(ctx, options); err != nil {
		return err
	}
	db, err := e.openFile(file, options)
	if err != nil {
		return err
	}
	if err = e.fetchFor(ctx, db); err == nil {
		err = fn(db.DB)
	}
	return cmp.Or(err, db.close())
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return !isMissing(err)
}

// noReplica is the error of a command with --upstream that does not make a missing file.
func (e *env) noReplica(file string) error {
	return fmt.Errorf("%s: no such database; stardust clone %s %s makes a replica, with --lazy without its content",
		file, e.name(redacted(e.upstream)), file)
}

// refresh pulls new commits from --upstream. If that does not respond, the file is
// unchanged.
func (e *env) refresh(ctx context.Context, db *opened) error {
	url, err := place{text: e.upstream}.lasting()
	if err != nil {
		return err
	}
	store, end, err := openPrefix(ctx, e.upstream, filestore.Options{MustExist: true}, objectstore.NoRetries)
	if err != nil {
		return err
	}
	unlocked, err := e.unlock(ctx, store, db.DB)
	if err == nil {
		_, err = bucketdb.Pull(ctx, db.DB, unlocked, &bucketdb.PullOptions{URL: url, Problem: e.problem})
	}
	err = errors.Join(err, end())
	if ctx.Err() == nil && objectstore.IsTransient(err) {
		e.notice("%v; using the file as it is", aboutStore(e.upstream, err))
		return nil
	}
	return aboutStore(e.upstream, err)
}

// fetchFor lets a database read missing content from the bucket. The bucket is not
// contacted until then, or until something is to be evicted.
func (e *env) fetchFor(ctx context.Context, db *opened) error {
	url := e.upstream
	if url == "" {
		keep, err := bucketdb.Kept(ctx, db.DB)
		if err != nil || keep == bucketdb.KeepAll {
			return err
		}
		if url, err = bucketdb.Origin(ctx, db.DB); err != nil || url == "" {
			return err
		}
	}
	return e.fetchFrom(ctx, db, url)
}

// fetchFrom is fetchFor with the bucket's URL.
func (e *env) fetchFrom(ctx context.Context, db *opened, url string) error {
	db.bucket = e.storeOnDemand(url, db)
	log := e.serviceLogger()
	f, err := bucketdb.Fetch(ctx, db.DB, db.bucket, &bucketdb.FetchOptions{
		Problem: func(err error) { log.Warn("content from the bucket", "error", err) },
	})
	if err != nil {
		return err
	}
	db.ends = append(db.ends, func() error { f.Close(); return nil })
	return nil
}

// storeOnDemand returns a function that opens the bucket of a database when it is first
// needed. It may be called concurrently, and again. The store is closed with the database.
func (e *env) storeOnDemand(url string, db *opened) func(context.Context) (objectstore.Store, error) {
	var mu sync.Mutex
	var store objectstore.Store
	closeStore := func() error { return nil }
	db.ends = append(db.ends, func() error { return closeStore() })
	return func(ctx context.Context) (objectstore.Store, error) {
		mu.Lock()
		defer mu.Unlock()
		if store == nil {
			made, end, err := openPrefix(ctx, url, filestore.Options{MustExist: true}, upstreamRetries)
			if err != nil {
				return nil, err
			}
			store, closeStore = made, end
		}
		return e.unlock(ctx, store, db.DB)
	}
}

// openToServe opens a database for others. One that is only read keeps up with --upstream
// until it is closed, unless another process has the file open for writing.
func (e *env) openToServe(ctx context.Context, file string, options *stardust.Options) (*opened, error) {
	if !options.ReadOnly {
		return e.openToWrite(ctx, file, options)
	}
	db, err := e.openToRead(ctx, file, options)
	if err == nil && db.refreshed {
		e.track(ctx, db)
	}
	return db, err
}

// track pulls from --upstream until the database is closed. Reads go on after an error that
// ends it; closing the database returns that error.
func (e *env) track(ctx context.Context, db *opened) {
	log := e.serviceLogger()
	ctx, stop := context.WithCancel(ctx)
	var work errgroup.Group
	work.Go(func() error {
		err := bucketdb.Track(ctx, db.DB, db.bucket, &bucketdb.TrackOptions{Problem: func(err error) { log.Warn("bucket", "error", err) }})
		if ctx.Err() != nil {
			return nil
		}
		log.Error("the file no longer follows the bucket", "error", err)
		return aboutStore(e.upstream, err)
	})
	db.ends = append(db.ends, func() error { stop(); return work.Wait() })
}

// openToWrite opens a database for writing. With --upstream the bucket has each commit
// before the command goes on.
func (e *env) openToWrite(ctx context.Context, file string, options *stardust.Options) (*opened, error) {
	if err := e.giveKeys(ctx, options); err != nil {
		return nil, err
	}
	isNew := !options.MustExist && !exists(file)
	if err := cmp.Or(checkNewPath(file), e.mayCreate(file)); isNew && err != nil {
		return nil, err
	}
	options.MustExist = options.MustExist || e.noCreate
	if e.upstream == "" {
		if err := e.refusePlainFile(file); isNew && !options.Encryption.Required() && err != nil {
			return nil, err
		}
		db, err := e.openFile(file, options)
		if err != nil {
			return nil, err
		}
		if err := e.fetchFor(ctx, db); err != nil {
			return nil, errors.Join(err, db.close())
		}
		return db, nil
	}
	if options.MustExist && !exists(file) {
		return nil, e.noReplica(file)
	}
	url, err := place{text: e.upstream}.lasting()
	if err != nil {
		return nil, err
	}
	store, end, err := openPrefix(ctx, e.upstream, filestore.Options{MustExist: e.noCreate}, upstreamRetries)
	if err != nil {
		return nil, err
	}
	db, err := e.openLive(ctx, store, file, url, options)
	if err != nil {
		return nil, errors.Join(err, end())
	}
	e.recordPush(db.DB, place{text: e.upstream})
	return &opened{DB: db.DB, ends: []func() error{end, db.Close}}, nil
}

func (e *env) openLive(ctx context.Context, store objectstore.Store, file, url string, options *stardust.Options) (*bucketdb.DB, error) {
	unlocked, err := e.unlock(ctx, store, nil)
	switch {
	case err == nil:
		store = unlocked
	case !isKeyError(err) || !exists(file): // the file may have the bucket's key
		return nil, aboutStore(e.upstream, err)
	}
	if !exists(file) {
		if _, encrypted := store.(*bucketdb.EncryptedStore); !encrypted && (e.keys.given() || options.Encryption.Required()) && checkDatabase(ctx, store) == nil {
			if options.Encryption.Required() {
				return nil, aboutStore(e.upstream, errors.New("the database there is not encrypted, so its replica cannot be; nothing was made"))
			}
			if err := e.checkPlainCopy(file, ""); err != nil {
				return nil, err
			}
		}
		// Writing one file should not wait for all the others to download.
		_, err := bucketdb.Clone(ctx, store, file, &bucketdb.PullOptions{URL: url, Keep: bucketdb.KeepRead, Problem: e.problem})
		switch {
		case err == nil:
			e.notice("made %s, a replica without content; stardust pull --keep all brings that", file)
		case !errors.Is(err, bucketdb.ErrNoDatabase):
			return nil, aboutStore(e.upstream, err)
		case !options.Encryption.Required():
			if err := e.refusePlainFile(file); err != nil {
				return nil, err
			}
		}
	} else if (e.keys.given() || e.noCreate) && errors.Is(checkDatabase(ctx, store), bucketdb.ErrNoDatabase) {
		if err := e.mayCreate(redacted(e.upstream)); err != nil {
			return nil, err
		}
		if e.opensWithoutKey(file) {
			if err := e.checkPlainCopy(redacted(e.upstream), "stardust push --encrypt makes an encrypted bucket"); err != nil {
				return nil, err
			}
		}
	}
	log := e.serviceLogger()
	db, err := bucketdb.Open(ctx, store, file, &bucketdb.LiveOptions{
		Database: options, URL: url, Now: e.now,
		Problem: func(err error) { log.Warn("bucket", "error", err) },
	})
	if errors.Is(err, bucketdb.ErrEncrypted) {
		return nil, fmt.Errorf("%s is encrypted, and the database in %s is not: push it with --plain instead", file, e.name(redacted(e.upstream)))
	}
	if _, own := errors.AsType[*stardust.Error](err); own {
		return nil, openFailure(file, err)
	}
	return db, aboutStore(e.upstream, err)
}
