package open

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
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
		err = o.openReplica(ctx, db, at, store, o.unlockFunc(store), options)
	}
	switch {
	case err == nil:
		return db, nil
	case status.HasCode(err, stardust.CodeInUse):
		err = errors.New("another command on this machine is writing to it; --lock-timeout says how long to wait for that")
	case isLocalDiskFull(err):
		err = fullCacheError(err)
	}
	return nil, AboutStore(text, errors.Join(err, db.Close()))
}

// openReplica connects a database to a bucket: through its File, or else through the cache. raw is the store
// before from has unlocked it.
func (o *Opener) openReplica(ctx context.Context, db *Database, at Remote, raw objectstore.Store, from bucketdb.StoreFunc, options *stardust.Options) error {
	log := o.ServiceLogger()
	r, err := bucketdb.OpenReplica(ctx, from, bucketdb.ReplicaOptions{
		Cache: *at.Cache(raw), Path: db.File, Database: *options, OpenFile: o.openWithPrompt, Timeout: o.Outage.stallTimeout(), StaleReads: o.StaleReads,
		Problem: func(err error) { log.Warn("bucket", "error", err) },
		Warning: func(err error) { o.Warn("warning: %s", ui.Explain(at.WithChoices(err))) },
	})
	if err != nil {
		return err
	}
	db.DB, db.File, db.replica, db.bucket = r.DB, r.Path, r, raw
	db.ends = append(db.ends, r.Close, func() error { return o.auditBucket(ctx, r) })
	return nil
}

// checkBucket returns an error if a store has no database. No command but create makes one: the URL
// is more likely mistyped.
func checkBucket(ctx context.Context, store objectstore.Store) error {
	err := blameEndpoint(ctx, store, CheckDatabase(ctx, store))
	return AdviseOnNoDatabase(err, "")
}

// AdviseOnNoDatabase says what to do about bucketdb.ErrNoDatabase, and returns other errors as they are. file is the
// database file that was meant to replicate the missing database, or empty.
func AdviseOnNoDatabase(err error, file string) error {
	switch {
	case !errors.Is(err, bucketdb.ErrNoDatabase):
		return err
	case file != "" && Exists(file):
		return fmt.Errorf("%w; check the URL, or make one with stardust create, or from %s with stardust push", err, ui.Quote(file))
	}
	return fmt.Errorf("%w; check the URL, or make one with stardust create", err)
}

// CreateBucket makes an empty database at a URL, with the keys that the flags name. With --plain, this
// machine accepts a plain one there, also one that exists, although it knew the URL as encrypted.
func (o *Opener) CreateBucket(ctx context.Context, text string) error {
	at, err := FindRemote(text)
	if err != nil {
		return err
	}
	options := o.Options(false)
	if options.Encryption, err = o.NewEncryption(ctx, false); err != nil {
		return err
	}
	if err := o.RefusePlain(Redacted(text), "add --encrypt, or leave the key out"); err != nil {
		return err
	}
	plain := o.Keys.Plain
	return at.InStore(ctx, o, true, func(store objectstore.Store) error {
		cache := at.Cache(store)
		switch err := CheckDatabase(ctx, store); {
		case err == nil && plain && opensWithoutKey(ctx, store) && cache.Observe(store) != nil:
			return errors.Join(cache.AllowPlain(), cache.AcceptPlain(ctx, store))
		case err == nil:
			return errors.New("a database already exists there")
		case !errors.Is(err, bucketdb.ErrNoDatabase):
			return err
		}
		err := o.pushEmptyDatabase(ctx, at, store, options, plain)
		if err == nil && plain {
			_ = cache.AcceptPlain(ctx, store) // without a cache, nothing remembers the URL as encrypted
		}
		return err
	})
}

// pushEmptyDatabase creates a database in a store, by pushing an empty temporary file there.
func (o *Opener) pushEmptyDatabase(ctx context.Context, at Remote, store objectstore.Store, options *stardust.Options, plain bool) error {
	dir, err := system.MkdirTemp("stardust-")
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

// ReplicasDir returns the directory with the replicas of all URLs.
func ReplicasDir() (string, error) {
	caches, err := os.UserCacheDir()
	return filepath.Join(caches, "stardust", "replicas"), err
}

var errCacheGone = errors.New("the cache was deleted while this command used it; what it had committed is in the bucket, so run it again for the rest")

// fullCacheError says what to do about a cache without room.
func fullCacheError(err error) error {
	dir, _ := ReplicasDir() // without a cache directory, the error names the temporary one
	return fmt.Errorf("the cache in %s is full; make room there, or name another with XDG_CACHE_HOME: %s", ui.Quote(dir), ui.Explain(err))
}

// isLocalDiskFull reports whether a local disk is full, other than that of a store.
func isLocalDiskFull(err error) bool {
	full := status.HasCause(err, stardust.CodeNoSpace) || system.IsFull(err)
	return full && !errors.Is(err, objectstore.ErrNoSpace)
}

// Cache returns what this machine remembers of a bucket, whose store is given. Without a directory for caches, that is nothing.
func (p Remote) Cache(store objectstore.Store) *bucketdb.Cache {
	dir, errDir := ReplicasDir()
	url, errURL := p.Absolute()
	if errDir != nil || errURL != nil {
		dir = ""
	}
	return &bucketdb.Cache{Dir: dir, URL: url, Endpoint: bucketdb.EndpointOf(store)}
}

// WithChoices adds to an error of lost commits what the owner can do. It returns any other as it is.
func (p Remote) WithChoices(err error) error {
	if !errors.Is(err, bucketdb.ErrLostCommits) {
		return err
	}
	return fmt.Errorf("%w. %s", err, ui.LostChoices(Redacted(p.Text)))
}
