package s3

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/internal/store/uploads"
	"github.com/stardustdb/stardust/objectstore"
)

// bucket is a Store under its name.
type bucket struct {
	name    string
	store   objectstore.Store
	uploads objectstore.MultipartStore
	created time.Time
	dynamic bool // made by Options.CreateBucket
	// elsewhere says that Options.OpenBucket opened the bucket, so another program may have deleted it.
	elsewhere bool
}

// bucketSet holds the buckets of a Handler. It is safe for concurrent use.
type bucketSet struct {
	mu     sync.RWMutex
	byName map[string]*bucket
}

// get returns the bucket of that name.
func (s *bucketSet) get(name string) (*bucket, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if b := s.byName[name]; b != nil {
		return b, nil
	}
	return nil, noSuchBucket(name)
}

// bucket returns the bucket of that name, which another program may have created.
func (h *Handler) bucket(ctx context.Context, name string) (*bucket, error) {
	b, err := h.buckets.get(name)
	if err == nil || h.options.OpenBucket == nil {
		return b, err
	}
	h.creating.Lock()
	defer h.creating.Unlock()
	if b, err := h.buckets.get(name); err == nil {
		return b, nil
	}
	store, err := h.options.OpenBucket(ctx, name)
	switch {
	case errors.Is(err, objectstore.ErrNoBucket):
		return nil, noSuchBucket(name)
	case err != nil:
		return nil, err
	}
	b = h.newBucket(name, store, true)
	b.elsewhere = true
	h.buckets.add(b)
	return b, nil
}

// listBuckets returns all buckets by name, including those that other programs have created.
func (h *Handler) listBuckets(ctx context.Context) ([]*bucket, error) {
	each, err := h.eachBucket(ctx)
	if err != nil {
		return nil, err
	}
	return slices.SortedFunc(each, func(x, y *bucket) int { return strings.Compare(x.name, y.name) }), nil
}

// eachBucket yields all buckets, in no order. It keeps no list of them, since there may be
// millions.
func (h *Handler) eachBucket(ctx context.Context) (iter.Seq[*bucket], error) {
	known := h.buckets.list()
	if h.options.ListBuckets == nil {
		return slices.Values(known), nil
	}
	names, err := h.options.ListBuckets(ctx)
	if err != nil {
		return nil, err
	}
	return func(yield func(*bucket) bool) {
		own := make(map[string]bool)
		for _, b := range known {
			own[b.name] = !b.elsewhere
			if own[b.name] && !yield(b) {
				return
			}
		}
		for name, created := range names {
			if ValidBucketName(name) && !own[name] && !yield(&bucket{name: name, created: created}) {
				return
			}
		}
	}, nil
}

func noSuchBucket(name string) *Failure {
	return s3err.NoSuchBucket.New().With("BucketName", name)
}

// add adds a bucket. Its name must be unused.
func (s *bucketSet) add(b *bucket) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byName[b.name] = b
}

// remove removes a bucket from the set, and reports whether it was there.
func (s *bucketSet) remove(b *bucket) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byName[b.name] != b {
		return false
	}
	delete(s.byName, b.name)
	return true
}

// list returns the buckets by name.
func (s *bucketSet) list() []*bucket {
	s.mu.RLock()
	defer s.mu.RUnlock()
	all := make([]*bucket, 0, len(s.byName))
	for _, b := range s.byName {
		all = append(all, b)
	}
	slices.SortFunc(all, func(x, y *bucket) int { return strings.Compare(x.name, y.name) })
	return all
}

// newBucket makes a bucket of a store.
func (h *Handler) newBucket(name string, store objectstore.Store, dynamic bool) *bucket {
	b := &bucket{name: name, store: store, created: h.options.Now(), dynamic: dynamic}
	if multipart, ok := store.(objectstore.MultipartStore); ok {
		b.uploads = multipart
	} else {
		b.uploads = uploads.NewTable(store, &uploads.Options{
			Limit: h.options.MaxUploads, TTL: h.options.UploadTTL, Now: h.options.Now,
		})
	}
	return b
}

// close aborts the uploads that only this process knows.
func (b *bucket) close(ctx context.Context) error {
	if table, ok := b.uploads.(*uploads.Table); ok {
		return table.Close(ctx)
	}
	return nil
}

// ValidBucketName reports whether a name follows S3's rules: chiefly, 3 to 63 lower-case
// letters, digits, dots and hyphens.
func ValidBucketName(name string) bool {
	if len(name) < 3 || len(name) > 63 {
		return false
	}
	for i := range len(name) {
		switch c := name[i]; {
		case 'a' <= c && c <= 'z', '0' <= c && c <= '9':
		case c == '-' || c == '.':
			if i == 0 || i == len(name)-1 || (c == '.' && name[i-1] == '.') {
				return false
			}
		default:
			return false
		}
	}
	return !allDigitsAndDots(name) && !strings.HasPrefix(name, "xn--") && !strings.HasSuffix(name, "-s3alias")
}

// allDigitsAndDots reports whether a name may be taken for an IPv4 address.
func allDigitsAndDots(name string) bool {
	return strings.Count(name, ".") == 3 && strings.Trim(name, "0123456789.") == ""
}

// maxBuckets is the maximum number of entries in a page of ListBuckets.
const maxBuckets = 10000

// bucketOps are the operations on buckets themselves.
type bucketOps struct{ *exchange }

