package s3

import (
	"encoding/base64"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/stardustdb/stardust/gateway/s3/internal/checksum"
	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

const (
	fullObject = "FULL_OBJECT"
	composite  = "COMPOSITE"
	// maxKnownUploads and maxKnownParts bound what is remembered of uploads in
	// progress; the oldest are forgotten first.
	maxKnownUploads = 4096
	maxKnownParts   = 200_000
)

// uploadSums remembers the checksums of the parts of uploads in progress, which no
// Store keeps. It may be used concurrently.
type uploadSums struct {
	mu    sync.Mutex
	byID  map[completedUpload]*uploadSum
	order []completedUpload
	parts int
}

// uploadSum describes the checksums of one upload: the algorithm of its parts' checksums, "" if the client did not
// say, and the kind of checksum of the whole.
type uploadSum struct {
	checksum checksum.Algorithm
	kind     string
	parts    map[int]partSum
}

// partSum is the checksum of the part with that ETag.
type partSum struct {
	etag     string
	checksum checksum.Algorithm
	sum      []byte
}

func (p partSum) value() string { return base64.StdEncoding.EncodeToString(p.sum) }

// begin begins to record the checksums of a multipart upload.
func (u *uploadSums) begin(id completedUpload, c checksum.Algorithm, kind string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byID == nil {
		u.byID = make(map[completedUpload]*uploadSum)
	}
	id.path = objectstore.Path(strings.Clone(string(id.path))) // a substring would keep the whole request line in memory
	u.byID[id] = &uploadSum{checksum: c, kind: kind, parts: make(map[int]partSum)}
	u.order = append(u.order, id)
	u.trim()
}

// trim forgets the oldest uploads while there are too many. The caller holds mu.
func (u *uploadSums) trim() {
	for len(u.order) > 0 && (len(u.byID) > maxKnownUploads || u.parts > maxKnownParts || u.byID[u.order[0]] == nil) {
		oldest := u.order[0]
		u.order = u.order[1:]
		if known := u.byID[oldest]; known != nil {
			u.parts -= len(known.parts)
			delete(u.byID, oldest)
		}
	}
	if len(u.order) > 2*len(u.byID) { // most have ended, behind one that was abandoned
		u.order = slices.DeleteFunc(u.order, func(id completedUpload) bool { return u.byID[id] == nil })
	}
}

// get returns what is known of an upload: its checksum and kind, and its parts.
func (u *uploadSums) get(id completedUpload) (c checksum.Algorithm, kind string, parts map[int]partSum) {
	u.mu.Lock()
	defer u.mu.Unlock()
	known := u.byID[id]
	if known == nil {
		return "", "", nil
	}
	parts = make(map[int]partSum, len(known.parts))
	maps.Copy(parts, known.parts)
	return known.checksum, known.kind, parts
}

// algorithmOf returns the checksum that the parts of an upload come with, and the kind of
// the whole object's checksum.
func (u *uploadSums) algorithmOf(id completedUpload) (c checksum.Algorithm, kind string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if known := u.byID[id]; known != nil {
		return known.checksum, known.kind
	}
	return "", ""
}

// add remembers the checksum of a part.
func (u *uploadSums) add(id completedUpload, number int, part partSum) {
	u.mu.Lock()
	defer u.mu.Unlock()
	known := u.byID[id]
	if known == nil {
		return
	}
	if _, again := known.parts[number]; !again {
		u.parts++
	}
	known.parts[number] = part
	u.trim()
}

// end forgets the checksums of a multipart upload.
func (u *uploadSums) end(id completedUpload) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if known := u.byID[id]; known != nil {
		u.parts -= len(known.parts)
		delete(u.byID, id)
	}
	u.trim()
}

// combineChecksums returns the checksum of the object that the parts make, in the form of
// a header; false if a part's is unknown, or they can't be combined.
func combineChecksums(c checksum.Algorithm, kind string, parts []objectstore.Part, sums map[int]partSum) (string, bool) {
	all, sizes := make([][]byte, len(parts)), make([]int64, len(parts))
	for i, part := range parts {
		known, ok := sums[part.Number]
		if !ok || known.checksum != c || known.etag != part.ETag {
			return "", false
		}
		all[i], sizes[i] = known.sum, part.Size
	}
	if kind == fullObject {
		sum, ok := c.Combine(all, sizes)
		return base64.StdEncoding.EncodeToString(sum), ok
	}
	h := c.New()
	for _, sum := range all {
		h.Write(sum)
	}
	return base64.StdEncoding.EncodeToString(h.Sum(nil)) + "-" + strconv.Itoa(len(parts)), true
}

// checksumKindOf returns the kind of a checksum, judging by its value.
func checksumKindOf(value string) string {
	if strings.Contains(value, "-") {
		return composite
	}
	return fullObject
}

