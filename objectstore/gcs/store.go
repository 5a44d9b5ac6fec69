package gcs

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/oauth2"

	"github.com/stardustdb/stardust/internal/base/redact"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/store/wire"
	"github.com/stardustdb/stardust/objectstore"
)

// Store is a bucket. It may be used concurrently and needs no closing.
type Store struct {
	client  *http.Client
	base    string // of the JSON API
	xmlBase string // of the bucket in the XML API
	upload  string // of uploads
	bucket  string
	name    string
	now     func() time.Time
	secrets *redact.Secrets
	hasXML  atomic.Bool // the XML API has sent an object
}

var (
	_ objectstore.Store          = (*Store)(nil)
	_ objectstore.MultipartStore = (*Store)(nil)
)

// New returns the store of a bucket. It looks for credentials but sends
// nothing: a bucket that is missing shows at the first call. It returns
// ErrInvalidOption for invalid options, and ErrUnauthenticated without
// credentials.
func New(ctx context.Context, options Options) (*Store, error) {
	o, err := options.normalize()
	if err != nil {
		return nil, &objectstore.Error{Op: storeop.Open, Store: "gs://" + options.Bucket, Err: err}
	}
	s := &Store{
		base:    o.Endpoint + "/storage/v1",
		xmlBase: o.Endpoint + "/" + url.PathEscape(o.Bucket),
		upload:  o.Endpoint + "/upload/storage/v1",
		bucket:  o.Bucket, name: "gs://" + o.Bucket, now: o.Now, secrets: new(redact.Secrets),
	}
	if o.Endpoint != defaultEndpoint {
		s.name += "?endpoint=" + redact.URL(o.Endpoint)
	}
	if s.client, err = client(ctx, o, s.secrets); err != nil {
		return nil, &objectstore.Error{Op: storeop.Open, Store: s.name, Err: s.secrets.Hide(err)}
	}
	return s, nil
}

// client returns the HTTP client that adds the credentials, and notes them in secrets.
func client(ctx context.Context, o Options, secrets *redact.Secrets) (*http.Client, error) {
	plain := o.HTTPClient
	if plain == nil {
		plain = &http.Client{Transport: wire.Transport()}
	}
	plain = wire.Watch(plain, o.Silence, o.Bandwidth)
	if o.Anonymous || o.HTTPClient != nil && o.Tokens == nil && o.CredentialsJSON == nil {
		return plain, nil
	}
	// Tokens are fetched, again and again, by requests of this client, and
	// outlive the context of New.
	ctx = context.WithValue(context.WithoutCancel(ctx), oauth2.HTTPClient, plain)
	if _, err := tokenSource(ctx, o, secrets); err != nil {
		return nil, err
	}
	authorized := *plain
	authorized.Transport = bearer{next: plain.Transport, tokens: wire.NewLease(func(context.Context) (*oauth2.Token, time.Time, error) {
		return newToken(ctx, o, secrets)
	})}
	return &authorized, nil
}

// String returns the bucket's URL, with the endpoint when it is not Google's.
func (s *Store) String() string { return s.name }

func (s *Store) fail(op string, path objectstore.Path, err error) error {
	return &objectstore.Error{Op: op, Store: s.name, Path: string(path), Err: s.secrets.Hide(classify(err))}
}

// check refuses what cannot be sent to the service.
func check(ctx context.Context, paths ...objectstore.Path) error {
	return objectstore.CheckPaths(ctx, checkPath, paths...)
}

func checkPath(path objectstore.Path) error {
	switch {
	case strings.ContainsAny(string(path), "\r\n") || path == "." || path == "..":
		return fmt.Errorf("%w: the service does not accept the name %q", objectstore.ErrInvalidPath, path)
	case strings.HasPrefix(string(path), Reserved):
		return fmt.Errorf("%w: %q: %s is reserved for upload parts", objectstore.ErrInvalidPath, path, Reserved)
	}
	return nil
}
