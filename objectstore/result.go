package objectstore

import (
	"cmp"
	"io"
	"maps"
	"os"
	"strings"
	"time"
)

// Attributes describe an object's content. They are stored with it and come
// back with it. User metadata keys are lower case.
type Attributes struct {
	ContentType        string            `json:"content_type,omitempty"`
	ContentEncoding    string            `json:"content_encoding,omitempty"`
	ContentDisposition string            `json:"content_disposition,omitempty"`
	ContentLanguage    string            `json:"content_language,omitempty"`
	CacheControl       string            `json:"cache_control,omitempty"`
	Metadata           map[string]string `json:"metadata,omitempty"`
}

// Clone returns a copy that shares no memory with a, its metadata keys in lower
// case.
func (a Attributes) Clone() Attributes {
	if a.Metadata == nil {
		return a
	}
	metadata := make(map[string]string, len(a.Metadata))
	for key, value := range a.Metadata {
		metadata[strings.ToLower(key)] = value
	}
	a.Metadata = metadata
	return a
}

// Equal reports whether a and b are the same. Metadata that is nil is the same as empty.
func (a Attributes) Equal(b Attributes) bool {
	return a.ContentType == b.ContentType && a.ContentEncoding == b.ContentEncoding &&
		a.ContentDisposition == b.ContentDisposition && a.ContentLanguage == b.ContentLanguage &&
		a.CacheControl == b.CacheControl && maps.Equal(a.Metadata, b.Metadata)
}

// WithMetadata returns a copy of a with more added to its metadata.
func (a Attributes) WithMetadata(more map[string]string) Attributes {
	if len(more) == 0 {
		return a
	}
	metadata := maps.Clone(a.Metadata)
	if metadata == nil {
		metadata = make(map[string]string, len(more))
	}
	maps.Copy(metadata, more)
	a.Metadata = metadata
	return a
}

// ObjectMeta describes a stored object.
type ObjectMeta struct {
	Path         Path
	Size         int64 // in bytes
	LastModified time.Time
	// ETag is an opaque token, without quotes, that changes when the object
	// does. Empty when the store has none.
	ETag string
	// Version is the version id, empty on stores that keep no versions.
	Version string
}

// GetResult is what Store.Get returns. The caller closes Body.
type GetResult struct {
	Meta       ObjectMeta
	Attributes Attributes
	// Start and End bound the bytes of Body within the object: [Start, End).
	Start, End int64
	// Body yields exactly End-Start bytes, or an error: never fewer and
	// io.EOF. Nil when only the metadata was asked for. It may be a
	// [FileBody].
	Body io.ReadCloser
	// CRC is the checksum that the store keeps of the whole object, for a caller who
	// puts the object together from several answers; Body itself fails at its end if it does
	// not match. It may be nil, and is with a range, and usually with Head.
	CRC *CRC
	// Headers are what else an S3 bucket says of the object.
	Headers S3Headers
}

// CRC is a checksum of all the bytes of an object.
type CRC struct {
	// Algorithm is "CRC32", "CRC32C" or "CRC64NVME".
	Algorithm string
	Sum       uint64
}

// A FileBody is a Body that comes from a local file, so that a server can have
// the kernel send it (sendfile).
type FileBody interface {
	io.ReadCloser
	// File returns the open file, whose offset stands at the first byte of
	// the body. The file belongs to the body alone until Close: no other
	// reader moves its offset. Read at most End-Start bytes from it.
	File() *os.File
}

// PutResult is what a write returns.
type PutResult struct {
	ETag    string
	Version string
	// Headers are those of the bucket's answer to a write with [S3Verbatim]. MoreHeaders says that
	// a read of the object may have others too.
	Headers     S3Headers
	MoreHeaders bool
}

// ListResult is what Store.ListWithDelimiter returns.
type ListResult struct {
	Objects []ObjectMeta
	// CommonPrefixes end in "/" and are sorted.
	CommonPrefixes []string
}

// Part names an uploaded part of a multipart upload.
type Part struct {
	Number int
	ETag   string
	Size   int64 // zero when unknown
	// LastModified is when the part was uploaded; set by ListParts only.
	LastModified time.Time
	// Headers are those of the bucket's answer to a part that the S3 endpoint has forwarded. The S3 driver names the
	// checksums among them when it completes the upload.
	Headers S3Headers
}

// MultipartUpload describes an upload in progress.
type MultipartUpload struct {
	Path      Path
	ID        string
	Initiated time.Time
}

// Compare orders uploads as [MultipartStore].ListMultiparts yields them: by path,
// then by time, then by id.
func (u MultipartUpload) Compare(v MultipartUpload) int {
	return cmp.Or(cmp.Compare(u.Path, v.Path), u.Initiated.Compare(v.Initiated), cmp.Compare(u.ID, v.ID))
}
