package open

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/objectstore"
	filestore "github.com/stardustdb/stardust/objectstore/file"
)

// IsBucket reports whether what was given in place of a file is a bucket's URL, or a directory
// with a database.
func IsBucket(text string) bool {
	if info, err := os.Stat(text); err == nil {
		return info.IsDir() && Exists(filepath.Join(text, GenesisName))
	}
	scheme, _, found := strings.Cut(text, ":")
	return found && slices.Contains(Registry(filestore.Options{}).Schemes(), scheme)
}

// UsesBucket reports whether the command works on the bucket that was given in place of a file.
func (o *Opener) UsesBucket(file string) bool {
	return o.TakesBuckets && o.Upstream == "" && IsBucket(file)
}

// openBucket opens the database at a URL, which must exist, through its replica in the user's cache.
func (o *Opener) openBucket(ctx context.Context, text string, options *stardust.Options) (*Database, error) {
	at, err := FindRemote(text)
	if err != nil {
		return nil, err
	}
	store, end, err := o.openPrefix(ctx, at.Text, filestore.Options{MustExist: true}, CommandRetries)
	if err != nil {
		return nil, err
	}
	db := &Database{ends: []func() error{end}}
	err = checkBucket(ctx, store) // before anybody is asked for a passphrase
	if err == nil {
		err = o.openReplica(ctx, db, at, store, o.unlocking(store), options)
	}
	switch {
	case err == nil:
		return db, nil
	case hasCode(err, stardust.CodeInUse):
		err = errors.New("another command on this machine is writing to it; --lock-timeout says how long to wait for that")
	case isFull(err):
		err = fullCache(err)
	}
	return nil, AboutStore(text, errors.Join(err, db.Close()))
}

// openReplica connects a database to a bucket: through its File, or else through the cache. raw is the store
// before from has unlocked it.
func (o *Opener) openReplica(ctx context.Context, db *Database, at Remote, raw objectstore.Store, from bucketdb.StoreFunc, options *stardust.Options) error {
	log := o.ServiceLogger()
	var plain atomic.Bool
	recordingEncryption := func(ctx context.Context, file *stardust.DB) (objectstore.Store, error) {
		store, err := from(ctx, file)
		plain.Store(!isEncrypted(store))
		return store, err
	}
	r, err := bucketdb.OpenReplica(ctx, recordingEncryption, bucketdb.ReplicaOptions{
		Cache: *at.Cache(raw), Path: db.File, Database: *options, OpenFile: o.openAsking, Timeout: o.Outage.silence(),
		Problem: func(err error) { log.Warn("bucket", "error", err) },
		Warning: func(err error) { o.Warn("warning: %s", ui.Explain(at.WithChoices(err))) },
	})
	if err != nil {
		return err
	}
	db.DB, db.File, db.replica, db.bucket = r.DB, r.Path, r, raw
	db.ends = append(db.ends, r.Close, func() error { return o.audit(ctx, r) })
	if !options.ReadOnly && plain.Load() && !r.Encrypted() {
		o.WarnOfPlainCopy(Redacted(at.Text))
	}
	return nil
}

// checkBucket returns an error if a store has no database. No command but create makes one: the URL
// is more likely mistyped.
func checkBucket(ctx context.Context, store objectstore.Store) error {
	err := CheckDatabase(ctx, store)
	if errors.Is(err, bucketdb.ErrNoDatabase) {
		return fmt.Errorf("%w; check the URL, or make one with stardust create", err)
	}
	return err
}

// CreateBucket makes an empty database at a URL, with the keys that the flags name. With plain, this
// machine accepts a plain one there, also one that exists, although it knew the URL as encrypted.
func (o *Opener) CreateBucket(ctx context.Context, text string, plain bool) error {
	at, err := FindRemote(text)
	if err != nil {
		return err
	}
	options := o.Options(false)
	if options.Encryption, err = o.NewEncryption(ctx); err != nil {
		return err
	}
	if options.Encryption == nil && !plain {
		if err := o.RefusePlain(Redacted(text), "add --encrypt, or leave the key out"); err != nil {
			return err
		}
	}
	return at.InStore(ctx, o, true, func(store objectstore.Store) error {
		cache := at.Cache(store)
		switch err := CheckDatabase(ctx, store); {
		case err == nil && plain && opensPlain(ctx, store) && cache.Observe(store) != nil:
			return errors.Join(cache.AllowPlain(), cache.AcceptPlain(ctx, store))
		case err == nil:
			return errors.New("a database already exists there")
		case !errors.Is(err, bucketdb.ErrNoDatabase):
			return err
		}
		err := o.pushEmpty(ctx, at, store, options, plain)
		if err == nil && plain {
			_ = cache.AcceptPlain(ctx, store) // a machine without a cache objects to nothing
		}
		return err
	})
}

// pushEmpty begins a database in a store with a file that is made for that alone.
func (o *Opener) pushEmpty(ctx context.Context, at Remote, store objectstore.Store, options *stardust.Options, plain bool) error {
	dir, err := os.MkdirTemp("", "stardust-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	db, err := stardust.Open(filepath.Join(dir, "empty"), options)
	if err != nil {
		return err
	}
	store, err = o.GuardPush(ctx, at, store, db, plain)
	if errors.Is(err, bucketdb.ErrWasEncrypted) { // an empty database gives nothing away
		o.Warn("warning: this machine knew the URL as encrypted, and writes nothing to a plain database there until you repeat this command with --plain")
		err = nil
	}
	if err == nil {
		_, err = bucketdb.Push(ctx, db, store, &bucketdb.PushOptions{Now: o.Now, Problem: o.Problem})
	}
	return errors.Join(err, db.Close())
}
