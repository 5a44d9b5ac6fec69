package dbstore

import (
	"crypto/md5" //nolint:gosec // what S3 clients compare
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
)

// attributeETag holds a [keptETag].
const attributeETag = "object-store/etag"

// keptETag is an ETag and the content that it stands for. Other writers leave the attribute
// as it is, so it counts only while the file has that content.
type keptETag struct {
	ETag   string `json:"etag"`
	SHA256 string `json:"sha256"`
	// Version and Time are those of an earlier version that became the object again.
	Version string    `json:"version,omitempty"`
	Time    time.Time `json:"time,omitzero"`
}

// etagDigits is how many bytes of its digest a derived ETag shows.
const etagDigits = 16

// derivedETag is the ETag of a version that has none kept: what it holds, and which commit
// made it. The hyphen tells S3 clients that it is no MD5.
func derivedETag(r stardust.Record) string {
	return hex.EncodeToString(r.Digest[:etagDigits]) + "-" + strconv.FormatInt(r.Revision, 10)
}

// identify returns a record with its ETag and version id, given a tree that has it.
func identify(tree stardust.Tree, r stardust.Record) (object, error) {
	o := object{Record: r, etag: derivedETag(r), version: versionOf(r)}
	if r.Kind != stardust.KindFile {
		return o, nil
	}
	kept, _, err := attribute(tree, r.Entity, attributeETag)
	text := func(name string) string {
		member, _ := kept.Member(name)
		text, _ := member.Text()
		return text
	}
	// Anybody who writes attributes can put anything there, and it goes into headers.
	if etag := text("etag"); text("sha256") == r.Digest.String() && etag != "" && strings.Trim(etag, "0123456789abcdef-") == "" {
		o.etag = etag
		if at, err := time.Parse(time.RFC3339Nano, text("time")); err == nil && isVersionID(text("version")) {
			o.version, o.modified = text("version"), at
		}
	}
	return o, err
}

// etagWriter finds the kept ETag of the bytes that are written to it.
type etagWriter struct{ md5, sha256 hash.Hash }

func newETagWriter() *etagWriter { return &etagWriter{md5.New(), sha256.New()} } //nolint:gosec // see the import

func (w *etagWriter) Write(p []byte) (int, error) {
	w.md5.Write(p)
	return w.sha256.Write(p)
}

func (w *etagWriter) etag() *keptETag {
	return &keptETag{ETag: hex.EncodeToString(w.md5.Sum(nil)), SHA256: hex.EncodeToString(w.sha256.Sum(nil))}
}
