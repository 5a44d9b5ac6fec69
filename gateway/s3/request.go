package s3

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/gateway/s3/internal/auth"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// request is what a client asks for. Its methods read the parameters and headers
// that more than one operation has.
type request struct {
	r       *http.Request
	options *Options // the Handler's options

	query      auth.Query
	bucketName string
	calledName string // the bucket's name as the client gave it; see localBucketName
	key        string
	path       objectstore.Path // key, validated; empty for bucket operations
	identity   auth.Identity
	// provenOwner is Handler.provenOwner as it was when the request arrived.
	provenOwner string
}

// checkAccess asks whether the client may read or write a bucket or an object.
func (q *request) checkAccess(bucket, key string, write bool) error {
	ask := q.options.Authorize
	allowed := ask == nil || ask(q.context(), Access{AccessKey: q.identity.AccessKey, Bucket: bucket, Key: key, Write: write})
	if allowed && q.identity.IsAmong(q.options.Keys()) {
		return nil
	}
	return s3err.AccessDenied.New()
}

func (q *request) context() context.Context { return q.r.Context() }

// header returns a header of the request, "" when there is none. In a presigned
// URL a client may give any x-amz- header in the query instead.
func (q *request) header(name string) string {
	value, _ := q.lookupHeader(name)
	return value
}

// lookupHeader returns a header of the request, or of a presigned URL's query, and whether it is there.
func (q *request) lookupHeader(name string) (string, bool) {
	values := q.r.Header[name] // most names are given in canonical form
	if values == nil {
		values = q.r.Header.Values(name)
	}
	if len(values) > 0 {
		return values[0], true
	}
	if q.identity.Presigned {
		return q.query.LookupFold(name)
	}
	return "", false
}

// owner is who S3's documents name as the owner of everything: the requesting access
// key.
func (q *request) owner() string {
	if q.identity.AccessKey == "" {
		return "anonymous"
	}
	return q.identity.AccessKey
}

// extensions returns the extensions that the request attaches to its Store calls.
func (q *request) extensions() (e objectstore.Extensions) {
	if q.options.Extensions != nil {
		e = q.options.Extensions(q.r, q.bucketName, q.path)
	}
	if q.r.Method != http.MethodPut && q.r.Method != http.MethodPost {
		return e
	}
	if q.upstream() != nil {
		return objectstore.WithExtension(e, objectstore.S3Verbatim{Header: q.headers(isObjectMetadataHeader)})
	}
	if q.options.ForwardStorage {
		e = objectstore.WithExtension(e, objectstore.S3Storage{
			Class:             q.header("X-Amz-Storage-Class"),
			Encryption:        q.header(encryptionHeader),
			KMSKeyID:          q.header(kmsKeyHeader),
			EncryptionContext: q.header("X-Amz-Server-Side-Encryption-Context"),
			BucketKeyEnabled:  q.header("X-Amz-Server-Side-Encryption-Bucket-Key-Enabled"),
		})
	}
	return e
}

// subresource returns the first query parameter that names a subresource, such as "acl".
func (q *request) subresource(is func(string) bool) (string, bool) {
	for _, p := range q.query {
		if is(p.Key) {
			return p.Key, true
		}
	}
	return "", false
}

// objectURL returns the URL of the object.
func (q *request) objectURL() string {
	scheme := "http"
	if q.r.TLS != nil || q.r.Header.Get("X-Forwarded-Proto") == "https" {
		scheme = "https"
	}
	return scheme + "://" + q.r.Host + auth.Escape(q.r.URL.Path, true)
}

// splitPath returns the bucket and key that a request is for, each empty
// when there is none. net/http has decoded the path, once.
func splitPath(r *http.Request, base, domain string) (bucket, key string) {
	path := strings.TrimPrefix(r.URL.Path, "/")
	if base = strings.Trim(base, "/"); base != "" && strings.HasPrefix(path+"/", base+"/") {
		path = strings.TrimPrefix(path[len(base):], "/")
	}
	if domain != "" {
		host, _, _ := strings.Cut(r.Host, ":")
		if name, ok := strings.CutSuffix(host, "."+domain); ok && name != "" {
			return name, path
		}
	}
	bucket, key, _ = strings.Cut(path, "/")
	return bucket, key
}

// parseKey validates a key that a client chose.
func parseKey(key string) (objectstore.Path, error) {
	path, err := objectstore.KeyPath(key)
	switch {
	case err == nil:
		return path, nil
	case len(key) > objectstore.MaxPathLength:
		return "", s3err.KeyTooLong.New().With("Size", strconv.Itoa(len(key))).With("MaxSizeAllowed", strconv.Itoa(objectstore.MaxPathLength))
	default:
		return "", s3err.KeyInvalid.Wrap(err)
	}
}
