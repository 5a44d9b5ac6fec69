package azure

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/stardustdb/stardust/internal/base/redact"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/store/wire"
	"github.com/stardustdb/stardust/objectstore"
)

// Store is a container. It may be used concurrently and needs no closing.
type Store struct {
	container *container.Client
	name      string
	secrets   *redact.Secrets
}

var (
	_ objectstore.Store     = (*Store)(nil)
	_ objectstore.TagReader = (*Store)(nil)
)

// New returns the store of a container. It sends nothing: a container that is
// missing shows at the first call. It returns ErrInvalidOption for invalid
// options, and ErrUnauthenticated without credentials.
func New(options Options) (*Store, error) {
	s := &Store{name: "az://" + options.Container, secrets: new(redact.Secrets)}
	o, err := options.normalize()
	if err == nil {
		s.name += "?account=" + o.Account
		if options.Endpoint != "" {
			s.name += "&endpoint=" + redact.URL(o.Endpoint)
		}
		s.secrets.Add(o.Key, signature(o.SAS))
		s.container, err = client(o, s.secrets)
	}
	if err != nil {
		return nil, &objectstore.Error{Op: storeop.Open, Store: s.name, Err: s.secrets.Hide(err)}
	}
	return s, nil
}

func client(o Options, secrets *redact.Secrets) (_ *container.Client, err error) {
	if o.HTTPClient == nil {
		o.HTTPClient = &http.Client{Transport: wire.Transport()}
	}
	options := &container.ClientOptions{
		Transport: wire.Watch(o.HTTPClient, o.Silence, o.Bandwidth),
		// The caller repeats: only it knows what may be repeated.
		Retry:           policy.RetryOptions{MaxRetries: -1},
		PerCallPolicies: []policy.Policy{startFrom{}},
		Telemetry:       policy.TelemetryOptions{Disabled: true},
	}
	if o.Entra && o.Credential == nil && !o.Anonymous {
		if o.Credential, err = defaultCredential(options.Transport, secrets); err != nil {
			return nil, err
		}
	}
	address := o.Endpoint + "/" + o.Container
	switch {
	case o.Anonymous:
		return container.NewClientWithNoCredential(address, options)
	case o.Credential != nil:
		return container.NewClient(address, &leasedCredential{inner: redactingCredential{o.Credential, secrets}}, options)
	case o.Key != "":
		key, err := container.NewSharedKeyCredential(o.Account, o.Key)
		if err != nil {
			// The error would repeat the key.
			return nil, fmt.Errorf("%w: the account's key is not base64", objectstore.ErrInvalidOption)
		}
		return container.NewClientWithSharedKeyCredential(address, key, options)
	case o.SAS != "":
		return container.NewClientWithNoCredential(address+"?"+strings.TrimPrefix(strings.TrimSpace(o.SAS), "?"), options)
	}
	return nil, fmt.Errorf("%w: set %s or %s, or add entra=true to the URL", objectstore.ErrUnauthenticated, KeyVariable, SASVariable)
}

// signature returns the part of a shared access signature that is secret.
func signature(sas string) string {
	query, _ := url.ParseQuery(strings.TrimPrefix(sas, "?")) // it has what is well formed
	return query.Get("sig")
}

// String returns the container's URL, without secrets.
func (s *Store) String() string { return s.name }

func (s *Store) blob(path objectstore.Path) *blockblob.Client {
	return s.container.NewBlockBlobClient(string(path))
}

func (s *Store) fail(op string, path objectstore.Path, err error) error {
	return &objectstore.Error{Op: op, Store: s.name, Path: string(path), Err: s.secrets.Hide(classify(err))}
}

// check refuses what the service would take for another name or could not list:
// it turns backslashes into slashes, resolves "." and "..", and can't write
// control characters in the XML of its lists.
func check(ctx context.Context, paths ...objectstore.Path) error {
	return objectstore.CheckPaths(ctx, checkPath, paths...)
}

func checkPath(path objectstore.Path) error {
	if strings.ContainsFunc(string(path), func(r rune) bool { return r < ' ' || r == 0x7f || r == 0xfffe || r == 0xffff }) {
		return fmt.Errorf("%w: %q has a control character", objectstore.ErrInvalidPath, path)
	}
	if strings.Contains(string(path), `\`) {
		return fmt.Errorf("%w: %q has a backslash, which the service treats as a slash", objectstore.ErrInvalidPath, path)
	}
	return objectstore.CheckDots(path)
}
