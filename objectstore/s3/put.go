package s3

import (
	"context"
	"errors"
	"hash"
	"hash/crc32"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/internal/store/wire"
	"github.com/stardustdb/stardust/objectstore"
)

// Put implements objectstore.Store in one request. At an endpoint that was given, a body made with
// objectstore.Stream is first read for its checksum, above 1 MiB into an encrypted temporary file. It is
// sent as it is read if that file fails, or with AWS_REQUEST_CHECKSUM_CALCULATION=when_required.
func (s *Store) Put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if options == nil {
		options = &objectstore.PutOptions{}
	}
	result, err := s.put(ctx, path, body, options)
	if err != nil {
		return nil, s.fail(storeop.Put, path, err)
	}
	return result, nil
}

func (s *Store) put(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions) (*objectstore.PutResult, error) {
	if verbatim, ok := objectstore.ExtensionOf[objectstore.S3Verbatim](options.Extensions); ok {
		return s.putVerbatim(ctx, path, body, options, verbatim)
	}
	h, err := headersOf(options.Attributes)
	if err := errors.Join(check(ctx, path), body.Validate(), err); err != nil {
		return nil, err
	}
	var sum hash.Hash
	if !s.isAmazon() { // there the SDK sends one after the body
		sum = crc32.NewIEEE()
	}
	summed, err := s.sumAhead(ctx, body, sum)
	defer summed.release()
	if err != nil {
		return nil, err
	}
	body = summed.Body
	var output *s3.PutObjectOutput
	err = s.write(ctx, path, options.Mode, options.UpdateVersion, body.Replayable(), func(match, noneMatch *string) (err error) {
		reader, source := wire.NewSource(ctx, body)
		output, err = s.client.PutObject(ctx, &s3.PutObjectInput{
			Bucket: s.bucket, Key: key(path), Body: reader, ContentLength: aws.Int64(body.Size()),
			ContentType: h.contentType, ContentEncoding: h.contentEncoding, ContentDisposition: h.contentDisposition,
			ContentLanguage: h.contentLanguage, CacheControl: h.cacheControl, Metadata: h.metadata,
			Tagging: tagging(options.Tags), IfMatch: match, IfNoneMatch: noneMatch, ChecksumCRC32: summed.sum,
		}, append(s.sending(body), s.withStorage(options.Extensions))...)
		return source.Cause(err)
	})
	if err != nil {
		return nil, err
	}
	return &objectstore.PutResult{ETag: unquote(output.ETag), Version: aws.ToString(output.VersionId)}, nil
}

// sending returns the options of a request with this body. The SDK reads a body twice, for its
// checksums. What can be read once only has them after it at Amazon. Elsewhere TLS protects it, or
// else it is signed in chunks.
func (s *Store) sending(body objectstore.Body) []func(*s3.Options) {
	switch {
	case body.Replayable(), s.isAmazon():
		return nil
	case s.hasTLS(), s.anonymous:
		return []func(*s3.Options){withoutChecksums, unsigned}
	default:
		return []func(*s3.Options){signedChunks(body.Size(), s.client.Options().Credentials)}
	}
}

// unsigned leaves the hash of the body out of the signature.
func unsigned(o *s3.Options) {
	o.APIOptions = append(o.APIOptions, v4.SwapComputePayloadSHA256ForUnsignedPayloadMiddleware)
}

// isAmazon reports whether requests go to the endpoint that the SDK finds by itself.
func (s *Store) isAmazon() bool { return s.client.Options().BaseEndpoint == nil }

// hasTLS reports whether requests go over TLS, as all but those to a plain http
// endpoint do.
func (s *Store) hasTLS() bool {
	return s.isAmazon() || !strings.HasPrefix(*s.client.Options().BaseEndpoint, "http:")
}
