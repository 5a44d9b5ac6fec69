package s3

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/internal/gateway/s3store"
	"github.com/stardustdb/stardust/objectstore"
)

const (
	maxTags     = 10
	maxTagKey   = 128 // characters
	maxTagValue = 256
)

// headerTags reads the tags of a write from the x-amz-tagging header, in the
// form of a query.
func (q *request) headerTags() (map[string]string, error) {
	header := q.header("X-Amz-Tagging")
	if header == "" {
		return nil, nil
	}
	values, err := url.ParseQuery(header)
	if err != nil {
		return nil, s3err.TagsUnreadable.New().Argument("x-amz-tagging", header)
	}
	tags := make(map[string]string, len(values))
	for key, value := range values {
		if len(value) != 1 || key == "" {
			return nil, s3err.TagsUnreadable.New().Argument("x-amz-tagging", header)
		}
		tags[key] = value[0]
	}
	return tags, checkTags(tags)
}

func checkTags(tags map[string]string) error {
	if len(tags) > maxTags {
		return s3err.TooManyTags.New(maxTags)
	}
	return checkTagTexts(tags)
}

// checkTagTexts refuses the keys and values that S3 refuses.
func checkTagTexts(tags map[string]string) error {
	for key, value := range tags {
		switch {
		case key == "" || utf8.RuneCountInString(key) > maxTagKey || strings.ContainsFunc(key, isInvalidInTag) || strings.HasPrefix(key, "aws:"):
			return s3err.TagKeyInvalid.New()
		case utf8.RuneCountInString(value) > maxTagValue || strings.ContainsFunc(value, isInvalidInTag):
			return s3err.TagValueInvalid.New()
		}
	}
	return nil
}

// isInvalidInTag reports whether S3 refuses a character in tags.
func isInvalidInTag(c rune) bool {
	switch {
	case c >= 0x80 && c != utf8.RuneError, 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9':
		return false
	}
	return !strings.ContainsRune(" +-=._:/@", c)
}

// tagsOf returns an object's tags, or an error where the Store has none.
func (x *exchange) tagsOf(b *bucket, path objectstore.Path) (map[string]string, error) {
	reader, ok := b.store.(objectstore.TagReader)
	if !ok {
		return nil, fmt.Errorf("%w: tags", objectstore.ErrUnsupported)
	}
	return reader.Tags(x.r.Context(), path)
}

// tagOps serves the operations on an object's tags.
type tagOps struct{ *exchange }

// get serves GetObjectTagging.
func (x tagOps) get() error {
	tags, err := x.read()
	if err != nil {
		return err
	}
	return x.writeDocument(http.StatusOK, taggingOf(tags))
}

// taggingOf returns the document of some tags.
func taggingOf(tags map[string]string) document.Tagging {
	var d document.Tagging
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		d.TagSet.Tag = append(d.TagSet.Tag, document.Tag{Key: key, Value: tags[key]})
	}
	return d
}

// read returns the tags of the version that the request is about.
func (x tagOps) read() (map[string]string, error) {
	if store, ok := x.bucket.store.(s3store.TagStore); ok {
		o := &objectstore.GetOptions{Head: true, Version: x.version(), Extensions: x.extensions()}
		result, tags, err := store.GetTagged(x.r.Context(), x.path, o)
		if err != nil {
			return nil, x.notFoundFailure(err, o)
		}
		x.w.Header().Set("X-Amz-Version-Id", result.Meta.Version)
		return tags, nil
	}
	if err := x.requireLatest(); err != nil {
		return nil, err
	}
	tags, err := x.tagsOf(x.bucket, x.path)
	if errors.Is(err, objectstore.ErrUnsupported) {
		// If the Store has no tag support, report none: clients that copy ask for them.
		_, err = x.stat()
	}
	return tags, err
}

// put serves PutObjectTagging.
func (x tagOps) put() error {
	tags := make(map[string]string)
	if err := x.readDocument("Tagging", false, tagElementReader(tags)); err != nil {
		return err
	}
	if err := checkTags(tags); err != nil {
		return err
	}
	if err := x.set(tags); err != nil {
		return err
	}
	x.writeEmpty()
	return nil
}

// parseTagging reads a document of tags.
func parseTagging(r io.Reader) (map[string]string, error) {
	tags := make(map[string]string)
	if err := parseDocument(r, "Tagging", tagElementReader(tags)); err != nil {
		return nil, err
	}
	return tags, checkTags(tags)
}

// tagElementReader reads the elements of a document of tags.
func tagElementReader(tags map[string]string) func(xmlChild) error {
	return func(c xmlChild) error {
		if c.name() != "TagSet" {
			return errors.New("an element other than TagSet")
		}
		return readTagSet(c, tags)
	}
}

