package s3

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/stardustdb/stardust/internal/store/s3pass"
	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/store/wire"
	"github.com/stardustdb/stardust/objectstore"
)

// Get implements objectstore.Store.
func (s *Store) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if options == nil {
		options = &objectstore.GetOptions{}
	}
	err := check(ctx, path)
	if err == nil && leadsAway(options.Version) {
		err = fmt.Errorf("%w: version %q", objectstore.ErrNotFound, options.Version)
	}
	if err == nil && options.Range != nil {
		// A range that is malformed whatever the object's size never reaches S3,
		// which would ignore it and send the whole object.
		_, _, err = options.Range.Resolve(math.MaxInt64)
	}
	if err != nil {
		return nil, s.fail(storeop.Get, path, err)
	}
	result, err := s.get(ctx, path, options)
	if err != nil {
		return nil, s.fail(storeop.Get, path, err)
	}
	return result, nil
}

// headObject sends a HEAD. Its refusal has no body to name a wrong key, an expired token or a wrong
// clock, so a GET then asks for the reason.
func (s *Store) headObject(ctx context.Context, input *s3.HeadObjectInput) (*s3.HeadObjectOutput, error) {
	output, err := s.client.HeadObject(ctx, input)
	status := statusOf(err)
	if status != http.StatusBadRequest && status != http.StatusForbidden {
		return output, err
	}
	got, reason := s.client.GetObject(ctx, &s3.GetObjectInput{Bucket: input.Bucket, Key: input.Key, VersionId: input.VersionId, Range: aws.String("bytes=0-0")})
	if reason == nil {
		_ = got.Body.Close()
	}
	if statusOf(reason) == status || otherRegion(reason) != "" {
		return nil, reason
	}
	return s.client.HeadObject(ctx, input) // the credentials may have been renewed meanwhile
}

// maxRaces bounds how often a read whose conditions need two requests starts
// over because the object was replaced between them.
const maxRaces = 10

func (s *Store) get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if !listsETags(options) {
		return s.getOrHead(ctx, path, options, options)
	}
	// S3 compares with one ETag only. So look first, decide here, and read exactly
	// that version.
	for race := 0; ; race++ {
		head, err := s.head(ctx, path, &objectstore.GetOptions{Version: options.Version}, options)
		if err != nil || options.Head {
			return head, err
		}
		pinned := *options
		pinned.IfMatch, pinned.IfNoneMatch = head.Meta.ETag, ""
		pinned.IfModifiedSince, pinned.IfUnmodifiedSince = time.Time{}, time.Time{}
		result, err := s.getOrHead(ctx, path, &pinned, options)
		if err == nil || race == maxRaces || !errors.Is(classify(err), objectstore.ErrPrecondition) {
			return result, err
		}
	}
}

// listsETags reports whether a condition is one that S3 does not have.
func listsETags(o *objectstore.GetOptions) bool {
	return strings.ContainsAny(o.IfMatch, "*,") || strings.ContainsAny(o.IfNoneMatch, "*,")
}

// getOrHead sends the conditions of sent, and checks those of wanted against
// the answer, in case the server ignored some.
func (s *Store) getOrHead(ctx context.Context, path objectstore.Path, sent, wanted *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if sent.Head {
		return s.head(ctx, path, sent, wanted)
	}
	input := &s3.GetObjectInput{
		Bucket: s.bucket, Key: key(path), VersionId: optional(sent.Version),
		IfMatch: etagOption(sent.IfMatch), IfNoneMatch: etagOption(sent.IfNoneMatch),
		IfModifiedSince: timeOption(sent.IfModifiedSince), IfUnmodifiedSince: lenient(sent.IfUnmodifiedSince),
	}
	var perCall []func(*s3.Options)
	if sent.Range != nil {
		input.Range = aws.String(sent.Range.String())
		// A checksum is one of the whole object.
		perCall = append(perCall, func(o *s3.Options) { o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired })
	} else {
		input.ChecksumMode = types.ChecksumModeEnabled
		perCall = append(perCall, withFastCRC64)
	}
	output, err := s.client.GetObject(ctx, input, perCall...)
	if err != nil {
		return nil, err
	}
	result, err := s.result(path, output, wanted)
	if err != nil {
		_ = output.Body.Close()
		return nil, err
	}
	return result, nil
}

