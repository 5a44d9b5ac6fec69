package s3

import (
	"bytes"
	"encoding/xml"
	"net/http"

	"github.com/stardustdb/stardust/gateway/s3/s3err"
)

// maxBucketTags is S3's limit.
const maxBucketTags = 50

// getTags serves GetBucketTagging.
func (x settings) getTags() error {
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
	err = parseDocument(bytes.NewReader(text), "Tagging", tagsInto(tags))
	if err != nil {
		return s3err.InternalError.Wrap(err) // the stored document is at fault, not the client's
	}
	return x.writeDocument(http.StatusOK, taggingOf(tags))
}

// putTags serves PutBucketTagging.
func (x settings) putTags() error {
	tags := make(map[string]string)
	err := x.readDocument("Tagging", false, tagsInto(tags))
	if err != nil {
		return err
	}
	return x.replaceTags(tags)
}

// deleteTags serves DeleteBucketTagging.
func (x settings) deleteTags() error { return x.replaceTags(nil) }

func (x settings) replaceTags(tags map[string]string) error {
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
