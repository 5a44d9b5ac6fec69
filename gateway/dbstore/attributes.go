package dbstore

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"unicode/utf8"

	"github.com/stardustdb/stardust"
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
