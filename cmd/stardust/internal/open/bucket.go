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
// Unless the options are read-only, each commit is in the bucket before it returns.
func (o *Opener) openBucket(ctx context.Context, text string, options *stardust.Options) (_ *Database, err error) {
	at, err := FindPlace(text)
	if err != nil {
		return nil, err
	}
	url, err := at.Absolute()
	if err != nil {
		return nil, err
	}
	store, end, err := o.openPrefix(ctx, at.Text, filestore.Options{MustExist: true}, CommandRetries)
	if err != nil {
		return nil, err
	}
	db := &Database{ends: []func() error{end}}
	c := cachedReplica{opener: o, url: url}
	defer func() {
		if err == nil {
			return
		}
		err = errors.Join(err, db.Close())
		if isFull(err) {
			err = fullCache(err)
		}
		err = AboutStore(text, err)
	}()
	if err := checkBucket(ctx, store); err != nil { // before anybody is asked for a passphrase
		return nil, err
	}
	if c.store, err = o.unlock(ctx, store, nil); err != nil {
		return nil, err
	}
	if c.dir, err = makeCacheDir(url); err != nil { // it only saves time
		if c.dir, err = os.MkdirTemp("", "stardust-"); err != nil {
			return nil, err
		}
		db.ends = append(db.ends, func() error { return os.RemoveAll(c.dir) })
	}
	db.File = c.file()
	if options.ReadOnly {
		return db, c.read(ctx, db)
	}
	return db, c.write(ctx, db, options)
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

// CreateBucket makes an empty database at a URL, with the keys that the flags name.
func (o *Opener) CreateBucket(ctx context.Context, text string) error {
	at, err := FindPlace(text)
	if err != nil {
		return err
	}
	options := o.Options(false)
	if options.Encryption, err = o.NewEncryption(ctx); err != nil {
		return err
	}
	if options.Encryption == nil {
		if err := o.RefusePlain(Redacted(text), "add --encrypt, or leave the key out"); err != nil {
			return err
		}
	}
	return at.InStore(ctx, o, true, func(store objectstore.Store) error {
		switch err := CheckDatabase(ctx, store); {
		case err == nil:
			return errors.New("a database already exists there")
		case !errors.Is(err, bucketdb.ErrNoDatabase):
			return err
		}
		return o.pushEmpty(ctx, store, options)
	})
}

// pushEmpty begins a database in a store with a file that is made for that alone.
func (o *Opener) pushEmpty(ctx context.Context, store objectstore.Store, options *stardust.Options) error {
	dir, err := os.MkdirTemp("", "stardust-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	db, err := stardust.Open(filepath.Join(dir, "empty"), options)
	if err != nil {
		return err
	}
	_, err = bucketdb.Push(ctx, db, store, &bucketdb.PushOptions{Now: o.Now, Problem: o.Problem})
	return errors.Join(err, db.Close())
}
