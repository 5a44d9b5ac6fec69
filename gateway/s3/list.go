package s3

import (
	"context"
	"encoding/base64"
	"iter"
	"net/http"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/gateway/s3/internal/auth"
	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/internal/gateway/s3store"
	"github.com/stardustdb/stardust/objectstore"
)

const (
	// maxKeys is the maximum number of entries in a page of a list.
	maxKeys = 1000
	// maxRune sorts after every other character of a key.
	maxRune = "\U0010FFFF"
	// skipAfter is how many keys of one common prefix are read before a new list
	// begins after them. A database reads 32 children at first and far more after that, so
	// it is just below 32; a lower value would cost a remote store more requests.
	skipAfter = 30
)

// listing asks for one page of the objects of a store.
type listing struct {
	prefix, delimiter string
	after             string // the page begins after this name
	limit             int
	extensions        objectstore.Extensions
	// printed says that names are sent as they are, and come back in markers: a
	// page then ends only at a name that XML can hold.
	printed bool
	// versions asks for the versions of each key, also of deleted objects.
	versions bool
	// afterVersion, if not empty, is the id of the version after which the page of the key prefix begins.
	afterVersion string
}

// overflows reports whether some versions of a key are more than a page can take.
func (l listing) overflows(versions []objectstore.ObjectVersion) bool {
	n := len(versions) - 1
	if versions[0].Version == l.afterVersion {
		n--
	}
	return (l.limit > 0 || l.afterVersion != "") && l.isFull(n, string(versions[0].Path))
}

// isFull reports whether a page with n entries, the last of that name, is at its end.
func (l listing) isFull(n int, last string) bool {
	return n >= l.limit && (!l.printed || document.Holds(last) || n >= l.limit+maxKeys)
}

// checkLastName refuses to end a page at a name that could not come back as a
// marker.
func (l listing) checkLastName(last string) error {
	if l.printed && !document.Holds(last) {
		return s3err.NamesUnprintable.New()
	}
	return nil
}

// listPage is what a listing found. An entry is an object or a common prefix.
type listPage struct {
	entries   []listEntry
	size      int    // entries, each counted as often as it has versions
	last      string // where the next page begins, when truncated
	truncated bool
}

type listEntry struct {
	prefix   string // of a common prefix; empty for an object
	meta     objectstore.ObjectMeta
	versions []objectstore.ObjectVersion // the latest first, if they were asked for
}

// name returns what the entry is sorted by.
func (e listEntry) name() string {
	if e.prefix != "" {
		return e.prefix
	}
	return string(e.meta.Path)
}

// run lists one page. Any string can be the delimiter. The keys of a common
// prefix are not read one by one if there are many.
func (l listing) run(ctx context.Context, store objectstore.Store) (listPage, error) {
	var p listPage
	if l.limit == 0 {
		return p, nil
	}
	for offset, more := l.after, true; more; {
		var err error
		if offset, more, err = l.scan(ctx, store, offset, &p); err != nil {
			return listPage{}, err
		}
	}
	return p, nil
}

// scan adds to the page what sorts after offset, until the page is full or a
// common prefix has so many keys that a new list after them is faster: then it
// returns the offset for that.
func (l listing) scan(ctx context.Context, store objectstore.Store, offset string, p *listPage) (string, bool, error) {
	skipped := 0
	for e, err := range l.keys(ctx, store, offset) {
		if err != nil {
			return "", false, err
		}
		if prefix := l.commonPrefix(e.name()); prefix != "" {
			e = listEntry{prefix: prefix}
		}
		if e.prefix != "" && (e.prefix <= l.after || e.prefix == p.last) {
			behind := e.prefix + maxRune
			if skipped++; skipped < skipAfter || offset >= behind || len(behind) > objectstore.MaxPathLength {
				continue
			}
			return behind, true, nil
		}
		if l.isFull(p.size, p.last) {
			p.truncated = true
			return "", false, l.checkLastName(p.last)
		}
		skipped = 0
		p.entries = append(p.entries, e)
		p.size += max(1, len(e.versions))
		p.last = e.name()
		if len(e.versions) > 1 && l.isFull(p.size-1, p.last) { // the page ends among these versions
			p.truncated = true
			return "", false, nil
		}
	}
	return "", false, nil
}

// keys yields an entry for each key after offset. On a store that keeps no versions every
// object has one, "null".
func (l listing) keys(ctx context.Context, store objectstore.Store, offset string) iter.Seq2[listEntry, error] {
	options := &objectstore.ListOptions{Prefix: l.prefix, Offset: offset, Extensions: l.extensions}
	if versioned, ok := store.(objectstore.VersionedStore); ok && l.versions {
		options.Extensions = objectstore.WithExtension(options.Extensions, s3store.VersionPage{From: l.afterVersion, IsFull: l.overflows})
		return func(yield func(listEntry, error) bool) {
			for versions, err := range versioned.Versions(ctx, options) {
				e := listEntry{versions: versions}
				if len(versions) > 0 {
					e.meta = versions[0].ObjectMeta
				}
				if !yield(e, err) {
					return
				}
			}
		}
	}
	return func(yield func(listEntry, error) bool) {
		for meta, err := range store.List(ctx, options) {
			e := listEntry{meta: meta}
			if l.versions {
				meta.Version = "null"
				e.versions = []objectstore.ObjectVersion{{ObjectMeta: meta}}
			}
			if !yield(e, err) {
				return
			}
		}
	}
}

