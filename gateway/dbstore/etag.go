package dbstore

import (
	"crypto/md5" //nolint:gosec // what S3 clients compare
	"encoding/hex"
	"hash"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	fileattributes "github.com/stardustdb/stardust/internal/base/attributes"
)

// attributeETag holds a [keptETag].
const attributeETag = fileattributes.NameETag

// keptETag is an ETag and the content that it stands for. Other writers may leave the attribute
// as it is, so it counts only while the file has that content.
type keptETag struct {
	ETag   string `json:"etag,omitempty"`
	SHA256 string `json:"sha256,omitempty"`
	// Size stands in for SHA256, which is not known before parts are joined. New content removes it.
	Size *int64 `json:"size,omitempty"`
	// Write tells a write from an earlier one of the same content.
	Write string `json:"write,omitempty"`
	// Version and Time are those of an earlier record, which was tagged or became the object again.
	Version string    `json:"version,omitempty"`
	Time    time.Time `json:"time,omitzero"`
}

// writeDigits is the length of keptETag.Write.
const writeDigits = 8

// folderETag is the MD5 of no bytes.
const folderETag = "d41d8cd98f00b204e9800998ecf8427e"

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
	if r.Entity == 0 { // a delete marker
		return o, nil
	}
	if r.Kind == stardust.KindDirectory {
		o.etag = folderETag
	}
	kept, _, err := attribute(tree, r.Entity, attributeETag)
	text := func(name string) string {
		member, _ := kept.Member(name)
		text, _ := member.Text()
		return text
	}
	member, _ := kept.Member("size")
	size, sized := member.Int64()
	holds := text("sha256") == r.Digest.String() || sized && size == r.Size
	// Anybody who writes attributes can put anything there, and it goes into headers.
	if etag := text("etag"); holds && etag != "" && strings.Trim(etag, "0123456789abcdef-") == "" {
		o.etag = etag
		if at, err := time.Parse(time.RFC3339Nano, text("time")); err == nil && isVersionID(text("version")) {
			o.version, o.modified = text("version"), at
		}
	}
	return o, err
}

// partsETag is the ETag of an object in parts, as S3 makes it: the MD5 of theirs, and their number.
func partsETag(parts []part) string {
	all := newMD5()
	for _, p := range parts {
		all.Write(p.md5)
	}
	return hex.EncodeToString(all.Sum(nil)) + "-" + strconv.Itoa(len(parts))
}

func newMD5() hash.Hash { return md5.New() } //nolint:gosec // see the import
