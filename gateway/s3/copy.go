package s3

import (
	"encoding/base64"
	"errors"
	"hash"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/stardustdb/stardust/gateway/s3/internal/checksum"
	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/internal/gateway/s3store"
	"github.com/stardustdb/stardust/objectstore"
)

// copySource is what an x-amz-copy-source header names.
type copySource struct {
	bucket  string
	key     string
	version string
}

// parseCopySource parses "[/]bucket/key[?versionId=id]", percent-encoded once.
func parseCopySource(header string) (copySource, error) {
	raw, version, namesVersion := strings.Cut(header, "?versionId=")
	raw = strings.TrimPrefix(raw, "/")
	path, err := url.PathUnescape(raw)
	if err != nil {
		return copySource{}, s3err.CopySourceEncoding.New().Argument("x-amz-copy-source", header)
	}
	bucket, key, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	switch {
	case !ValidBucketName(bucket):
		return copySource{}, s3err.CopySourceBucket.New().Argument("x-amz-copy-source", header)
	case key == "":
		return copySource{}, s3err.CopySourceIncomplete.New().Argument("x-amz-copy-source", key)
	case namesVersion && version == "":
		return copySource{}, s3err.VersionEmpty.New().Argument("x-amz-copy-source", header)
	}
	if version == "null" {
		version = ""
	}
	return copySource{bucket, key, version}, nil
}

// checkSource calls Options.CheckSource, and refuses to copy a range of an object that has grown.
// A client that copies in parts takes the ranges from the size that it was told. Without a condition
// it would not notice that the end is missing, and a move would then delete the only whole object.
func (x *exchange) checkSource(source copySource) error {
	if x.options.CheckSource == nil || source.bucket != x.options.Bucket || source.version != "" {
		return nil
	}
	grown, err := x.options.CheckSource(x.r.Context(), objectstore.Path(source.key))
	switch {
	case x.header("X-Amz-Copy-Source-Range") == "", x.header("X-Amz-Copy-Source-If-Match") != "":
		return nil // the copy does not depend on the size that was told
	case grown:
		return s3err.CopySourceGrown.New()
	}
	return err
}

// copyOps serves CopyObject and UploadPartCopy.
type copyOps struct{ *exchange }

// findSource finds the object that the request copies from.
func (x copyOps) findSource() (*bucket, objectstore.Path, *objectstore.GetOptions, error) {
	source, err := parseCopySource(x.r.Header.Get("X-Amz-Copy-Source"))
	if err != nil {
		return nil, "", nil, err
	}
	if owner := x.header("X-Amz-Source-Expected-Bucket-Owner"); owner != "" && owner != x.owner() {
		return nil, "", nil, s3err.AccessDenied.New()
	}
	if err := x.checkAccess(source.bucket, source.key, false); err != nil {
		return nil, "", nil, err
	}
	b, err := x.h.bucket(x.r.Context(), source.bucket)
	if err != nil {
		return nil, "", nil, err
	}
	path, err := parseKey(source.key)
	if err != nil {
		return nil, "", nil, err
	}
	if err := x.checkSource(source); err != nil {
		return nil, "", nil, err
	}
	o := &objectstore.GetOptions{Version: source.version}
	if x.options.Extensions != nil {
		o.Extensions = x.options.Extensions(x.r, source.bucket, path)
	}
	return b, path, o, sourceConditions(x.header).apply(o)
}

// sourceFailure turns a failed read of a copy's source into S3's answer: what a
// GET answers with 304 is a failed precondition here.
func sourceFailure(err error, o *objectstore.GetOptions) error {
	if errors.Is(err, objectstore.ErrNotModified) || errors.Is(err, objectstore.ErrPrecondition) {
		return s3err.PreconditionFailed.Wrap(err)
	}
	return versionFailure(err, o)
}

// copyDirective reads a directive's header: COPY, the default, or REPLACE.
func (q *request) copyDirective(kind string) (replace bool, err error) {
	switch q.header("X-Amz-" + kind + "-Directive") {
	case "", "COPY":
		return false, nil
	case "REPLACE":
		return true, nil
	default:
		return false, s3err.DirectiveUnknown.New(strings.ToLower(kind))
	}
}

