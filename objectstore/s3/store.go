package s3

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stardustdb/stardust/internal/base/redact"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/store/wire"
	"github.com/stardustdb/stardust/objectstore"
)

// Options are the options of [New].
type Options struct {
	// Bucket is the bucket's name; required.
	Bucket string
	// Endpoint is the URL of a server other than Amazon's, such as
	// http://127.0.0.1:9000. Empty means what the environment says
	// (AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL, the profile), or Amazon's.
	Endpoint string
	// Region is the bucket's region. Empty means what the environment says, or
	// else the region that the server names.
	Region string
	// PathStyle puts the bucket into the path of requests instead of the host
	// name. Without it, that is still done for an endpoint that is not Amazon's, unless the server takes only host names.
	PathStyle bool
	// Profile is a profile of the shared configuration files.
	Profile string
	// AccessKeyID, SecretAccessKey and SessionToken are credentials; when
	// empty they come from the environment, the profile, or the machine's
	// role. Keys in a profile's files are read again when those change, and
	// temporary ones are renewed before they end.
	AccessKeyID, SecretAccessKey, SessionToken string
	// Anonymous sends requests without credentials.
	Anonymous bool
	// RequesterPays accepts the charges of a bucket with Requester Pays, which refuses other requests.
	RequesterPays bool
	// Encryption and KMSKeyID ask the server to encrypt new objects, as the fields of [objectstore.S3Storage] do.
	Encryption, KMSKeyID string
	// Certificates, in PEM, are the authorities to trust in place of the system's. SkipVerify trusts any server, which lets a
	// third party read and change all requests. Both apply only without HTTPClient.
	Certificates []byte
	SkipVerify   bool
	// HTTPClient sends the requests; nil means one of the SDK's with buffers
	// and connections for large transfers. After a silence, the store closes the
	// idle connections of an *http.Client. One that uses HTTP/2 should send pings.
	HTTPClient aws.HTTPClient
	// SDKRetries is how often the SDK itself repeats a request, with its own
	// waits. Zero leaves that to the retry decorator.
	SDKRetries int
	// PartSize is the size in bytes of the ranges by which objects too large
	// for one copy request are copied. Zero means 1 GiB.
	PartSize int64
	// Silence is how long the server may neither take nor send a byte before the request fails
	// with a transient error; zero means a minute. After an upload has met such a silence, uploads get longer.
	Silence time.Duration
	// Bandwidth limits transfers; the zero value does not.
	Bandwidth objectstore.Bandwidth
}

// Store keeps objects in a bucket. It implements [objectstore.MultipartStore],
// [objectstore.BulkDeleter], [objectstore.TagReader] and [objectstore.S3Forwarder], may be used
// concurrently, and needs no closing. Delete does not say whether there was an
// object. Rename is a Copy and a Delete.
type Store struct {
	client   *s3.Client
	bucket   *string
	name     string
	partSize int64
	maxCopy  int64
	// anonymous requests carry no signature.
	anonymous bool
	secrets   *redact.Secrets
	storage   objectstore.S3Storage // for the writes that name none
	// etags says how the server takes an ETag in a write's If-Match.
	etags   atomic.Int32
	digests digestChecking
}

var (
	_ objectstore.MultipartStore = (*Store)(nil)
	_ objectstore.BulkDeleter    = (*Store)(nil)
	_ objectstore.TagReader      = (*Store)(nil)
	_ objectstore.S3Forwarder    = (*Store)(nil)
)

// maxCopySize is the size in bytes of the largest object that S3 copies in one
// request.
const maxCopySize = 5 << 30

