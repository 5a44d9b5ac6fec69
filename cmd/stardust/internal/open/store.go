package open

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
	"github.com/stardustdb/stardust/objectstore/prefix"
	"github.com/stardustdb/stardust/objectstore/storeurl"
)

// WithStore opens the store of a URL as it is and calls fn with it. It must exist.
func (o *Opener) WithStore(ctx context.Context, rawURL string, fn func(objectstore.Store) error) error {
	return o.openStore(ctx, rawURL, rawURL, true, fn)
}

// StoreWithoutRetries opens the store of a URL, which must exist, for a caller that retries by
// itself and calls end when it is done.
func (o *Opener) StoreWithoutRetries(ctx context.Context, rawURL string) (_ objectstore.Store, end func() error, _ error) {
	return o.openURL(ctx, rawURL, rawURL, file.Options{MustExist: true}, objectstore.NoRetries)
}

// openStore opens the store at storeURL, which stands for what text says, and calls fn
// with it. Transient failures are retried a few times. A local directory that is
// missing is made, unless it must exist.
func (o *Opener) openStore(ctx context.Context, text, storeURL string, exists bool, fn func(objectstore.Store) error) error {
	store, end, err := o.openURL(ctx, text, storeURL, file.Options{MustExist: exists}, CommandRetries)
	if err != nil {
		return err
	}
	err = fn(store)
	if closed := end(); err == nil {
		err = AboutStore(text, closed)
	}
	return err
}

// openURL is openStore for a store that the caller closes. Failed calls are
// repeated up to retries times.
func (o *Opener) openURL(ctx context.Context, text, storeURL string, files file.Options, retries objectstore.Retries) (objectstore.Store, func() error, error) {
	store, closer, err := registry(files, o.Bandwidth, o.Outage.requestSilence()).Open(ctx, storeURL, &storeurl.Options{
		Retry: o.Outage.retry(text, retries),
	})
	if err != nil {
		return nil, nil, aboutOpening(text, err)
	}
	return store, closer.Close, nil
}

// WithPrefix opens everything under a URL as a store. A local directory that is missing
// is made when it is to be written to, and refused otherwise.
func (o *Opener) WithPrefix(ctx context.Context, rawURL string, write bool, fn func(objectstore.Store) error) error {
	return o.WithPrefixOptions(ctx, rawURL, file.Options{MustExist: !write}, fn)
}

// WithPrefixOptions is WithPrefix with options for a local directory.
func (o *Opener) WithPrefixOptions(ctx context.Context, rawURL string, files file.Options, fn func(objectstore.Store) error) error {
	store, end, err := o.openPrefix(ctx, rawURL, files, CommandRetries)
	if err != nil {
		return err
	}
	err = fn(store)
	if closed := end(); err == nil {
		err = closed
	}
	return AboutStore(rawURL, err)
}

// openPrefix is WithPrefixOptions for a store that the caller closes. Failed calls are
// repeated up to retries times.
func (o *Opener) openPrefix(ctx context.Context, rawURL string, files file.Options, retries objectstore.Retries) (objectstore.Store, func() error, error) {
	l, err := Locate(rawURL, false)
	if err != nil {
		return nil, nil, err
	}
	store, end, err := o.openURL(ctx, rawURL, l.store, files, retries)
	if err != nil {
		return nil, nil, err
	}
	below, err := l.prefix()
	if err == nil && below != "" {
		if files.MustExist {
			err = l.checkDirectory()
		}
		store = prefix.New(store, below)
	}
	if err != nil {
		return nil, nil, errors.Join(err, end())
	}
	return store, end, nil
}

// WithObject opens the store that holds the object of a URL and calls fn with it
// and the object's path in it. name completes a URL that is a directory's.
func (o *Opener) WithObject(ctx context.Context, rawURL, name string, write bool, fn func(objectstore.Store, objectstore.Path) error) error {
	l, err := Locate(rawURL, true)
	if err != nil {
		return err
	}
	path, err := l.object(name)
	if err != nil {
		return err
	}
	return o.openStore(ctx, rawURL, l.store, !write, func(store objectstore.Store) error {
		return AboutStore(rawURL, fn(store, path))
	})
}

// CommandRetries is how often a command repeats a call that failed for a transient
// reason; somebody is waiting for the outcome.
const CommandRetries = 8