// copyObject serves CopyObject.
func (x copyOps) copyObject() error {
	if err := x.refuseUnsupported(); err != nil {
		return err
	}
	var asked checksum.Algorithm
	if name := x.header("X-Amz-Checksum-Algorithm"); name != "" {
		var ok bool
		if asked, ok = checksum.Parse(name); !ok {
			return s3err.ChecksumUnsupported.New()
		}
	}
	replace, err := x.copyDirective("Metadata")
	if err != nil {
		return err
	}
	replaceTags, err := x.copyDirective("Tagging")
	if err != nil {
		return err
	}
	put, condition, err := x.putOptions()
	if err != nil {
		return err
	}
	from, path, o, err := x.findSource()
	if err != nil {
		return err
	}
	changes := replace || replaceTags || asked != "" || x.header(encryptionHeader) != "" ||
		put.Attributes.Metadata[reservedClass] != "" || put.Attributes.Metadata[reservedRedirect] != ""
	if from == x.bucket && path == x.path && o.Version == "" && !changes {
		return s3err.CopyOntoItself.New()
	}
	c := copyJob{from: from, path: path, get: o, put: put, replace: replace, replaceTags: replaceTags, asked: asked}
	version, err := x.run(c)
	if err != nil {
		return x.failureOfWrite(err, condition)
	}
	result, err := x.statVersion(version)
	if err != nil {
		return err
	}
	if result.Meta.Version != "" {
		x.w.Header().Set("X-Amz-Version-Id", result.Meta.Version)
	}
	if o.Version != "" {
		x.w.Header().Set("X-Amz-Copy-Source-Version-Id", o.Version)
	}
	d := document.CopyObjectResult{ETag: document.ETag(result.Meta.ETag), LastModified: document.Time(result.Meta.LastModified)}
	if c, value, ok := storedChecksum(result.Attributes); ok {
		d.Checksum = checksumOf(c, value)
	}
	return x.writeDocument(http.StatusOK, d)
}

// copyJob describes one copy of an object: its source, its conditions and the options of its write.
type copyJob struct {
	from        *bucket
	path        objectstore.Path
	get         *objectstore.GetOptions
	put         *objectstore.PutOptions
	replace     bool               // the copy gets put's attributes, not the source's
	replaceTags bool               // the copy gets put's tags, not the source's
	asked       checksum.Algorithm // the checksum to compute, unless the source has it
	rewrite     bool               // the write must replace the very object that was read
}

// canUseStoreCopy reports whether a Store's own Copy does everything that was asked for.
func (c copyJob) canUseStoreCopy(to *bucket, conditions conditions) bool {
	return c.asked == "" && c.from == to && c.put.Mode != objectstore.Update && c.get.Version == "" &&
		!c.replaceTags && conditions.isEmpty()
}

// attributes returns the copy's attributes, given those of the source. A website redirect
// is never copied: it comes from the request alone.
func (c copyJob) attributes(source objectstore.Attributes) objectstore.Attributes {
	if c.replace {
		a := c.put.Attributes.Clone()
		setReservedMetadata(&a, reservedChecksum, source.Metadata[reservedChecksum])
		return a
	}
	a := source.Clone()
	delete(a.Metadata, reservedPartSums) // too long for many Stores
	delete(a.Metadata, reservedRedirect)
	setReservedMetadata(&a, reservedRedirect, c.put.Attributes.Metadata[reservedRedirect])
	return a
}

// copyInStore has the Store make the copy. It names attributes only if they differ from the
// source's, since not every Store can replace them.
func (x copyOps) copyInStore(c copyJob) error {
	ctx := x.r.Context()
	source, err := c.from.store.Get(ctx, c.path, &objectstore.GetOptions{Head: true, Extensions: c.get.Extensions})
	if err != nil {
		return err
	}
	o := &objectstore.CopyOptions{Mode: c.put.Mode, Extensions: c.put.Extensions}
	if a := c.attributes(source.Attributes); c.replace || !maps.Equal(a.Metadata, source.Attributes.Metadata) {
		o.Attributes = &a
	}
	return x.bucket.store.Copy(ctx, c.path, x.path, o)
}

