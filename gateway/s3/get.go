package s3

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/internal/gateway/inert"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/internal/store/s3pass"
	"github.com/stardustdb/stardust/objectstore"
)

// getOptions reads the options of a Store's Get from the request.
func (q *request) getOptions() (*objectstore.GetOptions, error) {
	o := &objectstore.GetOptions{Version: q.version(), Extensions: q.extensions(), Range: parseRange(q.r.Header.Get("Range"))}
	return o, readConditions(q.r.Header).apply(o)
}

// objectOps are the reads and writes of single objects.
type objectOps struct{ *exchange }

// get serves GetObject.
func (x objectOps) get() error { return x.read(false) }

// head serves HeadObject.
func (x objectOps) head() error { return x.read(true) }

func (x objectOps) read(head bool) error {
	o, err := x.getOptions()
	if err != nil {
		return err
	}
	overrides, err := x.responseHeaderOverrides()
	if err != nil {
		return err
	}
	part, err := x.partNumber(o)
	if err != nil {
		return err
	}
	checksums := strings.EqualFold(x.header("X-Amz-Checksum-Mode"), "ENABLED")
	if checksums && head {
		o.Extensions = objectstore.WithExtension(o.Extensions, s3pass.AskChecksum{})
	}
	ranged := o.Range
	if o.Head = head; head {
		o.Range = nil // resolved here: not every Store does so for a Head
	}
	result, tags, err := x.bucket.getTagged(x.r.Context(), x.path, o)
	if err == nil && result.Body != nil && ranged != nil && !x.ifRangeHolds(result.Meta) {
		ranged, o.Range = nil, nil
		_ = result.Body.Close()
		result, tags, err = x.bucket.getTagged(x.r.Context(), x.path, o)
	}
	if err != nil {
		return x.readFailure(err, o)
	}
	if result.Body != nil {
		defer result.Body.Close()
	}
	start, end := result.Start, result.End
	if head {
		if ranged != nil && !x.ifRangeHolds(result.Meta) {
			ranged = nil
		}
		if start, end, err = ranged.Resolve(result.Meta.Size); err != nil {
			return x.invalidRange(err, result.Meta.Size)
		}
	}
	h := x.w.Header()
	setObjectHeaders(h, result.Meta, result.Attributes)
	for name, value := range result.Headers.All() {
		if checksums && ranged == nil || !strings.HasPrefix(name, "X-Amz-Checksum-") {
			h[name] = []string{value}
		}
	}
	for name, value := range overrides {
		h.Set(name, value)
	}
	inert.AllowPDF(h)
	values := [...]string{"bytes", strconv.FormatInt(end-start, 10), ""}
	h["Accept-Ranges"] = values[0:1:1]
	h["Content-Length"] = values[1:2:2]
	if len(tags) > 0 {
		h.Set("X-Amz-Tagging-Count", strconv.Itoa(len(tags)))
	}
	if checksums {
		setChecksum(h, result.Attributes, part, end-start == result.Meta.Size)
	}
	status := http.StatusOK
	if (ranged != nil || part > 0) && result.Meta.Size > 0 {
		status = http.StatusPartialContent
		values[2] = contentRange(start, end, result.Meta.Size)
		h["Content-Range"] = values[2:3:3]
	}
	x.writeStatus(status)
	if head {
		return nil
	}
	if err := x.send(result.Body, end-start); err != nil {
		return fmt.Errorf("object %q: %w", x.path, err)
	}
	return nil
}

// setChecksum sets the checksum of what is sent, if it is known: of a part, unless that is 0,
// or of the whole object.
func setChecksum(h http.Header, a objectstore.Attributes, part int, whole bool) {
	c, value, ok := storedChecksum(a)
	if !ok {
		return
	}
	kind := checksumKindOf(value)
	if part > 0 {
		if parts := partsOf(a); parts.sum(part) != "" {
			c, value, whole = parts.checksum, parts.sum(part), true
		}
	}
	if whole {
		h.Set(c.Header(), value)
		h.Set("X-Amz-Checksum-Type", kind)
	}
}

// contentRange returns the value of a Content-Range header.
func contentRange(start, end, size int64) string {
	b := append(make([]byte, 0, 48), "bytes "...)
	b = append(strconv.AppendInt(b, start, 10), '-')
	b = append(strconv.AppendInt(b, end-1, 10), '/')
	return string(strconv.AppendInt(b, size, 10))
}

