package bucketurl

import (
	"context"
	"sync"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/file"
)

// LazyStore opens the store under a URL when that is first needed. It may be used concurrently.
type LazyStore struct {
	Access Access
	URL    string

	mu    sync.Mutex
	store objectstore.Store // nil until it is open
	end   func() error
}

// Get returns the store, or the error of [Access.OpenPrefix]. The next call then tries again.
func (s *LazyStore) Get(ctx context.Context) (_ objectstore.Store, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.store == nil {
		s.store, s.end, err = s.Access.OpenPrefix(ctx, s.URL, file.Options{MustExist: true})
	}
	return s.store, err
}

// Close closes the store, if it was opened.
func (s *LazyStore) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.store == nil {
		return nil
	}
	return s.end()
}

// FetchOptions are the options of [Fetch].
type FetchOptions struct {
	Access
	// URL is the bucket, which then also replaces damaged content of a complete file. Empty means the origin of a partial file.
	URL string
	// Unlock, if not nil, wraps the store as [bucketdb.Encrypt] does. It is called one call at a time. Otherwise only the
	// file's own key opens an encrypted bucket.
	Unlock func(context.Context, objectstore.Store) (objectstore.Store, error)
	// Refuse returns the error of a read that needs an origin which [Access.IsNamed] does not accept. It is required.
	Refuse func(origin string) error
	// Explain, if not nil, puts an error of opening the bucket into the caller's words.
	Explain func(url string, err error) error
	// Problem means the same as the field of [bucketdb.FetchOptions].
	Problem func(error)
}

// Fetch lets an open file read missing content from its bucket, until stop is called before the file is closed. The bucket
// is not contacted until something is missing, or is to be evicted. stop is nil if the file has no use for a bucket. Fetch
// returns the errors of reading the file.
func Fetch(ctx context.Context, db *stardust.DB, o *FetchOptions) (stop func() error, err error) {
	lazy := &LazyStore{Access: o.Access, URL: o.URL}
	var refused error
	if lazy.URL == "" {
		keep, err := bucketdb.Kept(ctx, db)
		if err != nil || keep == bucketdb.KeepAll {
			return nil, err
		}
		if lazy.URL, err = bucketdb.Origin(ctx, db); err != nil || lazy.URL == "" {
			return nil, err
		}
		if !o.IsNamed(lazy.URL) {
			refused = o.Refuse(lazy.URL) // what the file has by itself can still be read
		}
	}
	from := func(ctx context.Context) (objectstore.Store, error) {
		if refused != nil {
			return nil, refused
		}
		store, err := lazy.Get(ctx)
		if err != nil && o.Explain != nil {
			return nil, o.Explain(lazy.URL, err)
		}
		if err != nil || o.Unlock == nil {
			return store, err
		}
		return o.Unlock(ctx, store)
	}
	fetcher, err := bucketdb.Fetch(ctx, db, from, &bucketdb.FetchOptions{Timeout: o.StallTimeout(), Problem: o.Problem})
	if err != nil {
		return nil, err
	}
	return func() error {
		fetcher.Close()
		return lazy.Close()
	}, nil
}
