package s3

import (
	"encoding/base64"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/gateway/s3/internal/checksum"
	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/gateway/s3/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// maxSumsText bounds the checksums of an object's parts in its metadata, in bytes: enough for
// 10,000 CRC32s, or 1,500 SHA-256s.
const maxSumsText = 64 << 10

// sumsText encodes the checksums of parts: the algorithm, and all their bytes in base64. It is
// "" when one is unknown, or that would be long.
func sumsText(c checksum.Algorithm, parts []objectstore.Part, sums map[int]partSum) string {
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
	sizes    string // see sizesText
	count    int    // 0 if they are not known
	checksum checksum.Algorithm
	sums     []byte // empty if they are not known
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
