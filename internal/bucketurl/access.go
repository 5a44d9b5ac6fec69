package bucketurl

import (
	"context"
	"errors"
	"io"
	"net/url"
	"time"

	"github.com/stardustdb/stardust/internal/store/prefix"
	"github.com/stardustdb/stardust/internal/store/throttle"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/azure"
	"github.com/stardustdb/stardust/objectstore/file"
	"github.com/stardustdb/stardust/objectstore/gcs"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/registry"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// Access says how stores are reached. With the zero value, credentials come from the environment, and a call that fails
// is repeated ten times.
type Access struct {
	// Storage has credentials and endpoints that take the place of the environment's.
	Storage StorageOptions
	// Bandwidth limits each store that is opened.
	Bandwidth objectstore.Bandwidth
	// Outage, if not nil, lets calls wait for a bucket that does not answer. Otherwise Retries says how often they are repeated.
	Outage  *Outage
	Retries objectstore.Retries
	// Stall is the result of StallTimeout without an Outage.
	Stall time.Duration
	// KnownDir has the records of the endpoints that the user has named. Empty means that none are kept.
	KnownDir string
	// StoredURL is a URL that is opened although the user has not named it, so that its endpoint gets no record.
	StoredURL string
}

// Registry returns the stores that URLs can name. files applies to local directories.
func (a Access) Registry(files file.Options) *registry.Registry {
	silence := a.Outage.silenceTimeout()
	r := &registry.Registry{}
	r.Register("s3", withStorage(s3.Opener, s3.Options{Silence: silence, Bandwidth: a.Bandwidth}, a.Storage.applyToS3))
	r.Register("gs", withStorage(gcs.Opener, gcs.Options{Silence: silence, Bandwidth: a.Bandwidth}, a.Storage.applyToGCS))
	r.Register("az", withStorage(azure.Opener, azure.Options{Silence: silence, Bandwidth: a.Bandwidth}, a.Storage.applyToAzure))
	r.Register("file", throttled(withStorage(file.Opener, files, func(*file.Options) error { return a.Storage.apply("", nil) }), a.Bandwidth))
	r.Register("memory", memory.Opener(nil))
	return r
}

// withStorage returns a driver's opener whose options apply has completed. Only the URL tells which driver's names count.
func withStorage[O any](driver func(*O) registry.Opener, options O, apply func(*O) error) registry.Opener {
	return func(ctx context.Context, u *url.URL, params *registry.Params) (objectstore.Store, io.Closer, string, error) {
		complete := options
		if err := apply(&complete); err != nil {
			return nil, nil, "", err
		}
		return driver(&complete)(ctx, u, params)
	}
}

// throttled limits the bandwidth of a store driver that has no option for that: a directory may be
// on another machine.
func throttled(open registry.Opener, bandwidth objectstore.Bandwidth) registry.Opener {
	return func(ctx context.Context, u *url.URL, params *registry.Params) (objectstore.Store, io.Closer, string, error) {
		store, closer, prefix, err := open(ctx, u, params)
		if err == nil && bandwidth != (objectstore.Bandwidth{}) {
			store = throttle.New(store, &throttle.Options{Bandwidth: bandwidth})
		}
		return store, closer, prefix, err
	}
}

// OpenStore opens the store at storeURL until end is called. name is the URL that messages show. It returns the errors of
// [registry.Registry.Open].
//
// The URL counts as named by the user, so one from a file must have passed [Access.IsNamed].
func (a Access) OpenStore(ctx context.Context, name, storeURL string, files file.Options) (_ objectstore.Store, end func() error, _ error) {
	store, closer, err := a.Registry(files).Open(ctx, storeURL, &registry.Options{Retry: a.Outage.retryOptions(name, a.Retries)})
	if err != nil {
		return nil, nil, err
	}
	a.rememberEndpoint(storeURL)
	return store, closer.Close, nil
}

// OpenPrefix is OpenStore for everything under a URL. It also returns the errors of [Locate].
func (a Access) OpenPrefix(ctx context.Context, rawURL string, files file.Options) (_ objectstore.Store, end func() error, _ error) {
	l, err := Locate(rawURL, false)
	if err != nil {
		return nil, nil, err
	}
	store, end, err := a.OpenStore(ctx, rawURL, l.store, files)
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
		_ = end() // nothing was written
		return nil, nil, err
	}
	return store, end, nil
}

// StallTimeout returns how long a read or a commit may go without progress; zero means the usual time.
func (a Access) StallTimeout() time.Duration {
	if a.Outage == nil {
		return a.Stall
	}
	return a.Outage.timeout + time.Minute
}

// IsMistake reports whether an error of opening a store says that its URL or options make no sense.
func IsMistake(err error) bool {
	_, isSyntax := errors.AsType[*SyntaxError](err)
	return isSyntax || errors.Is(err, objectstore.ErrInvalidOption) || errors.Is(err, objectstore.ErrInvalidPath)
}