// result makes a result of an answer, whatever the server made of the range.
func (s *Store) result(path objectstore.Path, output *s3.GetObjectOutput, wanted *objectstore.GetOptions) (*objectstore.GetResult, error) {
	answer := wire.Answer{Body: output.Body, Length: -1, ContentRange: aws.ToString(output.ContentRange)}
	if output.ContentLength != nil {
		answer.Length = *output.ContentLength
	}
	result, err := answer.Result(objectstore.ObjectMeta{
		Path: path, LastModified: aws.ToTime(output.LastModified), ETag: unquote(output.ETag), Version: aws.ToString(output.VersionId),
	}, wanted)
	if err != nil {
		return nil, err
	}
	header := headerOf(output.ResultMetadata)
	result.Headers = describe(header)
	if wanted.Range == nil {
		result.CRC = wholeCRC(header)
	}
	result.Attributes = attributesOf(headers{
		output.ContentType, output.ContentEncoding, output.ContentDisposition,
		output.ContentLanguage, output.CacheControl, output.Metadata,
	})
	return result, nil
}

func (s *Store) head(ctx context.Context, path objectstore.Path, sent, wanted *objectstore.GetOptions) (*objectstore.GetResult, error) {
	input := &s3.HeadObjectInput{
		Bucket: s.bucket, Key: key(path), VersionId: optional(sent.Version),
		IfMatch: etagOption(sent.IfMatch), IfNoneMatch: etagOption(sent.IfNoneMatch),
		IfModifiedSince: timeOption(sent.IfModifiedSince), IfUnmodifiedSince: lenient(sent.IfUnmodifiedSince),
	}
	if _, asked := objectstore.ExtensionOf[s3pass.AskChecksum](wanted.Extensions); asked {
		input.ChecksumMode = types.ChecksumModeEnabled
	}
	output, err := s.headObject(ctx, input)
	if err != nil {
		return nil, err
	}
	meta := objectstore.ObjectMeta{
		Path: path, Size: aws.ToInt64(output.ContentLength), LastModified: aws.ToTime(output.LastModified),
		ETag: unquote(output.ETag), Version: aws.ToString(output.VersionId),
	}
	if err := wanted.Check(meta); err != nil {
		return nil, err
	}
	start, end, err := wanted.Range.Resolve(meta.Size)
	if err != nil {
		return nil, err
	}
	header := headerOf(output.ResultMetadata)
	return &objectstore.GetResult{
		Meta: meta, Start: start, End: end, CRC: wholeCRC(header), Headers: describe(header),
		Attributes: attributesOf(headers{
			output.ContentType, output.ContentEncoding, output.ContentDisposition,
			output.ContentLanguage, output.CacheControl, output.Metadata,
		}),
	}, nil
}

// Tags implements objectstore.TagReader.
func (s *Store) Tags(ctx context.Context, path objectstore.Path) (map[string]string, error) {
	if err := check(ctx, path); err != nil {
		return nil, s.fail(storeop.Tags, path, err)
	}
	output, err := s.client.GetObjectTagging(ctx, &s3.GetObjectTaggingInput{Bucket: s.bucket, Key: key(path)})
	if err != nil {
		return nil, s.fail(storeop.Tags, path, err)
	}
	tags := make(map[string]string, len(output.TagSet))
	for _, tag := range output.TagSet {
		tags[aws.ToString(tag.Key)] = aws.ToString(tag.Value)
	}
	return tags, nil
}

func etagOption(etag string) *string {
	if etag == "" {
		return nil
	}
	return aws.String(quote(etag))
}

func timeOption(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}

// lenient returns the second after t. Dates in requests have whole seconds, and
// some servers compare them with times that have more: an object would count as
// modified after the very time that they report for it. The answer is checked
// against t itself.
func lenient(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	t = t.Truncate(time.Second).Add(time.Second)
	return &t
}
