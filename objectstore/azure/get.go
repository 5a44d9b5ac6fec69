package azure

import (
	"context"
	"errors"
	"math"
	"net/http"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"

	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/store/wire"
	"github.com/stardustdb/stardust/objectstore"
)

// maxRaces bounds how often a read that needs two requests starts over because
// the object was replaced between them.
const maxRaces = 10

// Get implements objectstore.Store, in one request; a range counted from the end
// takes two.
func (s *Store) Get(ctx context.Context, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	if options == nil {
		options = &objectstore.GetOptions{}
	}
	err := check(ctx, path)
	if err == nil && options.Range != nil {
		// A range that is malformed whatever the object's size is not sent.
		_, _, err = options.Range.Resolve(math.MaxInt64)
	}
	var client *blockblob.Client
	if err == nil {
		client, err = s.version(path, options.Version)
	}
	if err != nil {
		return nil, s.fail(storeop.Get, path, err)
	}
	result, err := get(ctx, client, path, options)
	if err != nil {
		return nil, s.fail(storeop.Get, path, err)
	}
	return result, nil
}

func (s *Store) version(path objectstore.Path, version string) (*blockblob.Client, error) {
	if version == "" {
		return s.blob(path), nil
	}
	return s.blob(path).WithVersionID(version)
}

func get(ctx context.Context, client *blockblob.Client, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	for race := 0; ; race++ {
		result, etag, err := getOnce(ctx, client, path, options)
		replaced := err != nil && etag != "" && errors.Is(classify(err), objectstore.ErrPrecondition)
		if !replaced || race == maxRaces {
			return result, err
		}
	}
}

// getOnce reads an object. The ETag is that of the object it looked at before it
// read, when it had to look first.
func getOnce(ctx context.Context, client *blockblob.Client, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, string, error) {
	if options.Head {
		result, err := head(ctx, client, path, options)
		return result, "", err
	}
	download := &blob.DownloadStreamOptions{AccessConditions: reading(options)}
	etag := ""
	switch {
	case options.Range == nil:
	case !strings.HasPrefix(options.Range.String(), "bytes=-"):
		start, end, _ := options.Range.Resolve(math.MaxInt64) // Get has checked it
		if download.Range.Offset = start; end < math.MaxInt64 {
			download.Range.Count = end - start
		}
	default: // the service has no ranges counted from the end: look first
		looked, err := head(ctx, client, path, options)
		if err != nil {
			return nil, "", err
		}
		etag = looked.Meta.ETag
		download.Range = blob.HTTPRange{Offset: looked.Start, Count: looked.End - looked.Start}
		download.AccessConditions = &blob.AccessConditions{ModifiedAccessConditions: &blob.ModifiedAccessConditions{IfMatch: quote(etag)}}
	}
	var raw *http.Response
	answer, err := client.DownloadStream(policy.WithCaptureResponse(ctx, &raw), download)
	if errors.Is(classify(err), objectstore.ErrInvalidRange) && isDirectory(ctx, client) { // a refusal has no resource type
		err = errDirectory
	}
	if err != nil {
		return nil, etag, err
	}
	if describesDirectory(raw) {
		_ = raw.Body.Close()
		return nil, etag, errDirectory
	}
	if raw.StatusCode == http.StatusNotModified { // to the client that is an answer like others
		_ = raw.Body.Close()
		return nil, etag, objectstore.ErrNotModified
	}
	result, err := resultOf(path, &answer, options)
	if err != nil {
		_ = answer.Body.Close()
		return nil, etag, err
	}
	return result, etag, nil
}

func head(ctx context.Context, client *blockblob.Client, path objectstore.Path, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	var raw *http.Response
	p, err := client.GetProperties(policy.WithCaptureResponse(ctx, &raw), &blob.GetPropertiesOptions{AccessConditions: reading(options)})
	if err != nil {
		return nil, err
	}
	if describesDirectory(raw) {
		return nil, errDirectory
	}
	meta := objectstore.ObjectMeta{
		Path: path, Size: value(p.ContentLength), LastModified: value(p.LastModified), ETag: unquote(p.ETag), Version: value(p.VersionID),
	}
	if err := options.Check(meta); err != nil {
		return nil, err
	}
	start, end, err := options.Range.Resolve(meta.Size)
	if err != nil {
		return nil, err
	}
	d := described{p.ContentType, p.ContentEncoding, p.ContentDisposition, p.ContentLanguage, p.CacheControl, p.Metadata}
	return &objectstore.GetResult{Meta: meta, Attributes: d.attributes(), Start: start, End: end}, nil
}

func resultOf(path objectstore.Path, answer *blob.DownloadStreamResponse, options *objectstore.GetOptions) (*objectstore.GetResult, error) {
	received := wire.Answer{Body: answer.Body, Length: -1, ContentRange: value(answer.ContentRange)}
	if answer.ContentLength != nil {
		received.Length = *answer.ContentLength
	}
	result, err := received.Result(objectstore.ObjectMeta{
		Path: path, LastModified: value(answer.LastModified), ETag: unquote(answer.ETag), Version: value(answer.VersionID),
	}, options)
	if err != nil {
		return nil, err
	}
	d := described{
		answer.ContentType, answer.ContentEncoding, answer.ContentDisposition, answer.ContentLanguage, answer.CacheControl, answer.Metadata,
	}
	result.Attributes = d.attributes()
	return result, nil
}

// Tags implements objectstore.TagReader.
func (s *Store) Tags(ctx context.Context, path objectstore.Path) (map[string]string, error) {
	if err := check(ctx, path); err != nil {
		return nil, s.fail(storeop.Tags, path, err)
	}
	answer, err := s.blob(path).GetTags(ctx, nil)
	if err != nil {
		return nil, s.fail(storeop.Tags, path, err)
	}
	tags := map[string]string{}
	for _, tag := range answer.BlobTagSet {
		tags[value(tag.Key)] = value(tag.Value)
	}
	return tags, nil
}
