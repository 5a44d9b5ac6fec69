package dbstore

import (
	"context"
	"crypto/md5" //nolint:gosec // what S3 clients compare
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"hash"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/stardustdb/stardust"
	fileattributes "github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/objectstore"
)

// kept is an object's metadata as stored in database attributes; see
// docs/reference/attributes.md. Null and empty ones are removed.
type kept struct {
	HTTP     *http             `json:"stardust/http"`
	Metadata map[string]string `json:"stardust/metadata"`
	Tags     map[string]string `json:"stardust/tags"`
}

// written is what a write gives a file.
type written struct {
	kept
	ETag   *keptETag       `json:"object-store/etag"`
	Folder json.RawMessage `json:"object-store/folder,omitempty"`
}

type http struct {
	ContentType        string `json:"contentType,omitempty"`
	ContentEncoding    string `json:"contentEncoding,omitempty"`
	ContentDisposition string `json:"contentDisposition,omitempty"`
	ContentLanguage    string `json:"contentLanguage,omitempty"`
	CacheControl       string `json:"cacheControl,omitempty"`
}

// checkText refuses what JSON would not keep as it is.
func checkText(a objectstore.Attributes, tags map[string]string) error {
	texts := []string{a.ContentType, a.ContentEncoding, a.ContentDisposition, a.ContentLanguage, a.CacheControl}
	for _, m := range []map[string]string{a.Metadata, tags} {
		for name, value := range m {
			texts = append(texts, name, value)
		}
	}
	for _, text := range texts {
		if !utf8.ValidString(text) {
			return fmt.Errorf("%w: the metadata %.64q is not UTF-8", objectstore.ErrInvalidOption, text)
		}
	}
	return nil
}

// toWrite returns attributes, tags and ETag as a write stores them: missing ones are null, so
// that none of the old object's stay. It differs each time, or writing the same again would
// make no version and leave the time.
func toWrite(a objectstore.Attributes, tags map[string]string, etag keptETag) written {
	a = a.Clone()
	k := kept{Metadata: a.Metadata, Tags: tags}
	h := http{a.ContentType, a.ContentEncoding, a.ContentDisposition, a.ContentLanguage, a.CacheControl}
	if h != (http{}) {
		k.HTTP = &h
	}
	if len(k.Metadata) == 0 {
		k.Metadata = nil
	}
	if len(k.Tags) == 0 {
		k.Tags = nil
	}
	etag.Write = rand.Text()[:writeDigits]
	return written{kept: k, ETag: &etag}
}

// document returns members as the database takes them.
func document(members any) (*stardust.Document, error) {
	text, err := json.Marshal(members)
	if err != nil {
		return nil, err
	}
	return stardust.Parse(text, stardust.JSON)
}

// replace gives a node attributes in place of those of their names, unless it has changed
// since tree had the record.
func (s *Store) replace(ctx context.Context, tree stardust.Tree, r stardust.Record, members any) error {
	text, err := json.Marshal(members)
	var patch map[string]any
	if err == nil {
		err = json.Unmarshal(text, &patch)
	}
	if err != nil {
		return err
	}
	for name, value := range patch {
		object, ok := value.(map[string]any)
		if !ok {
			continue
		}
		old, _, err := attribute(tree, r.Entity, name)
		if err != nil {
			return err
		}
		for member := range old.Members() { // a patch would merge them
			if _, stays := object[member]; !stays {
				object[member] = nil
			}
		}
	}
	d, err := document(patch)
	if err == nil {
		_, err = s.db.PatchContext(ctx, r.Entity, d, r.Revision)
	}
	return err
}

// attribute reads one attribute of a node; false when it has none of that name.
func attribute(tree stardust.Tree, entity int64, name string) (value stardust.Value, ok bool, err error) {
	d, err := tree.Attributes(entity)
	if err != nil {
		return value, false, err
	}
	all, err := d.Root()
	if err != nil {
		return value, false, err
	}
	value, ok = all.Member(name)
	return value, ok, nil
}

// attributes reads a record's stored attributes and tags.
func attributes(tree stardust.Tree, r stardust.Record) (a objectstore.Attributes, tags map[string]string, err error) {
	d, err := tree.Attributes(r.Entity)
	if err != nil {
		return a, nil, err
	}
	text, err := d.JSON()
	if err != nil {
		return a, nil, err
	}
	var k kept
	if json.Unmarshal(text, &k) != nil {
		return a, nil, nil // another program's attribute of another form
	}
	a.Metadata = k.Metadata
	if h := k.HTTP; h != nil {
		a.ContentType, a.ContentEncoding, a.ContentDisposition = h.ContentType, h.ContentEncoding, h.ContentDisposition
		a.ContentLanguage, a.CacheControl = h.ContentLanguage, h.CacheControl
	}
	return a, k.Tags, nil
}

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

// Tags implements objectstore.TagReader.
func (s *Store) Tags(ctx context.Context, path objectstore.Path) (map[string]string, error) {
	_, tags, err := s.get(ctx, path, &objectstore.GetOptions{Head: true}, s.at)
	return tags, s.fail(objectstore.OpTags, path, err)
}

// GetTagged implements s3.TagStore.
func (s *Store) GetTagged(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, map[string]string, error) {
	result, tags, err := s.get(ctx, path, options, s.lastTagged)
	return result, tags, s.fail(objectstore.OpGet, path, err)
}

// lastTagged is at, but of the records that tagging made of one version, it returns the last.
func (s *Store) lastTagged(ctx context.Context, path objectstore.Path, version string) (stardust.Tree, stardust.Record, error) {
	tree, record, err := s.at(ctx, path, version)
	if err != nil || version == "" {
		return tree, record, err
	}
	history, err := s.db.Tree().WithContext(ctx).History(record.Entity)
	for _, later := range history {
		if later.Revision <= record.Revision {
			continue
		}
		then, err := s.db.KeptFrom(later.Revision)
		if err != nil || later.Parent != record.Parent || later.Name != record.Name || !hasVersion(then.Tree(), later.Record, version) {
			return tree, record, err
		}
		tree, record = then.Tree().WithContext(ctx), later.Record
	}
	return tree, record, err
}

// SetTags implements s3.TagStore, as one commit.
func (s *Store) SetTags(ctx context.Context, path objectstore.Path, tags map[string]string) (version string, err error) {
	if len(tags) == 0 {
		tags = nil
	}
	err = check(ctx, path)
	if err == nil {
		err = s.db.RetryInTurn(ctx, func(ctx context.Context) (_ bool, err error) {
			version, err = s.setTags(ctx, path, tags)
			return isStale(err), err
		})
	}
	return version, s.fail(objectstore.OpTags, path, err)
}

func (s *Store) setTags(ctx context.Context, path objectstore.Path, tags map[string]string) (version string, err error) {
	tree, record, err := s.at(ctx, path, "")
	if err != nil {
		return "", err
	}
	meta, err := s.meta(tree, path, record)
	if err != nil {
		return "", err
	}
	members := map[string]any{
		"stardust/tags": tags,
		attributeETag:   keptETag{ETag: meta.ETag, SHA256: record.Digest.String(), Version: meta.Version, Time: meta.LastModified},
	}
	if isFolder(path) {
		members[attributeFolder] = true // or a child would hide it, and its tags
	}
	return meta.Version, s.replace(ctx, tree, record, members)
}