// readTagSet adds to tags those that an element has as its children.
func readTagSet(c xmlChild, tags map[string]string) error {
	var set struct {
		Tag []struct{ Key, Value *string }
	}
	err := c.decode(&set)
	if err != nil {
		return err
	}
	for _, tag := range set.Tag {
		if tag.Key == nil || tag.Value == nil {
			return errors.New("a Tag without Key and Value")
		}
		_, twice := tags[*tag.Key]
		if twice {
			return s3err.TagTwice.New()
		}
		tags[*tag.Key] = *tag.Value
	}
	return nil
}

// delete serves DeleteObjectTagging.
func (x tagOps) delete() error {
	if err := x.set(nil); err != nil {
		return err
	}
	x.writeStatus(http.StatusNoContent)
	return nil
}

// set replaces an object's tags. Most Stores take tags only with a write, so the object is
// written again over the version that was read: a write in between is not lost but
// makes this one fail.
func (x tagOps) set(tags map[string]string) error {
	if err := x.requireLatest(); err != nil {
		return err
	}
	if store, ok := x.bucket.store.(s3store.TagStore); ok {
		version, err := store.SetTags(x.r.Context(), x.path, tags)
		if err == nil {
			x.w.Header().Set("X-Amz-Version-Id", version)
		}
		return err
	}
	if _, err := x.tagsOf(x.bucket, x.path); err != nil {
		return err
	}
	ctx, extensions := x.r.Context(), x.extensions()
	result, err := x.bucket.store.Get(ctx, x.path, &objectstore.GetOptions{Extensions: extensions})
	if err != nil {
		return err
	}
	defer result.Body.Close()
	_, err = x.bucket.store.Put(ctx, x.path, bodyForCopy(result.Body, result.Meta.Size), &objectstore.PutOptions{
		Mode:          objectstore.Update,
		UpdateVersion: objectstore.UpdateVersion{ETag: result.Meta.ETag, Version: result.Meta.Version},
		Attributes:    result.Attributes,
		Tags:          tags,
		Extensions:    extensions,
	})
	if errors.Is(err, objectstore.ErrPrecondition) {
		return s3err.OperationAborted.Wrap(err)
	}
	return err
}

// maxBucketTags is the most tags that S3 allows on a bucket.
const maxBucketTags = 50

// getTags serves GetBucketTagging.
func (x settingOps) getTags() error {
	if x.options.LoadTags == nil {
		return s3err.NoSuchTagSet.New()
	}
	text, err := x.options.LoadTags(x.context(), x.bucketName)
	if err != nil {
		return err
	}
	if text == nil {
		return s3err.NoSuchTagSet.New()
	}
	tags := make(map[string]string)
	err = parseDocument(bytes.NewReader(text), "Tagging", tagElementReader(tags))
	if err != nil {
		return s3err.InternalError.Wrap(err) // the stored document is at fault, not the client's
	}
	return x.writeDocument(http.StatusOK, taggingOf(tags))
}

// putTags serves PutBucketTagging.
func (x settingOps) putTags() error {
	tags := make(map[string]string)
	err := x.readDocument("Tagging", false, tagElementReader(tags))
	if err != nil {
		return err
	}
	return x.replaceTags(tags)
}

// deleteTags serves DeleteBucketTagging.
func (x settingOps) deleteTags() error { return x.replaceTags(nil) }

func (x settingOps) replaceTags(tags map[string]string) error {
	err := x.checkBucketTags(tags)
	if err == nil {
		err = x.saveBucketTags(tags)
	}
	if err != nil {
		return err
	}
	x.writeStatus(http.StatusNoContent)
	return nil
}

// checkBucketTags refuses tags that S3 refuses, and all tags if the endpoint cannot store them.
func (q *request) checkBucketTags(tags map[string]string) error {
	switch {
	case q.options.SaveTags == nil:
		return s3err.OperationNotImplemented.New("tags of buckets")
	case len(tags) > maxBucketTags:
		return s3err.TooManyBucketTags.New(maxBucketTags)
	}
	return checkTagTexts(tags)
}

// saveBucketTags replaces the tags of the request's bucket by tags that checkBucketTags has accepted.
func (q *request) saveBucketTags(tags map[string]string) error {
	if len(tags) == 0 {
		return q.options.SaveTags(q.context(), q.bucketName, nil)
	}
	text, err := xml.Marshal(taggingOf(tags))
	if err != nil {
		return err
	}
	return q.options.SaveTags(q.context(), q.bucketName, text)
}