// list serves ListBuckets.
func (x bucketOps) list() error {
	limit := maxBuckets
	if value := x.query.Get("max-buckets"); value != "" {
		n, err := strconv.Atoi(value)
		if err != nil || n < 1 || n > maxBuckets {
			return s3err.MaxBucketsInvalid.New(maxBuckets).Argument("max-buckets", value)
		}
		limit = n
	}
	after := x.query.Get("continuation-token") // the name of the previous page's last bucket
	prefix := x.query.Get("prefix")
	d := document.ListAllMyBucketsResult{Owner: document.NewOwner(x.owner()), Prefix: prefix}
	count, last, truncated := 0, "", false
	buckets, err := x.h.listBuckets(x.r.Context())
	if err != nil {
		return err
	}
	for _, b := range buckets {
		if b.name <= after || !strings.HasPrefix(b.name, prefix) || x.checkAccess(b.name, "", false) != nil {
			continue
		}
		if truncated = count == limit; truncated {
			break
		}
		count, last = count+1, b.name
		d.Buckets.Bucket = append(d.Buckets.Bucket, document.Bucket{
			Name: b.name, CreationDate: document.Time(b.created), BucketRegion: x.options.Region,
		})
	}
	if truncated {
		d.ContinuationToken = last
	}
	return x.writeDocument(http.StatusOK, d)
}

// head serves HeadBucket. It asks the Store for its first object, so that a
// bucket elsewhere that does not exist, or denies access, is not said to be there.
func (x bucketOps) head() error {
	for _, err := range x.bucket.store.List(x.r.Context(), &objectstore.ListOptions{Extensions: x.extensions()}) {
		if err != nil {
			return err
		}
		break
	}
	x.w.Header().Set("X-Amz-Bucket-Region", x.options.Region)
	x.w.Header().Set("Content-Type", "application/xml")
	x.writeStatus(http.StatusOK)
	return nil
}

// create serves CreateBucket.
func (x bucketOps) create() error {
	// An existing bucket with such a name is served, but none is created, since the name is no valid host name.
	if strings.Contains(x.bucketName, ".-") || strings.Contains(x.bucketName, "-.") {
		return s3err.InvalidBucketName.New().With("BucketName", x.bucketName)
	}
	if err := x.checkACL(); err != nil {
		return err
	}
	switch ownership := x.header("X-Amz-Object-Ownership"); ownership {
	case "", "BucketOwnerEnforced":
	case "BucketOwnerPreferred", "ObjectWriter":
		return s3err.NotImplemented.New()
	default:
		return s3err.OwnershipInvalid.New(ownership)
	}
	if strings.EqualFold(x.header("X-Amz-Bucket-Object-Lock-Enabled"), "true") {
		return s3err.NotImplemented.New()
	}
	tags := make(map[string]string)
	err := x.readConfiguration(tags)
	if err == nil && len(tags) > 0 {
		err = x.checkBucketTags(tags)
	}
	if err != nil {
		return err
	}
	// One at a time, so that two requests for the same name don't both make a Store.
	x.h.creating.Lock()
	defer x.h.creating.Unlock()
	if exists, err := x.exists(); err != nil {
		return err
	} else if exists && x.options.Region == "us-east-1" && len(tags) == 0 { // S3 lets a bucket be created again in this region alone; tags would be lost
		x.writeCreated()
		return nil
	} else if exists {
		return s3err.BucketOwned.New()
	}
	if x.options.CreateBucket == nil {
		return s3err.BucketCreationDenied.New()
	}
	store, err := x.options.CreateBucket(x.r.Context(), x.bucketName)
	if err != nil {
		return err
	}
	b := x.h.newBucket(x.bucketName, store, true)
	b.elsewhere = x.options.OpenBucket != nil
	x.h.buckets.add(b)
	if len(tags) > 0 {
		err = x.saveBucketTags(tags)
	}
	if err != nil {
		return err
	}
	x.writeCreated()
	return nil
}

func (x bucketOps) writeCreated() {
	x.w.Header().Set("Location", "/"+x.bucketName)
	x.w.Header().Set("X-Amz-Bucket-Arn", "arn:aws:s3:::"+x.bucketName)
	x.writeEmpty()
}

// exists reports whether there is a bucket of the request's name.
func (x bucketOps) exists() (bool, error) {
	b, err := x.h.buckets.get(x.bucketName)
	if err == nil && !b.elsewhere {
		return true, nil
	}
	if x.options.OpenBucket == nil {
		return false, nil
	}
	_, err = x.options.OpenBucket(x.r.Context(), x.bucketName)
	if errors.Is(err, objectstore.ErrNoBucket) {
		return false, nil
	}
	return err == nil, err
}

// readConfiguration reads the optional document of a new bucket. It checks the region, and fills tags.
func (x bucketOps) readConfiguration(tags map[string]string) error {
	if x.r.ContentLength == 0 {
		return nil
	}
	return x.readDocument("CreateBucketConfiguration", false, func(c xmlChild) error {
		switch c.name() {
		case "LocationConstraint":
			region, err := c.text()
			if region = strings.TrimSpace(region); err == nil && region != "" && region != x.options.Region {
				return s3err.LocationInvalid.New().With("LocationConstraint", region)
			}
			return err
		case "Tags":
			return readTagSet(c, tags)
		}
		return c.skip()
	})
}

// delete serves DeleteBucket.
func (x bucketOps) delete() error {
	if !x.bucket.dynamic || x.options.DeleteBucket == nil {
		return s3err.BucketDeletionDenied.New()
	}
	ctx := x.r.Context()
	for _, err := range x.bucket.store.List(ctx, &objectstore.ListOptions{Extensions: x.extensions()}) {
		if err != nil {
			return err
		}
		return s3err.BucketNotEmpty.New()
	}
	if !x.h.buckets.remove(x.bucket) {
		return noSuchBucket(x.bucketName)
	}
	err := errors.Join(x.bucket.close(ctx), x.options.DeleteBucket(ctx, x.bucketName, x.bucket.store))
	if err != nil {
		return err
	}
	x.writeStatus(http.StatusNoContent)
	return nil
}
