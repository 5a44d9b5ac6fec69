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
	"github.com/stardustdb/stardust/internal/bucketurl"
	"github.com/stardustdb/stardust/objectstore"
	filestore "github.com/stardustdb/stardust/objectstore/file"
)

// IsBucket reports whether what was given in place of a file is a bucket's URL, or a directory
// with a database.
func IsBucket(text string) bool {
	if info, err := os.Stat(text); err == nil {
		return info.IsDir() && Exists(filepath.Join(text, bucketurl.GenesisName))
	}
	scheme, _, found := strings.Cut(text, ":")
	return found && slices.Contains(bucketurl.Access{}.Registry(filestore.Options{}).Schemes(), scheme)
}

// UsesBucket reports whether the command works on the bucket that was given in place of a file.
func (o *Opener) UsesBucket(file string) bool {
	return o.TakesBuckets && o.Upstream == "" && IsBucket(file)
}

// openBucket opens the database at a URL, which must exist, through a replica in the user's cache. isBrief says that the
// command reads one revision, and so has no use for polls.
func (o *Opener) openBucket(ctx context.Context, text string, options *stardust.Options, isBrief bool) (*Database, error) {
	at, err := FindRemote(text)
	if err != nil {
		return nil, err
	}
	opened, err := bucketurl.Open(ctx, at.Text, &bucketurl.Options{
		Access: o.access(CommandRetries), Database: *options, OnDemand: isBrief, StaleReads: o.StaleReads,
		Unlock: func(ctx context.Context, store objectstore.Store) (objectstore.Store, error) {
			return o.unlock(ctx, store, nil)
		},
		Problem: o.bucketProblem(), Warning: o.bucketWarning(at),
	})
	if isLocalDiskFull(err) {
		err = fullCacheError(err)
	}
	if err != nil {
		return nil, openingError(text, o.AdviseOnNoDatabase(err, ""))
	}
	context.AfterFunc(ctx, opened.Interrupt)
	db := new(Database)
	o.adopt(ctx, db, opened.Replica, opened.Store, opened.Close)
	return db, nil
}

// openReplica connects the File of a database to --upstream. raw is the store before from has unlocked it.
func (o *Opener) openReplica(ctx context.Context, db *Database, raw objectstore.Store, from bucketdb.StoreFunc, options *stardust.Options, follows bool) error {
	at := Remote{Text: o.Upstream}
	r, err := bucketdb.OpenReplica(ctx, from, bucketdb.ReplicaOptions{
		Cache: *at.Cache(raw), Path: db.File, Database: *options, OpenFile: o.openWithPrompt, Timeout: o.access(0).StallTimeout(), StaleReads: o.StaleReads,
		Follows: follows, Problem: o.bucketProblem(), Warning: o.bucketWarning(at),
	})
	if err == nil {
		o.adopt(ctx, db, r, raw, r.Close)
	}
	return err
}

// adopt makes a replica the database's own. Closing the database audits the bucket, and then calls end.
func (o *Opener) adopt(ctx context.Context, db *Database, r *bucketdb.Replica, raw objectstore.Store, end func() error) {
	db.DB, db.File, db.replica, db.bucket = r.DB, r.Path, r, raw
	db.ends = append(db.ends, end, func() error { return o.auditBucket(ctx, r) })
}

func (o *Opener) bucketProblem() func(error) {
	log := o.ServiceLogger()
	return func(err error) { log.Warn("bucket", "error", err) }
}

func (o *Opener) bucketWarning(at Remote) func(error) {
	return func(err error) { o.Warn("warning: %s", ui.Explain(at.WithChoices(err))) }
}

// AdviseOnNoDatabase says what to do about bucketdb.ErrNoDatabase, and returns other errors as they are. file is the
// database file that was meant to replicate the missing database, or empty.
func (o *Opener) AdviseOnNoDatabase(err error, file string) error {
	create := "stardust create"
	if o.Keys.Encrypt || o.Keys.Given() {
		create += " --encrypt"
	}
	switch {
	case !errors.Is(err, bucketdb.ErrNoDatabase):
		return err
	case file != "" && Exists(file):
		return fmt.Errorf("%w; check the URL, or make one with %s, or from %s with stardust push", err, create, ui.Quote(file))
	}
	return fmt.Errorf("%w; check the URL, or make one with %s", err, create)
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
		switch err := bucketurl.CheckDatabase(ctx, store); {
		case err == nil && plain && opensWithoutKey(ctx, store) && cache.Observe(store) != nil:
			return errors.Join(cache.AllowPlain(), cache.AcceptPlain(ctx, store))
		case err == nil:
			return errors.New("a database already exists there")
		case !errors.Is(err, bucketdb.ErrNoDatabase):
			return err
		}
		guard := func(ctx context.Context, empty *stardust.DB) (objectstore.Store, error) {
			guarded, err := o.GuardPush(ctx, at, store, empty, plain)
			if errors.Is(err, bucketdb.ErrWasEncrypted) { // an empty database gives nothing away
				o.Warn("warning: this machine knew the URL as encrypted, and writes nothing to a plain database there until you repeat this command with --plain")
				err = nil
			}
			return guarded, err
		}
		err := bucketurl.PushEmpty(ctx, options, guard, o.Problem)
		if err == nil && plain {
			_ = cache.AcceptPlain(ctx, store) // without a cache, nothing remembers the URL as encrypted
		}
		return err
	})
}

// fullCacheError says what to do about a cache without room.
func fullCacheError(err error) error {
	dir := bucketurl.ReplicasDir()
	return fmt.Errorf("the cache in %s is full; make room there, or name another with XDG_CACHE_HOME: %s", ui.Quote(dir), ui.Explain(err))
}

// isLocalDiskFull reports whether a local disk is full, other than that of a store.
func isLocalDiskFull(err error) bool {
	full := status.HasCause(err, stardust.CodeNoSpace) || system.IsFull(err)
	return full && !errors.Is(err, objectstore.ErrNoSpace)
}

// Cache returns what this machine remembers of a bucket, whose store is given. Without a directory for caches, that is nothing.
func (p Remote) Cache(store objectstore.Store) *bucketdb.Cache {
	return bucketurl.CacheOf(p.Text, store)
}

// WithChoices adds to an error of lost commits what the owner can do. It returns any other as it is.
func (p Remote) WithChoices(err error) error {
	if !errors.Is(err, bucketdb.ErrLostCommits) {
		return err
	}
	return fmt.Errorf("%w. %s", err, ui.LostChoices(Redacted(p.Text)))
}