// New returns the store in a bucket. It reads the configuration of the
// environment but sends no request: a bucket that does not exist, or refuses
// these credentials, shows at the first call.
func New(ctx context.Context, options Options) (*Store, error) {
	secrets := new(redact.Secrets)
	fail := func(err error) error {
		return &objectstore.Error{Op: storeop.Open, Store: "s3://" + options.Bucket, Err: secrets.Hide(err)}
	}
	if options.Bucket == "" || strings.ContainsAny(options.Bucket, "/?#") {
		return nil, fail(fmt.Errorf("%w: bucket name %q", objectstore.ErrInvalidOption, options.Bucket))
	}
	if options.Endpoint != "" {
		if u, err := url.Parse(options.Endpoint); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			return nil, fail(fmt.Errorf("%w: endpoint %q is not an http or https URL", objectstore.ErrInvalidOption, redact.Endpoint(options.Endpoint)))
		}
	}
	if options.SDKRetries < 0 || options.PartSize < 0 {
		return nil, fail(fmt.Errorf("%w: negative SDKRetries or PartSize", objectstore.ErrInvalidOption))
	}
	keys := newRotating(options.Profile, secrets)
	loaded, err := config.LoadDefaultConfig(ctx, options.loaders()...)
	if err != nil {
		return nil, fail(err)
	}
	if options.Anonymous {
		loaded.Credentials = aws.AnonymousCredentials{}
	} else if loaded.Credentials != nil {
		keys.lease = wire.NewLease((&provider{loaded.Credentials, secrets}).fetch)
		loaded.Credentials = keys
		loaded.APIOptions = append(loaded.APIOptions, keys.watch)
	}
	s := &Store{bucket: &options.Bucket, partSize: options.PartSize, maxCopy: maxCopySize, anonymous: options.Anonymous, secrets: secrets}
	s.storage = objectstore.S3Storage{Encryption: options.Encryption, KMSKeyID: options.KMSKeyID}
	if s.partSize == 0 {
		s.partSize = 1 << 30
	}
	s.client = s3.NewFromConfig(loaded, func(o *s3.Options) {
		if options.Endpoint != "" {
			o.BaseEndpoint = &options.Endpoint
		}
		if options.HTTPClient == nil {
			o.HTTPClient = withOwnTransport(o.HTTPClient)
		}
		s.digests.isAmazon = isAmazon(o.BaseEndpoint)
		o.HTTPClient = wire.NewWatched(o.HTTPClient, s.digests.observing(o.HTTPClient.Do), options.Silence, options.Bandwidth) //nolint:bodyclose // the SDK closes each answer
		route := &router{store: s, resolver: o.EndpointResolverV2, mayChangeRegion: options.Region == "" && !isRegionConfigured(&loaded)}
		isPathRequired := o.UsePathStyle || options.PathStyle || needsPathStyle(o.BaseEndpoint)
		o.UsePathStyle = isPathRequired || !s.digests.isAmazon
		route.mayChangeStyle.Store(o.UsePathStyle && !isPathRequired)
		o.EndpointResolverV2, o.HTTPSignerV4 = route, new(signerBySecret)
		o.APIOptions = append(o.APIOptions, acceptCharges(options.RequesterPays), route.watch)
		// S3 sends no checksum with parts of an object, which the SDK would
		// report with every ranged read.
		o.DisableLogOutputChecksumValidationSkipped = true
	})
	s.name = "s3://" + options.Bucket
	if endpoint := s.client.Options().BaseEndpoint; endpoint != nil {
		s.name += "?endpoint=" + redact.Endpoint(*endpoint)
	}
	return s, nil
}