// commonPrefix returns the key up to the first delimiter after the prefix, or
// "".
func (l listing) commonPrefix(key string) string {
	if l.delimiter == "" || len(key) < len(l.prefix) {
		return ""
	}
	i := strings.Index(key[len(l.prefix):], l.delimiter)
	if i < 0 {
		return ""
	}
	return key[:len(l.prefix)+i+len(l.delimiter)]
}

// listOps serve lists of objects, versions, parts and uploads.
type listOps struct{ *exchange }

// listParameters reads the parameters that all listings share, and the encoding in which names are
// sent. most names the parameter that bounds a page.
func (q *request) listParameters(most string) (l listing, encode func(string) string, err error) {
	l = listing{
		prefix: q.query.Get("prefix"), delimiter: q.query.Get("delimiter"), extensions: q.extensions(),
		printed: q.query.Get("encoding-type") == "",
	}
	if l.limit, err = q.pageLimit(most); err != nil {
		return l, nil, err
	}
	encode, err = q.nameEncoder()
	return l, encode, err
}

// pageLimit reads the parameter that bounds a page; S3's maximum is 1000.
func (q *request) pageLimit(name string) (int, error) {
	value := q.query.Get(name)
	if value == "" {
		return maxKeys, nil
	}
	n, err := strconv.ParseInt(value, 10, 32)
	if err != nil || n < 0 {
		return 0, s3err.LimitInvalid.New(value).Argument(name, value)
	}
	return int(min(n, maxKeys)), nil
}

// nameEncoder returns the form in which a list's names are sent.
func (q *request) nameEncoder() (encode func(string) string, err error) {
	switch kind := q.query.Get("encoding-type"); kind {
	case "":
		return func(s string) string { return s }, nil
	case "url":
		return func(s string) string { return auth.Escape(s, true) }, nil
	default:
		return nil, s3err.EncodingInvalid.New().Argument("encoding-type", kind)
	}
}

// objects serves ListObjects, the first version.
func (x listOps) objects() error {
	l, encode, err := x.listParameters("max-keys")
	if err != nil {
		return err
	}
	l.after = x.query.Get("marker")
	p, err := l.run(x.r.Context(), x.bucket.store)
	if err != nil {
		return err
	}
	d := document.ListObjects{
		Name: x.bucketName, Prefix: encode(l.prefix), Marker: encode(l.after), MaxKeys: l.limit,
		Delimiter: encode(l.delimiter), IsTruncated: p.truncated, EncodingType: x.query.Get("encoding-type"),
		Contents: p.objects(encode, document.NewOwner(x.owner())), CommonPrefixes: p.prefixes(encode),
	}
	if p.truncated {
		d.NextMarker = encode(p.last)
	}
	return x.writeDocument(http.StatusOK, d)
}

// objectsV2 serves ListObjectsV2.
func (x listOps) objectsV2() error {
	l, encode, err := x.listParameters("max-keys")
	if err != nil {
		return err
	}
	l.printed = false // a continuation token can carry any name
	startAfter := x.query.Get("start-after")
	token := x.query.Get("continuation-token")
	l.after = startAfter
	if token != "" { // some clients send an empty token for the first page
		if l.after, err = parseContinuationToken(token); err != nil {
			return err
		}
	}
	p, err := l.run(x.r.Context(), x.bucket.store)
	if err != nil {
		return err
	}
	d := document.ListObjectsV2{
		Name: x.bucketName, Prefix: encode(l.prefix), StartAfter: encode(startAfter),
		KeyCount: len(p.entries), MaxKeys: l.limit, Delimiter: encode(l.delimiter), IsTruncated: p.truncated,
		EncodingType: x.query.Get("encoding-type"), CommonPrefixes: p.prefixes(encode),
	}
	if x.query.Has("continuation-token") {
		d.ContinuationToken = &token
	}
	if p.truncated {
		d.NextContinuationToken = newContinuationToken(p.last)
	}
	var owner *document.Owner
	if x.query.Get("fetch-owner") == "true" {
		owner = document.NewOwner(x.owner())
	}
	d.Contents = p.objects(encode, owner)
	return x.writeDocument(http.StatusOK, d)
}

// newContinuationToken returns a listing's continuation token. It encodes the name of the last entry, so that
// it outlives a restart; clients must not rely on that.
func newContinuationToken(last string) string {
	return base64.RawURLEncoding.EncodeToString([]byte(last))
}

func parseContinuationToken(token string) (string, error) {
	last, err := base64.RawURLEncoding.DecodeString(token)
	if err != nil || len(last) == 0 {
		return "", s3err.ContinuationTokenInvalid.New()
	}
	return string(last), nil
}

// objects returns the objects of the page in the form of S3's XML documents.
func (p listPage) objects(encode func(string) string, owner *document.Owner) []document.Object {
	var all []document.Object
	for _, e := range p.entries {
		if e.prefix == "" {
			all = append(all, document.Object{
				Key: encode(string(e.meta.Path)), LastModified: document.Time(e.meta.LastModified),
				ETag: document.ETag(e.meta.ETag), Size: e.meta.Size, StorageClass: defaultStorageClass, Owner: owner,
			})
		}
	}
	return all
}

// prefixes returns the common prefixes of the page in the form of S3's XML documents.
func (p listPage) prefixes(encode func(string) string) []document.CommonPrefix {
	var all []string
	for _, e := range p.entries {
		if e.prefix != "" {
			all = append(all, e.prefix)
		}
	}
	return commonPrefixes(all, encode)
}

func commonPrefixes(prefixes []string, encode func(string) string) []document.CommonPrefix {
	var all []document.CommonPrefix
	for _, prefix := range prefixes {
		all = append(all, document.CommonPrefix{Prefix: encode(prefix)})
	}
	return all
}