// encodePartSizes encodes the sizes of the parts, equal ones together: "3*5242880,17".
// It is "" when that would be long.
func encodePartSizes(parts []objectstore.Part) string {
	var b strings.Builder
	for i := 0; i < len(parts); {
		n := 1
		for i+n < len(parts) && parts[i+n].Size == parts[i].Size {
			n++
		}
		if i > 0 {
			b.WriteByte(',')
		}
		if n > 1 {
			b.WriteString(strconv.Itoa(n) + "*")
		}
		b.WriteString(strconv.FormatInt(parts[i].Size, 10))
		if i += n; b.Len() > maxSizesText {
			return ""
		}
	}
	return b.String()
}

// maxSizesText bounds the list of part sizes in an object's metadata, in bytes.
const maxSizesText = 2 << 10

// partRange returns the range of a part from an object's encoded part sizes, and how many parts
// there are; false when it does not have that part.
func partRange(text string, number int) (start, end int64, count int, ok bool) {
	var at int64
	for item := range strings.SplitSeq(text, ",") {
		n, size := int64(1), item
		if times, each, many := strings.Cut(item, "*"); many {
			n, _ = parseDigits(times)
			size = each
		}
		bytes, valid := parseDigits(size)
		if !valid || n < 1 || n > objectstore.MaxParts {
			return 0, 0, 0, false
		}
		if number > count && int64(number) <= int64(count)+n {
			start = at + int64(number-count-1)*bytes
			end, ok = start+bytes, true
		}
		count += int(n)
		at += n * bytes
	}
	return start, end, count, ok
}

// objectSum is the checksum of an object that was uploaded in parts; the zero value
// says that there is none.
type objectSum struct {
	checksum checksum.Algorithm
	value    string
	parts    string // see encodePartChecksums
}

// text encodes the checksum for an object's metadata. storedChecksum decodes it.
func (s objectSum) text() string { return string(s.checksum) + " " + s.value }

// metadata returns the reserved metadata that records an object's checksum and parts.
func (s objectSum) metadata(parts []objectstore.Part) map[string]string {
	kept := make(map[string]string, 2)
	if s.value != "" {
		kept[reservedChecksum] = s.text()
	}
	if sizes := encodePartSizes(parts); sizes != "" {
		kept[reservedParts] = sizes
		if s.parts != "" {
			kept[reservedPartSums] = s.parts
		}
	}
	return kept
}

// checkObjectChecksum compares the checksums that a completion names, of parts and of the whole,
// with those of what was uploaded. A checksum that can't be compared, since this
// endpoint was started after the parts were uploaded or they came without that
// checksum, is refused: the client asked for the comparison.
func (x multipartOps) checkObjectChecksum(id completedUpload, named []namedPart, parts []objectstore.Part, promised objectSum) (sum objectSum, err error) {
	c, kind, sums := x.h.sums.get(id)
	for _, part := range named {
		known, ok := sums[part.Number]
		switch {
		case part.checksum == "" && c != "" && kind == composite:
			return sum, s3err.PartChecksumMissing.New(strings.ToLower(string(c)), part.Number)
		case part.checksum == "":
		case c != "" && part.checksum != c:
			return sum, s3err.PartChecksumMismatch.New(strings.ToLower(string(part.checksum)), part.Number)
		case ok && (known.checksum != part.checksum || known.value() != part.value):
			return sum, s3err.InvalidPart.New().With("UploadId", id.id).With("PartNumber", strconv.Itoa(part.Number)).With("ETag", part.ETag)
		}
	}
	if given := strings.ToUpper(x.header("X-Amz-Checksum-Type")); given != "" {
		switch {
		case given != fullObject && given != composite:
			return sum, s3err.ChecksumHeaderInvalid.New("x-amz-checksum-type")
		case c != "" && given != kind:
			return sum, s3err.ChecksumModeMismatch.New(kind)
		}
	}
	digest, count, counted := strings.Cut(promised.value, "-")
	if composed, ok := combineChecksums(c, kind, parts, sums); ok && kind == composite && !counted && promised.checksum == c && composed == digest+"-"+strconv.Itoa(len(parts)) {
		// minio-go leaves the number of parts out.
		promised.value, counted, count = composed, true, strconv.Itoa(len(parts))
	}
	switch {
	case promised.value == "":
	case promised.checksum == c && checksumKindOf(promised.value) != kind:
		return sum, s3err.ChecksumMismatch.New(c)
	case counted && count != strconv.Itoa(len(parts)):
		return sum, s3err.ChecksumHeaderInvalid.New(promised.checksum.Header())
	case c != "" && promised.checksum != c:
		return sum, s3err.ChecksumTypeMismatch.New(c, promised.checksum)
	default:
		c, kind = promised.checksum, checksumKindOf(promised.value)
	}
	if c == "" {
		return sum, nil
	}
	value, ok := combineChecksums(c, kind, parts, sums)
	switch {
	case promised.value != "" && !ok:
		return sum, s3err.ChecksumUnverifiable.New(c, c)
	case promised.value != "" && value != promised.value:
		return sum, s3err.ChecksumMismatch.New(c)
	case !ok:
		return sum, nil
	}
	return objectSum{c, value, encodePartChecksums(c, parts, sums)}, nil
}