// partNumber reads the query parameter partNumber, 0 without it, and asks for the bytes of that part. An object whose
// parts are not known has one.
func (x objectOps) partNumber(o *objectstore.GetOptions) (int, error) {
	if !x.query.Has("partNumber") {
		return 0, nil
	}
	number, err := strconv.Atoi(x.query.Get("partNumber"))
	switch {
	case err != nil || number < 1 || number > objectstore.MaxParts:
		return 0, invalidPartNumber()
	case x.r.Header.Get("Range") != "":
		return 0, s3err.PartNumberWithRange.New()
	}
	result, err := x.bucket.store.Get(x.r.Context(), x.path, &objectstore.GetOptions{Head: true, Version: o.Version, Extensions: o.Extensions})
	if err != nil {
		return 0, x.readFailure(err, o)
	}
	text := result.Attributes.Metadata[reservedParts]
	start, end, count, ok := partRange(text, number)
	switch {
	case ok && end <= result.Meta.Size:
		x.w.Header().Set("X-Amz-Mp-Parts-Count", strconv.Itoa(count))
		if end > start {
			o.Range = objectstore.Bounded(start, end)
		}
		if o.IfMatch == "" {
			o.IfMatch = result.Meta.ETag // so that the part's range is read from the same version
		}
	case text == "" && number == 1:
	default:
		return 0, s3err.PartNumberOutside.New()
	}
	return number, nil
}

func invalidPartNumber() *Failure {
	return s3err.PartNumberInvalid.New(objectstore.MaxParts)
}

// ifRangeHolds reports whether a range applies: it does unless If-Range names
// another state of the object.
func (q *request) ifRangeHolds(meta objectstore.ObjectMeta) bool {
	value := q.r.Header.Get("If-Range")
	if value == "" {
		return true
	}
	if t, err := http.ParseTime(value); err == nil {
		return meta.LastModified.Unix() == t.Unix()
	}
	tags := objectstore.ParseETags(value, false)
	return len(tags) == 1 && tags[0] == meta.ETag
}

// readFailure turns a failed Get into S3's answer.
func (x objectOps) readFailure(err error, o *objectstore.GetOptions) error {
	switch {
	case errors.Is(err, objectstore.ErrInvalidRange):
		size := int64(-1)
		if result, headErr := x.stat(); headErr == nil {
			size = result.Meta.Size
		}
		return x.invalidRange(err, size)
	case errors.Is(err, objectstore.ErrNotModified):
		// The answer must carry what a cache keeps.
		answer, told := errors.AsType[*s3pass.Error](err)
		if told {
			x.relayHeader(answer.Header)
			return s3err.NotModified.New()
		}
		if result, headErr := x.stat(); headErr == nil {
			setObjectHeaders(x.w.Header(), result.Meta, result.Attributes)
			x.w.Header().Del("Content-Type")
		}
	}
	return x.notFoundFailure(err, o)
}

func (x objectOps) invalidRange(err error, size int64) error {
	failure := s3err.InvalidRange.Wrap(err).With("RangeRequested", x.r.Header.Get("Range"))
	if size >= 0 {
		failure = failure.With("ActualObjectSize", strconv.FormatInt(size, 10))
		x.w.Header().Set("Content-Range", fmt.Sprintf("bytes */%d", size))
	}
	return failure
}

// responseHeaderOverrides reads the response- parameters, by the header that each sets. Only
// requests with a key may use them: otherwise a link to an open object could
// serve anything.
func (q *request) responseHeaderOverrides() (map[string]string, error) {
	var overrides map[string]string
	for _, p := range q.query {
		name, ok := strings.CutPrefix(p.Key, "response-")
		if !ok {
			continue
		}
		switch name {
		case "content-type", "content-language", "expires", "cache-control", "content-disposition", "content-encoding":
		default:
			continue
		}
		if q.identity.AccessKey == "" {
			return nil, s3err.OverridesAnonymous.New()
		}
		if overrides == nil {
			overrides = make(map[string]string)
		}
		overrides[name] = p.Value
	}
	return overrides, nil
}

// getAttributes serves GetObjectAttributes.
func (x objectOps) getAttributes() error {
	wanted := make(map[string]bool)
	for _, value := range x.r.Header.Values("X-Amz-Object-Attributes") {
		for name := range strings.SplitSeq(value, ",") {
			name = strings.TrimSpace(name)
			switch name {
			case "":
			case "ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize":
				wanted[name] = true
			default:
				return s3err.AttributeInvalid.New()
			}
		}
	}
	if len(wanted) == 0 {
		return s3err.AttributesMissing.New()
	}
	o := &objectstore.GetOptions{Head: true, Version: x.version(), Extensions: x.extensions()}
	result, err := x.bucket.store.Get(x.r.Context(), x.path, o)
	if err != nil {
		return x.notFoundFailure(err, o)
	}
	var d document.GetObjectAttributesResponse
	if wanted["ObjectParts"] {
		if d.ObjectParts, err = x.objectParts(result.Attributes); err != nil {
			return err
		}
	}
	if wanted["ETag"] {
		d.ETag = result.Meta.ETag
	}
	if c, value, ok := storedChecksum(result.Attributes); ok && wanted["Checksum"] {
		sum := checksumOf(c, value)
		d.Checksum = &sum
	}
	if wanted["StorageClass"] {
		d.StorageClass = storageClass(result.Attributes)
	}
	if wanted["ObjectSize"] {
		d.ObjectSize = &result.Meta.Size
	}
	x.w.Header().Set("Last-Modified", result.Meta.LastModified.UTC().Format(http.TimeFormat))
	if result.Meta.Version != "" {
		x.w.Header().Set("X-Amz-Version-Id", result.Meta.Version)
	}
	return x.writeDocument(http.StatusOK, d)
}
