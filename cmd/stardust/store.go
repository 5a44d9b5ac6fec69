package main

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
	"github.com/stardustdb/stardust/objectstore/prefix"
	"github.com/stardustdb/stardust/objectstore/retry"
	"github.com/stardustdb/stardust/objectstore/storeurl"
)

// withStore opens the store of a URL as it is and calls fn with it. It must exist.
func (e *env) withStore(ctx context.Context, rawURL string, fn func(objectstore.Store) error) error {
	return e.openStore(ctx, rawURL, rawURL, true, fn)
}

// openStore opens the store at storeURL, which stands for what text says, and calls fn
// with it. Transient failures are retried a few times. A local directory that is
// missing is made, unless it must exist.
func (e *env) openStore(ctx context.Context, text, storeURL string, exists bool, fn func(objectstore.Store) error) error {
	store, end, err := openURL(ctx, text, storeURL, file.Options{MustExist: exists}, commandRetries)
	if err != nil {
		return err
	}
	err = fn(store)
	if closed := end(); err == nil {
		err = aboutStore(text, closed)
	}
	return err
}

// openURL is openStore for a store that the caller closes. Failed calls are
// repeated up to retries times.
func openURL(ctx context.Context, text, storeURL string, files file.Options, retries objectstore.Retries) (objectstore.Store, func() error, error) {
	store, closer, err := registry(files).Open(ctx, storeURL, &storeurl.Options{
		Retry: &retry.Options{MaxRetries: retries},
	})
	if err != nil {
		return nil, nil, aboutOpening(text, err)
	}
	return store, closer.Close, nil
}

// withPrefix opens everything under a URL as a store. A local directory that is missing
// is made when it is to be written to, and refused otherwise.
func (e *env) withPrefix(ctx context.Context, rawURL string, write bool, fn func(objectstore.Store) error) error {
	return e.withPrefixOptions(ctx, rawURL, file.Options{MustExist: !write}, fn)
}

// withPrefixOptions is withPrefix with options for a local directory.
func (e *env) withPrefixOptions(ctx context.Context, rawURL string, files file.Options, fn func(objectstore.Store) error) error {
	store, end, err := openPrefix(ctx, rawURL, files, commandRetries)
	if err != nil {
		return err
	}
	err = fn(store)
	if closed := end(); err == nil {
		err = closed
	}
	return aboutStore(rawURL, err)
}

// openPrefix is withPrefixOptions for a store that the caller closes. Failed calls are
// repeated up to retries times.
func openPrefix(ctx context.Context, rawURL string, files file.Options, retries objectstore.Retries) (objectstore.Store, func() error, error) {
	l, err := locate(rawURL, false)
	if err != nil {
		return nil, nil, err
	}
	store, end, err := openURL(ctx, rawURL, l.store, files, retries)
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

// withObject opens the store that holds the object of a URL and calls fn with it
// and the object's path in it. name completes a URL that is a directory's.
func (e *env) withObject(ctx context.Context, rawURL, name string, write bool, fn func(objectstore.Store, objectstore.Path) error) error {
	l, err := locate(rawURL, true)
	if err != nil {
		return err
	}
	path, err := l.object(name)
	if err != nil {
		return err
	}
	return e.openStore(ctx, rawURL, l.store, !write, func(store objectstore.Store) error {
		return aboutStore(rawURL, fn(store, path))
	})
}