// run has the Store copy where it can. Otherwise it streams one conditional read into one write. It also streams for
// a Store that keeps versions, since Copy does not tell which version it wrote.
func (x copyOps) run(c copyJob) (version string, err error) {
	if !x.options.Versioned && c.canUseStoreCopy(x.bucket, sourceConditions(x.header)) {
		if err := x.copyInStore(c); !errors.Is(err, objectstore.ErrUnsupported) {
			return "", err
		}
	}
	if c.from == x.bucket && c.path == x.path && c.get.Version == "" && c.put.Mode != objectstore.Create {
		return x.copyOntoItself(c)
	}
	return x.copyByStreaming(c)
}

// maxRewrites bounds how often a copy onto itself begins again because others write the object.
const maxRewrites = 32

// copyOntoItself copies an object onto its own key. It replaces only the version that it has read, or else it would undo
// another client's write. After such a write it reads again, under the conditions of the request.
func (x copyOps) copyOntoItself(c copyJob) (version string, err error) {
	if c.put.Mode == objectstore.Update { // the request itself names what it replaces
		c.rewrite = true
		return x.copyByStreaming(c)
	}
	for range maxRewrites {
		try := c
		try.get, try.put, try.rewrite = new(*c.get), new(*c.put), true
		version, err = x.copyByStreaming(try)
		if errors.Is(err, objectstore.ErrUnsupported) { // a Store without conditional writes
			return x.copyByStreaming(c)
		}
		_, ofSource := errors.AsType[*Failure](err)
		if ofSource || !errors.Is(err, objectstore.ErrPrecondition) {
			return version, err
		}
	}
	return "", s3err.ConditionalConflict.Wrap(err)
}

// copyByStreaming makes the copy with one read and one write.
func (x copyOps) copyByStreaming(c copyJob) (version string, err error) {
	ctx := x.r.Context()
	sum, err := x.computeChecksum(c)
	if err != nil {
		return "", err
	}
	// Read the tags before opening the body: a Store may allow only one read at a time.
	_, tagged := c.from.store.(s3store.TagStore)
	if !c.replaceTags && !tagged && c.get.Version == "" {
		// A Store without tags has none to copy, and those of older versions are not known.
		if c.put.Tags, err = x.tagsOf(c.from, c.path); err != nil && !errors.Is(err, objectstore.ErrUnsupported) {
			return "", err
		}
	}
	result, tags, err := c.from.getTagged(ctx, c.path, c.get)
	if err != nil {
		return "", sourceFailure(err, c.get)
	}
	defer result.Body.Close()
	if c.rewrite {
		if c.put.Mode == objectstore.Update && !objectstore.MatchETag(c.put.UpdateVersion.ETag, result.Meta.ETag) {
			return "", objectstore.ErrPrecondition
		}
		c.put.Mode, c.put.UpdateVersion = objectstore.Update, objectstore.UpdateVersion{ETag: result.Meta.ETag, Version: result.Meta.Version}
	}
	if !c.replaceTags && tagged {
		c.put.Tags = tags
	}
	if sum.value != "" {
		result.Attributes = result.Attributes.WithMetadata(map[string]string{reservedChecksum: sum.text()})
	}
	c.put.Attributes = c.attributes(result.Attributes)
	written, err := x.bucket.store.Put(ctx, x.path, bodyForCopy(result.Body, result.Meta.Size), c.put)
	if err != nil || !x.options.Versioned {
		return "", err
	}
	return written.Version, nil
}

// computeChecksum reads a copy's source to compute a checksum that the request asks for and the source
// lacks. It then pins c to the ETag that it has read, so that the same bytes are copied.
func (x copyOps) computeChecksum(c copyJob) (sum objectSum, err error) {
	if c.asked == "" {
		return sum, nil
	}
	result, err := c.from.store.Get(x.r.Context(), c.path, c.get)
	if err != nil {
		return sum, sourceFailure(err, c.get)
	}
	defer result.Body.Close()
	if known, value, ok := storedChecksum(result.Attributes); ok && known == c.asked && checksumKindOf(value) == fullObject {
		return sum, nil
	}
	h := c.asked.New()
	if _, err := io.Copy(h, result.Body); err != nil {
		return sum, err
	}
	*c.get = objectstore.GetOptions{IfMatch: result.Meta.ETag, Version: c.get.Version, Extensions: c.get.Extensions}
	return objectSum{checksum: c.asked, value: base64.StdEncoding.EncodeToString(h.Sum(nil))}, nil
}

