package local

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/stardustdb/stardust/objectstore"
)

// metaFormat is the version of the .meta files that this package writes.
const metaFormat = 1

// MaxMetaSize is the size in bytes of the largest .meta file that is read. It is enough for the block checksums of
// a 100 TB object.
const MaxMetaSize int64 = 8 << 30

// Metadata is the description of an object that its .meta file stores.
type Metadata struct {
	Size       int64
	Modified   time.Time
	ETag       string
	Version    string
	Attributes objectstore.Attributes
	Headers    objectstore.S3Headers
	// BlockSums has the CRC32C of each block of the object. It is nil if they are unknown.
	BlockSums []uint32
	// Sums has the piece checksums of a copy that is about to be installed. Install derives BlockSums from them.
	Sums *Sums
}

// metaDocument is the JSON content of a .meta file. The file's own checksum is appended as the last JSON member. It
// covers all bytes before the comma that precedes that member.
type metaDocument struct {
	Format       int                     `json:"format"`
	Path         string                  `json:"path"`
	Size         int64                   `json:"size"`
	LastModified time.Time               `json:"last_modified"`
	ETag         string                  `json:"etag,omitempty"`
	Version      string                  `json:"version,omitempty"`
	Attributes   *objectstore.Attributes `json:"attributes,omitempty"`
	Headers      string                  `json:"s3_headers,omitempty"`
	// BytesAsRunes is true if the ETag, version, attributes or headers are not valid UTF-8. Each byte of all those
	// strings is then written as the rune with the same value.
	BytesAsRunes bool   `json:"bytes_as_runes,omitempty"`
	BlockSize    int    `json:"block_size,omitempty"`
	BlockCRC32C  string `json:"block_crc32c,omitempty"`
}

const (
	metaTailStart = `,"crc32c":"`
	metaTailEnd   = "\"}\n"
	metaTailSize  = len(metaTailStart) + 8 + len(metaTailEnd)
)

// encodeMeta returns the contents of a .meta file.
func encodeMeta(path objectstore.Path, md Metadata) ([]byte, error) {
	doc := metaDocument{
		Format: metaFormat, Path: string(path), Size: md.Size, LastModified: md.Modified.UTC(),
		ETag: md.ETag, Version: md.Version, Headers: string(md.Headers),
	}
	if !md.Attributes.Equal(objectstore.Attributes{}) {
		doc.Attributes = &md.Attributes
	}
	if !utf8.ValidString(joinRemoteStrings(md)) {
		doc.BytesAsRunes = true
		doc.mapStrings(bytesToRunes)
	}
	if len(md.BlockSums) > 0 {
		doc.BlockSize = BlockSize
		raw := make([]byte, 0, 4*len(md.BlockSums))
		for _, crc := range md.BlockSums {
			raw = binary.LittleEndian.AppendUint32(raw, crc)
		}
		doc.BlockCRC32C = base64.StdEncoding.EncodeToString(raw)
	}
	data, err := json.Marshal(doc)
	if err != nil {
		return nil, err
	}
	return appendMetaChecksum(data[:len(data)-1]), nil // strip the closing brace
}

// appendMetaChecksum completes a JSON document that lacks its closing brace, by appending the checksum member and
// the brace.
func appendMetaChecksum(data []byte) []byte {
	return fmt.Appendf(data, "%s%08x%s", metaTailStart, crc32.Checksum(data, Castagnoli()), metaTailEnd)
}

// DecodeMeta parses and verifies the contents of a .meta file. It ignores unknown JSON members, which later
// releases may add. It rejects anything else that encodeMeta would not have written.
func DecodeMeta(data []byte) (objectstore.Path, Metadata, error) {
	if len(data) < metaTailSize {
		return "", Metadata{}, errors.New("too short for a .meta file")
	}
	head, tail := data[:len(data)-metaTailSize], data[len(data)-metaTailSize:]
	want := fmt.Sprintf("%s%08x%s", metaTailStart, crc32.Checksum(head, Castagnoli()), metaTailEnd)
	if string(tail) != want {
		return "", Metadata{}, errors.New("the checksum does not match")
	}
	var doc metaDocument
	if err := json.Unmarshal(append(bytes.Clone(head), '}'), &doc); err != nil {
		return "", Metadata{}, err
	}
	if doc.Format != metaFormat {
		return "", Metadata{}, fmt.Errorf("format %d is not %d", doc.Format, metaFormat)
	}
	path, err := objectstore.KeyPath(doc.Path)
	if err != nil {
		return "", Metadata{}, err
	}
	if doc.Size < 0 {
		return "", Metadata{}, fmt.Errorf("size %d", doc.Size)
	}
	blocks, err := doc.decodeBlockSums()
	if err != nil {
		return "", Metadata{}, err
	}
	if doc.BytesAsRunes {
		doc.mapStrings(runesToBytes)
	}
	md := Metadata{
		Size: doc.Size, Modified: doc.LastModified, ETag: doc.ETag, Version: doc.Version, BlockSums: blocks,
		Headers: objectstore.S3Headers(doc.Headers),
	}
	if doc.Attributes != nil {
		md.Attributes = *doc.Attributes
	}
	return path, md, nil
}

func (d *metaDocument) decodeBlockSums() ([]uint32, error) {
	if d.BlockCRC32C == "" {
		return nil, nil
	}
	if d.BlockSize != BlockSize {
		return nil, fmt.Errorf("block size %d is not %d", d.BlockSize, BlockSize)
	}
	raw, err := base64.StdEncoding.DecodeString(d.BlockCRC32C)
	if err != nil {
		return nil, err
	}
	if int64(len(raw)) != 4*BlockCount(d.Size) {
		return nil, fmt.Errorf("%d bytes of block checksums for %d blocks", len(raw), BlockCount(d.Size))
	}
	blocks := make([]uint32, len(raw)/4)
	for i := range blocks {
		blocks[i] = binary.LittleEndian.Uint32(raw[4*i:])
	}
	return blocks, nil
}

// mapStrings applies f to every string that came from the remote.
func (d *metaDocument) mapStrings(f func(string) string) {
	d.ETag, d.Version, d.Headers = f(d.ETag), f(d.Version), f(d.Headers)
	if d.Attributes == nil {
		return
	}
	a := *d.Attributes
	for _, s := range []*string{&a.ContentType, &a.ContentEncoding, &a.ContentDisposition, &a.ContentLanguage, &a.CacheControl} {
		*s = f(*s)
	}
	old := a.Metadata
	a.Metadata = make(map[string]string, len(old))
	for key, value := range old {
		a.Metadata[f(key)] = f(value)
	}
	d.Attributes = &a
}

// joinRemoteStrings concatenates all strings in md that came from the remote, for one UTF-8 validity check.
func joinRemoteStrings(md Metadata) string {
	a := md.Attributes
	// Join with a separator, so that the ends of two invalid strings cannot combine into a valid rune.
	all := []string{md.ETag, md.Version, string(md.Headers), a.ContentType, a.ContentEncoding, a.ContentDisposition, a.ContentLanguage, a.CacheControl}
	for key, value := range maps.All(a.Metadata) {
		all = append(all, key, value)
	}
	return strings.Join(all, " ")
}

func bytesToRunes(s string) string {
	runes := make([]rune, len(s))
	for i := range len(s) {
		runes[i] = rune(s[i])
	}
	return string(runes)
}

func runesToBytes(s string) string {
	raw := make([]byte, 0, len(s))
	for _, r := range s {
		raw = append(raw, byte(r))
	}
	return string(raw)
}

// Castagnoli returns the CRC32C table. The standard library builds the table only once.
func Castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }
