package s3

import (
	"encoding/xml"
	"errors"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/stardustdb/stardust/gateway/s3/internal/checksum"
	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// multipartOps serves the operations of multipart uploads.
type multipartOps struct{ *exchange }

// create serves CreateMultipartUpload.
func (x multipartOps) create() error {
	if err := x.refuseUnsupported(); err != nil {
		return err
	}
	attributes, err := x.attributesFromHeaders()
	if err != nil {
		return err
	}
	tags, err := x.headerTags()
	if err != nil {
		return err
	}
	algorithm, kind, err := x.uploadChecksum()
	if err != nil {
		return err
	}
	id, err := x.bucket.uploads.CreateMultipart(x.r.Context(), x.path, &objectstore.MultipartOptions{
		Attributes: attributes, Tags: tags, Extensions: x.extensions(),
	})
	if err != nil {
		return err
	}
	x.h.sums.begin(completedUpload{x.bucket, x.path, id}, algorithm, kind)
	if algorithm != "" {
		x.w.Header().Set("X-Amz-Checksum-Algorithm", string(algorithm))
		x.w.Header().Set("X-Amz-Checksum-Type", kind)
	}
	return x.writeDocument(http.StatusOK, document.InitiateMultipartUploadResult{Bucket: x.bucketName, Key: x.key, UploadID: id})
}

// uploadChecksum reads which checksum the parts will come with.
func (q *request) uploadChecksum() (c checksum.Algorithm, kind string, err error) {
	name, kind := q.header("X-Amz-Checksum-Algorithm"), strings.ToUpper(q.header("X-Amz-Checksum-Type"))
	if kind != "" && kind != fullObject && kind != composite {
		return "", "", s3err.ChecksumHeaderInvalid.New("x-amz-checksum-type")
	}
	if name == "" {
		if kind != "" {
			return "", "", s3err.ChecksumTypeAlone.New()
		}
		return "", "", nil
	}
	c, ok := checksum.Parse(name)
	if !ok {
		return "", "", s3err.ChecksumUnsupported.New()
	}
	combines := c == checksum.CRC32 || c == checksum.CRC32C || c == checksum.CRC64NVME
	switch {
	case kind == "" && c == checksum.CRC64NVME:
		kind = fullObject
	case kind == "":
		kind = composite
	case kind == fullObject && !combines, kind == composite && c == checksum.CRC64NVME:
		return "", "", s3err.ChecksumTypeUnfit.New(kind, strings.ToLower(string(c)))
	}
	return c, kind, nil
}

// partParameters reads the upload id and the part number from the request.
func (q *request) partParameters() (id string, number int, err error) {
	id = q.query.Get("uploadId")
	number, err = strconv.Atoi(q.query.Get("partNumber"))
	if err != nil || number < 1 || number > objectstore.MaxParts {
		return "", 0, invalidPartNumber()
	}
	return id, number, nil
}

// uploadPart serves UploadPart.
func (x multipartOps) uploadPart() error {
	id, number, err := x.partParameters()
	if err != nil {
		return err
	}
	p, err := x.openPayload(x.options.MaxPutSize)
	if err != nil {
		return err
	}
	upload := completedUpload{x.bucket, x.path, id}
	sum := p.Declared().Algorithm
	switch wanted, kind := x.h.sums.algorithmOf(upload); {
	case wanted == "":
	case sum == "" && kind == composite:
		return s3err.ChecksumTypeMismatch.New(wanted, "null")
	case sum == "":
		p.Compute(wanted)
		sum = wanted
	case sum != wanted:
		return s3err.ChecksumTypeMismatch.New(wanted, sum)
	}
	body, release, err := x.bodyForStore(p)
	if err != nil {
		return err
	}
	defer release()
	part, err := x.bucket.uploads.UploadPart(x.r.Context(), x.path, id, number, body)
	if err != nil {
		return err
	}
	x.setWriteResultHeaders(&objectstore.PutResult{ETag: part.ETag}, checksum.Declared{})
	if sum != "" {
		known := partSum{etag: part.ETag, checksum: sum, sum: p.Checksum()}
		x.h.sums.add(upload, number, known)
		x.w.Header().Set(sum.Header(), known.value())
	}
	x.writeEmpty()
	return nil
}

// complete serves CompleteMultipartUpload.
func (x multipartOps) complete() error {
	body, err := x.readNamedParts()
	if err != nil {
		return err
	}
	id := x.query.Get("uploadId")
	done := completedUpload{x.bucket, x.path, id}
	result := x.h.completed.get(done)
	if result == nil {
		promised, err := x.declaredObjectChecksum()
		if err != nil {
			return err
		}
		parts, err := x.checkParts(id, body)
		if err != nil {
			return err
		}
		sum, err := x.checkObjectChecksum(done, body, parts, promised)
		if err != nil {
			return err
		}
		condition, err := x.putCondition()
		if err != nil {
			return err
		}
		written, err := x.bucket.uploads.CompleteMultipart(x.r.Context(), x.path, id, parts, &objectstore.CompleteOptions{
			Mode: condition.mode, UpdateVersion: condition.version, Extensions: x.extensions(), Metadata: sum.metadata(parts),
		})
		if err != nil {
			return x.failureOfWrite(err, condition)
		}
		result = &completion{*written, objectSum{checksum: sum.checksum, value: sum.value}}
		x.h.completed.add(done, result)
		x.h.sums.end(done)
	}
	if result.Version != "" {
		x.w.Header().Set("X-Amz-Version-Id", result.Version)
	}
	d := document.CompleteMultipartUploadResult{
		Location: x.objectURL(), Bucket: x.bucketName, Key: x.key, ETag: document.ETag(result.ETag),
	}
	if sum := result.sum; sum.value != "" {
		d.Checksum = checksumOf(sum.checksum, sum.value)
	}
	return x.writeDocument(http.StatusOK, d)
}

// namedPart is a part as a completion names it.
type namedPart struct {
	objectstore.Part
	checksum checksum.Algorithm // "" when the client names none
	value    string
}

// readNamedParts reads the parts that a completion names.
func (x multipartOps) readNamedParts() ([]namedPart, error) {
	var parts []namedPart
	err := x.readDocument("CompleteMultipartUpload", false, func(c xmlChild) error {
		if c.name() != "Part" {
			return c.skip()
		}
		var item struct {
			PartNumber, ETag string
			Others           []struct {
				XMLName xml.Name
				Value   string `xml:",chardata"`
			} `xml:",any"`
		}
		if err := c.decode(&item); err != nil {
			return err
		}
		number, err := strconv.Atoi(strings.TrimSpace(item.PartNumber))
		if err != nil {
			return err
		}
		if number < 1 || number > objectstore.MaxParts {
			return s3err.PartNumberTooSmall.New()
		}
		if n := len(parts); n > 0 && parts[n-1].Number >= number {
			return s3err.InvalidPartOrder.New()
		}
		tags := objectstore.ParseETags(item.ETag, false)
		if len(tags) != 1 {
			return errors.New("a Part without ETag")
		}
		part := namedPart{Number: number, ETag: tags[0]}
		for _, other := range item.Others {
			name, ok := strings.CutPrefix(other.XMLName.Local, "Checksum")
			c, known := checksum.Parse(name)
			if value := strings.TrimSpace(other.Value); ok && known && value != "" {
				if _, valid := c.Decode(value); !valid || part.checksum != "" {
					return s3err.PartChecksumInvalid.New().Argument("Checksum", value)
				}
				part.checksum, part.value = c, value
			}
		}
		parts = append(parts, part)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if len(parts) == 0 {
		return nil, malformedXML(errors.New("no parts"))
	}
	return parts, nil
}

// checkParts compares the parts that the client names with those uploaded, and
// returns them with their sizes.
func (x multipartOps) checkParts(id string, named []namedPart) ([]objectstore.Part, error) {
	parts := make([]objectstore.Part, len(named))
	for i := range named {
		parts[i] = named[i].Part
	}
	uploaded := make(map[int]objectstore.Part)
	for part, err := range x.bucket.uploads.ListParts(x.r.Context(), x.path, id) {
		if err != nil {
			return nil, err
		}
		uploaded[part.Number] = part
	}
	var total int64
	for i := range parts {
		part, ok := uploaded[parts[i].Number]
		if !ok || part.ETag != parts[i].ETag {
			return nil, s3err.InvalidPart.New().With("UploadId", id).With("PartNumber", strconv.Itoa(parts[i].Number)).With("ETag", parts[i].ETag)
		}
		if i < len(parts)-1 && part.Size < x.options.MinPartSize {
			return nil, s3err.EntityTooSmall.New().
				With("ProposedSize", strconv.FormatInt(part.Size, 10)).With("PartNumber", strconv.Itoa(part.Number)).
				With("MinSizeAllowed", strconv.FormatInt(x.options.MinPartSize, 10)).With("ETag", part.ETag)
		}
		parts[i] = part
		total += part.Size
	}
	if most := x.options.MaxObjectSize; most > 0 && total > most {
		return nil, s3err.EntityTooLarge.New()
	}
	if value := x.header("X-Amz-Mp-Object-Size"); value != "" {
		size, err := strconv.ParseInt(value, 10, 64)
		switch {
		case err != nil:
			return nil, s3err.ObjectSizeInvalid.New()
		case size < 0:
			return nil, s3err.ObjectSizeNegative.New(size)
		case size != total:
			return nil, s3err.ObjectSizeMismatch.New(total, size)
		}
	}
	return parts, nil
}

// checkInitiatedTime compares the time at which an upload was begun with the request's condition on that time. A time in
// the future is ignored.
func (x multipartOps) checkInitiatedTime() error {
	want, ok := parseHTTPTime(x.header("X-Amz-If-Match-Initiated-Time"))
	if !ok || want.After(x.options.Now()) {
		return nil
	}
	for upload, err := range x.bucket.uploads.ListMultiparts(x.r.Context(), x.key) {
		switch {
		case err != nil:
			return err
		case upload.Path == x.path && upload.ID == x.query.Get("uploadId") && upload.Initiated.Unix() != want.Unix():
			return s3err.PreconditionFailed.New()
		}
	}
	return nil
}

// abort serves AbortMultipartUpload.
func (x multipartOps) abort() error {
	if err := x.checkInitiatedTime(); err != nil {
		return err
	}
	if err := x.bucket.uploads.AbortMultipart(x.r.Context(), x.path, x.query.Get("uploadId")); err != nil {
		return err
	}
	x.h.sums.end(completedUpload{x.bucket, x.path, x.query.Get("uploadId")})
	x.writeStatus(http.StatusNoContent)
	return nil
}

// maxCompleted is how many completed uploads a Handler remembers.
const maxCompleted = 1024

// completedUploads remembers the results of the latest completed multipart
// uploads, so that a client whose connection broke before it saw the answer
// may ask again, as on S3. It is safe for concurrent use.
type completedUploads struct {
	mu      sync.Mutex
	results map[completedUpload]*completion
	order   [maxCompleted]completedUpload // a ring of the keys of results
	next    int
}

// completion is the result of a CompleteMultipartUpload.
type completion struct {
	objectstore.PutResult
	sum objectSum
}

type completedUpload struct {
	bucket *bucket
	path   objectstore.Path
	id     string
}

// add remembers a result in place of the oldest.
func (c *completedUploads) add(u completedUpload, result *completion) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.results == nil {
		c.results = make(map[completedUpload]*completion)
	}
	delete(c.results, c.order[c.next])
	c.order[c.next] = u
	c.next = (c.next + 1) % maxCompleted
	c.results[u] = result
}

// get returns the result of an upload, nil when it is not remembered.
func (c *completedUploads) get(u completedUpload) *completion {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.results[u]
}

// parts serves ListParts.
func (x listOps) parts() error {
	id := x.query.Get("uploadId")
	limit, err := x.pageLimit("max-parts")
	if err != nil {
		return err
	}
	marker := 0
	if value := x.query.Get("part-number-marker"); value != "" {
		if marker, err = strconv.Atoi(value); err != nil || marker < 0 || marker > math.MaxInt32 {
			return s3err.PartMarkerInvalid.New(value).Argument("part-number-marker", value)
		}
	}
	var parts []objectstore.Part
	truncated := false
	for part, err := range x.bucket.uploads.ListParts(x.r.Context(), x.path, id) {
		if err != nil {
			return err
		}
		if part.Number <= marker {
			continue
		}
		if truncated = len(parts) == limit; truncated {
			break
		}
		parts = append(parts, part)
	}
	encode, err := x.nameEncoder()
	if err != nil {
		return err
	}
	owner := document.NewOwner(x.owner())
	d := document.ListParts{
		Bucket: x.bucketName, Key: encode(x.key), UploadID: id, Initiator: owner, Owner: owner,
		StorageClass: defaultStorageClass, PartNumberMarker: marker, NextPartNumberMarker: marker,
		MaxParts: limit, IsTruncated: truncated,
	}
	algorithm, kind, sums := x.h.sums.get(completedUpload{x.bucket, x.path, id})
	d.ChecksumAlgorithm, d.ChecksumType = string(algorithm), kind
	for _, part := range parts {
		d.NextPartNumberMarker = part.Number
		var sum *document.Element
		if known := sums[part.Number]; known.checksum != "" && known.etag == part.ETag {
			sum = document.NewElement(known.checksum.Element(), known.value())
		}
		d.Part = append(d.Part, document.Part{
			PartNumber: part.Number, LastModified: document.Time(part.LastModified),
			ETag: document.ETag(part.ETag), Size: part.Size, Checksum: sum,
		})
	}
	return x.writeDocument(http.StatusOK, d)
}

// uploadListing is one page of a list of uploads.
type uploadListing struct {
	listing
	keyMarker, idMarker string

	uploads   []objectstore.MultipartUpload
	prefixes  []string
	truncated bool
	// nextKey and nextID are the markers of the next page.
	nextKey, nextID string
}

// uploads serves ListMultipartUploads.
func (x listOps) uploads() error {
	parameters, encode, err := x.listParameters("max-uploads")
	if err != nil {
		return err
	}
	l := uploadListing{listing: parameters, keyMarker: x.query.Get("key-marker")}
	if l.keyMarker != "" {
		l.idMarker = x.query.Get("upload-id-marker") // an upload's marker counts only with a key's marker
	}
	if err := l.collect(x.exchange); err != nil {
		return err
	}
	d := document.ListUploads{
		Bucket: x.bucketName, KeyMarker: encode(l.keyMarker), UploadIDMarker: l.idMarker,
		Prefix: encode(l.prefix), Delimiter: encode(l.delimiter), EncodingType: x.query.Get("encoding-type"),
		MaxUploads: l.limit, IsTruncated: l.truncated, CommonPrefixes: commonPrefixes(l.prefixes, encode),
	}
	if l.truncated {
		if err := l.checkLastName(l.nextKey); err != nil {
			return err
		}
		d.NextKeyMarker, d.NextUploadIDMarker = encode(l.nextKey), l.nextID
	}
	owner := document.NewOwner(x.owner())
	for _, upload := range l.uploads {
		algorithm, kind := x.h.sums.algorithmOf(completedUpload{x.bucket, upload.Path, upload.ID})
		d.Upload = append(d.Upload, document.Upload{
			ChecksumAlgorithm: string(algorithm), ChecksumType: kind,
			Key: encode(string(upload.Path)), UploadID: upload.ID, Initiator: owner, Owner: owner,
			StorageClass: defaultStorageClass, Initiated: document.Time(upload.Initiated),
		})
	}
	return x.writeDocument(http.StatusOK, d)
}

// collect fills the page, in the order of keys and then of time.
func (l *uploadListing) collect(x *exchange) error {
	var same []objectstore.MultipartUpload // the uploads of the current key
	for upload, err := range x.bucket.uploads.ListMultiparts(x.r.Context(), l.prefix) {
		if err != nil {
			return err
		}
		if len(same) > 0 && same[0].Path != upload.Path {
			if l.add(same); l.truncated {
				return nil
			}
			same = same[:0]
		}
		same = append(same, upload)
	}
	if len(same) > 0 {
		l.add(same)
	}
	return nil
}

// add adds the uploads of one key to the page, as far as they fit.
func (l *uploadListing) add(same []objectstore.MultipartUpload) {
	key := string(same[0].Path)
	if key < l.keyMarker || (key == l.keyMarker && l.idMarker == "") {
		return
	}
	if prefix := l.commonPrefix(key); prefix != "" {
		if prefix <= l.keyMarker || slices.Contains(l.prefixes[max(0, len(l.prefixes)-1):], prefix) {
			return
		}
		if l.isFull() {
			return
		}
		l.prefixes = append(l.prefixes, prefix)
		l.nextKey, l.nextID = prefix, ""
		return
	}
	slices.SortStableFunc(same, func(a, b objectstore.MultipartUpload) int { return a.Initiated.Compare(b.Initiated) })
	if key == l.keyMarker {
		// Continue after the marker's upload. If that upload has ended, list all uploads of the key.
		i := slices.IndexFunc(same, func(u objectstore.MultipartUpload) bool { return u.ID == l.idMarker })
		same = same[i+1:]
	}
	for _, upload := range same {
		if l.isFull() {
			return
		}
		l.uploads = append(l.uploads, upload)
		l.nextKey, l.nextID = key, upload.ID
	}
}

func (l *uploadListing) isFull() bool {
	l.truncated = l.listing.isFull(len(l.uploads)+len(l.prefixes), l.nextKey)
	return l.truncated
}