// loaders are the options for the SDK's configuration.
func (o *Options) loaders() []func(*config.LoadOptions) error {
	retryer := func() aws.Retryer { return aws.NopRetryer{} }
	if o.SDKRetries > 0 {
		retryer = nil
	}
	client := o.HTTPClient
	if client == nil {
		client = awshttp.NewBuildableClient().WithDialerOptions(wire.Unbuffer).WithTransportOptions(func(t *http.Transport) {
			t.OnProxyConnectResponse = wire.CheckProxyAnswer
			t.MaxIdleConnsPerHost = 128
			t.MaxIdleConns = 256
			t.ReadBufferSize = 64 << 10
			t.WriteBufferSize = 64 << 10
			t.TLSClientConfig.InsecureSkipVerify = o.SkipVerify
		})
	}
	loaders := []func(*config.LoadOptions) error{config.WithHTTPClient(client), config.WithDefaultRegion("us-east-1")}
	if retryer != nil {
		loaders = append(loaders, config.WithRetryer(retryer))
	} else {
		loaders = append(loaders, config.WithRetryMaxAttempts(o.SDKRetries+1))
	}
	if o.Certificates != nil && o.HTTPClient == nil {
		loaders = append(loaders, config.WithCustomCABundle(bytes.NewReader(o.Certificates)))
	}
	if o.Region != "" {
		loaders = append(loaders, config.WithRegion(o.Region))
	}
	if o.Profile != "" {
		loaders = append(loaders, config.WithSharedConfigProfile(o.Profile))
	}
	if o.AccessKeyID != "" || o.SecretAccessKey != "" {
		loaders = append(loaders, config.WithCredentialsProvider(
			credentials.NewStaticCredentialsProvider(o.AccessKeyID, o.SecretAccessKey, o.SessionToken)))
	}
	return loaders
}

// withOwnTransport returns the client that the SDK has configured, with its certificates and its rules for
// redirects, but over HTTP/1.1 and able to close its idle connections. The SDK's client hides its transport.
func withOwnTransport(configured s3.HTTPClient) s3.HTTPClient {
	builder, ok := configured.(*awshttp.BuildableClient)
	if !ok {
		return configured
	}
	client, ok := builder.Freeze().(*http.Client)
	if !ok {
		return configured
	}
	transport := builder.GetTransport()
	wire.UseHTTP1(transport)
	client.Transport = transport
	return client
}

// needsPathStyle reports whether no host name can be made of a bucket's name and
// the endpoint.
func needsPathStyle(endpoint *string) bool {
	if endpoint == nil {
		return false
	}
	u, err := url.Parse(*endpoint)
	if err != nil {
		return false
	}
	return u.Hostname() == "localhost" || net.ParseIP(u.Hostname()) != nil
}

// String returns the bucket's URL, with the endpoint when it is not Amazon's.
func (s *Store) String() string { return s.name }

func (s *Store) fail(op string, path objectstore.Path, err error) error {
	err = s.withRefusal(classify(err))
	if op == storeop.List && errors.Is(err, objectstore.ErrNotFound) && s.endpointNamesBucket() {
		// The server has taken the second mention of the bucket for a key.
		err = fmt.Errorf("%w: the endpoint already contains the bucket's name, %s; remove it there", objectstore.ErrInvalidOption, *s.bucket)
	}
	return &objectstore.Error{Op: op, Store: s.name, Path: string(path), Err: s.secrets.Hide(err)}
}

// endpointNamesBucket reports whether the endpoint's path ends with the bucket's name, or its host begins with it.
func (s *Store) endpointNamesBucket() bool {
	u, err := url.Parse(aws.ToString(s.client.Options().BaseEndpoint))
	return err == nil && (strings.HasSuffix(strings.TrimRight(u.Path, "/"), "/"+*s.bucket) || strings.HasPrefix(u.Host, *s.bucket+"."))
}

// check refuses paths that are not valid, and those with a segment "." or "..":
// Amazon takes them literally, but many servers, and proxies in front of them,
// resolve them, even out of the bucket.
func check(ctx context.Context, paths ...objectstore.Path) error {
	return objectstore.CheckPaths(ctx, objectstore.CheckDots, paths...)
}

func key(path objectstore.Path) *string { return aws.String(string(path)) }

// quote returns an ETag as HTTP has it, unquote as this project has it.
func quote(etag string) string { return `"` + strings.Trim(etag, `"`) + `"` }

func unquote(etag *string) string { return strings.Trim(aws.ToString(etag), `"`) }