// declaredObjectChecksum reads the checksum of the whole object from a completion's headers.
func (q *request) declaredObjectChecksum() (sum objectSum, err error) {
	for _, c := range checksum.Algorithms() {
		value, ok := q.lookupHeader(c.Header())
		if !ok {
			continue
		}
		if sum.value != "" {
			return sum, s3err.ChecksumTwice.New()
		}
		digest, _, _ := strings.Cut(value, "-")
		if _, ok := c.Decode(digest); !ok {
			return sum, s3err.ChecksumHeaderInvalid.New(c.Header())
		}
		sum = objectSum{checksum: c, value: value}
	}
	return sum, nil
}

// maxSumsText bounds the checksums of an object's parts in its metadata, in bytes: enough for
// 10,000 CRC32s, or 1,500 SHA-256s.
const maxSumsText = 64 << 10

// encodePartChecksums encodes the checksums of parts: the algorithm, and all their bytes in base64. It is
// "" when one is unknown, or that would be long.
func encodePartChecksums(c checksum.Algorithm, parts []objectstore.Part, sums map[int]partSum) string {
	var all []byte
	for _, part := range parts {
		known := sums[part.Number]
		if c == "" || known.checksum != c || known.etag != part.ETag {
			return ""
		}
		all = append(all, known.sum...)
	}
	if base64.StdEncoding.EncodedLen(len(all)) > maxSumsText {
		return ""
	}
	return string(c) + " " + base64.StdEncoding.EncodeToString(all)
}

// storedParts is what is kept of the parts that an object was uploaded in.
type storedParts struct {
	sizes    string // see encodePartSizes
	count    int    // 0 if the parts are not known
	checksum checksum.Algorithm
	sums     []byte // empty if the parts' checksums are not known
}

func partsOf(a objectstore.Attributes) storedParts {
	p := storedParts{sizes: a.Metadata[reservedParts]}
	_, _, p.count, _ = partRange(p.sizes, 1)
	name, text, _ := strings.Cut(a.Metadata[reservedPartSums], " ")
	c, ok := checksum.Parse(name)
	if sums, err := base64.StdEncoding.DecodeString(text); ok && err == nil && len(sums) == p.count*c.New().Size() {
		p.checksum, p.sums = c, sums
	}
	return p
}

// sum returns the checksum of a part, the first being 1, or "".
func (p storedParts) sum(number int) string {
	if len(p.sums) == 0 || number > p.count {
		return ""
	}
	size := len(p.sums) / p.count
	return base64.StdEncoding.EncodeToString(p.sums[(number-1)*size:][:size])
}

// objectParts returns the page of parts that GetObjectAttributes asks for, nil if the object has none.
func (q *request) objectParts(a objectstore.Attributes) (*document.ObjectParts, error) {
	p := partsOf(a)
	d := &document.ObjectParts{PartsCount: p.count, MaxParts: maxKeys}
	if text := q.header("X-Amz-Max-Parts"); text != "" {
		n, ok := parseDigits(text)
		if !ok {
			return nil, s3err.LimitInvalid.New(text).Argument("x-amz-max-parts", text)
		}
		d.MaxParts = int(min(n, maxKeys))
	}
	if text := q.header("X-Amz-Part-Number-Marker"); text != "" {
		n, err := strconv.ParseUint(text, 10, 30)
		if err != nil {
			return nil, s3err.PartMarkerInvalid.New(text).Argument("x-amz-part-number-marker", text)
		}
		d.PartNumberMarker = int(n)
	}
	if p.count == 0 {
		return nil, nil
	}
	for number := d.PartNumberMarker + 1; number <= min(p.count, d.PartNumberMarker+d.MaxParts); number++ {
		start, end, _, _ := partRange(p.sizes, number)
		part := document.ObjectPart{PartNumber: number, Size: end - start}
		if sum := p.sum(number); sum != "" {
			part.Checksum = document.NewElement(p.checksum.Element(), sum)
		}
		d.Part = append(d.Part, part)
	}
	d.NextPartNumberMarker = d.PartNumberMarker + len(d.Part)
	d.IsTruncated = d.NextPartNumberMarker < p.count
	return d, nil
}