// bodyForCopy returns the body for the write of a copy, given a reader of the source. The write can be
// repeated if the source can be read again.
func bodyForCopy(r io.Reader, size int64) objectstore.Body {
	if at, ok := r.(io.ReaderAt); ok {
		if _, isFile := r.(objectstore.FileBody); !isFile {
			return objectstore.ReaderAt(at, size)
		}
	}
	return objectstore.Stream(r, size)
}

// hashedBody returns the body for the write of a copy, and also writes the content to sum. Where
// the source can be read twice, the body is not wrapped, so that a Store can recognize a copy of
// its own object.
func hashedBody(r io.Reader, size int64, sum hash.Hash) (objectstore.Body, error) {
	body := bodyForCopy(r, size)
	if !body.Replayable() {
		return objectstore.Stream(io.TeeReader(r, sum), size), nil
	}
	_, err := io.Copy(sum, body.Open())
	return body, err
}

// uploadPartCopy serves UploadPartCopy.
func (x copyOps) uploadPartCopy() error {
	id, number, err := x.partParameters()
	if err != nil {
		return err
	}
	from, path, o, err := x.findSource()
	if err != nil {
		return err
	}
	ctx := x.r.Context()
	// The range must lie within the object, unlike that of a GET.
	header := x.header("X-Amz-Copy-Source-Range")
	if header != "" {
		if o.Range = parseRange(header); o.Range == nil || strings.HasPrefix(header, "bytes=-") || strings.HasSuffix(header, "-") {
			return copyRangeFailure(s3err.CopyRangeForm)
		}
	}
	result, err := from.store.Get(ctx, path, o)
	switch {
	case errors.Is(err, objectstore.ErrInvalidRange):
		return x.rangeBeyondSource(from, path, o, err)
	case err != nil:
		return sourceFailure(err, o)
	}
	defer result.Body.Close()
	if header != "" && objectstore.Bounded(result.Start, result.End).String() != header {
		return copyRangeTooLargeFailure(nil, result.Meta.Size)
	}
	body, sum := bodyForCopy(result.Body, result.End-result.Start), hash.Hash(nil)
	upload := completedUpload{x.bucket, x.path, id}
	algorithm, _ := x.h.sums.algorithmOf(upload)
	if algorithm != "" {
		sum = algorithm.New()
		body, err = hashedBody(result.Body, body.Size(), sum)
		if err != nil {
			return err
		}
	}
	part, err := x.bucket.uploads.UploadPart(ctx, x.path, id, number, body)
	if err != nil {
		return err
	}
	if o.Version != "" {
		x.w.Header().Set("X-Amz-Copy-Source-Version-Id", o.Version)
	}
	if part.LastModified.IsZero() {
		part.LastModified = x.options.Now().Truncate(time.Second)
	}
	d := document.CopyPartResult{LastModified: document.Time(part.LastModified), ETag: document.ETag(part.ETag)}
	if sum != nil {
		part := partSum{etag: part.ETag, checksum: algorithm, sum: sum.Sum(nil)}
		x.h.sums.add(upload, number, part)
		d.Value = document.NewElement(algorithm.Element(), part.value())
	}
	return x.writeDocument(http.StatusOK, d)
}

// rangeBeyondSource makes the failure of a range that is not within the source.
func (x copyOps) rangeBeyondSource(from *bucket, path objectstore.Path, o *objectstore.GetOptions, err error) error {
	result, headErr := from.store.Get(x.r.Context(), path, &objectstore.GetOptions{Head: true, Version: o.Version, Extensions: o.Extensions})
	if headErr != nil {
		return headErr
	}
	return copyRangeTooLargeFailure(err, result.Meta.Size)
}

func copyRangeTooLargeFailure(err error, size int64) *Failure {
	return s3err.CopyRangeBeyond.Wrap(err, size).With("ArgumentName", "x-amz-copy-source-range")
}

func copyRangeFailure(row s3err.Row) *Failure {
	return row.New().With("ArgumentName", "x-amz-copy-source-range")
}
