package s3

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/stardustdb/stardust/internal/store/wire"
	"github.com/stardustdb/stardust/objectstore"
)

// expectFrom is the size in bytes from which a body waits for the server's consent, as the SDK's own do.
const expectFrom = 2 << 20

// S3Location implements objectstore.S3Forwarder.
func (s *Store) S3Location() (bucket, prefix string) { return *s.bucket, "" }

// ForwardS3 implements objectstore.S3Forwarder.
func (s *Store) ForwardS3(ctx context.Context, request *objectstore.S3Request) (*objectstore.S3Response, error) {
	response, err := s.forward(ctx, request)
	if err == nil {
		return response, nil
	}
	// These are the sender's affair, whatever they would mean for a request of the Store's own.
	var kind error
	if answer, ok := errors.AsType[*smithyhttp.ResponseError](err); ok {
		switch status, known := answer.HTTPStatusCode(), classify(err); {
		case status == http.StatusNotFound && !errors.Is(known, objectstore.ErrNoBucket):
			kind = objectstore.ErrNotFound // such as a setting that was never made
		case status == http.StatusConflict, status == http.StatusBadRequest && objectstore.IsTransient(known) && !objectstore.IsTransient(err):
			kind = objectstore.ErrInvalidOption
		}
	}
	if kind != nil {
		err = objectstore.NonRetryable(fmt.Errorf("%w: %w", kind, err))
	}
	return nil, s.fail(request.Op, request.Key, err)
}

// forward sends a request in the guise of one of the SDK's operations, which finds the endpoint,
// signs, and reads errors. All but the path is replaced before it is signed.
func (s *Store) forward(ctx context.Context, request *objectstore.S3Request) (*objectstore.S3Response, error) {
	err := errors.Join(ctx.Err(), request.Body.Validate())
	if err == nil && request.Key != "" {
		err = check(ctx, request.Key)
	}
	if err != nil {
		return nil, err
	}
	isUnchecked := request.OnSHA256Signed != nil && request.SHA256 != "" && request.Trailer == "" && !s.anonymous && s.digests.isKnown()
	if isUnchecked {
		request.OnSHA256Signed()
	}
	reader, source := wire.NewSource(ctx, request.Body)
	guise := &guise{request: request, body: reader}
	options := append(s.sendingVerbatim(request), func(o *s3.Options) {
		o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
			return errors.Join(stack.Serialize.Add(guise, middleware.After), stack.Deserialize.Add(guise, middleware.After))
		})
		if !request.Body.Replayable() {
			o.RetryMaxAttempts = 1
		}
	})
	if request.Key == "" {
		_, err = s.client.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: s.bucket}, options...)
	} else {
		_, err = s.client.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: s.bucket, Key: key(request.Key)}, options...)
	}
	if err != nil {
		if guise.response != nil {
			_ = guise.response.Body.Close()
		}
		if operation, ok := errors.AsType[*smithy.OperationError](err); ok {
			err = operation.Err // its name is only the guise
		}
		refusal, isRefused := errors.AsType[smithy.APIError](err)
		if isUnchecked && isRefused && refusal.ErrorCode() == "XAmzContentSHA256Mismatch" {
			err = objectstore.NonRetryable(fmt.Errorf("%w: %w", objectstore.ErrInvalidOption, err))
		}
		return nil, source.Cause(err)
	}
	return guise.response, nil
}

// sendingVerbatim returns the options with which a forwarded request's body is signed.
func (s *Store) sendingVerbatim(request *objectstore.S3Request) []func(*s3.Options) {
	switch body := request.Body; {
	case request.Trailer != "":
		return []func(*s3.Options){withPayloadHash(trailedPayload)}
	case request.SHA256 != "":
		return []func(*s3.Options){withPayloadHash(request.SHA256)}
	case body.Replayable():
		return nil
	case s.hasTLS(), s.anonymous:
		return []func(*s3.Options){unsigned}
	default:
		return s.sending(body)
	}
}

// guise is the middleware that turns an operation's request into another, and keeps a good answer
// from the operation's decoder.
type guise struct {
	request  *objectstore.S3Request
	body     io.Reader
	response *objectstore.S3Response
}

func (*guise) ID() string { return "StardustForward" }

func (g *guise) HandleSerialize(ctx context.Context, in middleware.SerializeInput, next middleware.SerializeHandler) (
	out middleware.SerializeOutput, metadata middleware.Metadata, err error,
) {
	req, ok := in.Request.(*smithyhttp.Request)
	if !ok {
		return out, metadata, fmt.Errorf("request is a %T", in.Request)
	}
	req.Method, req.URL.RawQuery = g.request.Method, g.request.Query
	req.ProtoMajor, req.ProtoMinor = 1, 1 // or net/http would not wait for 100 Continue
	maps.Copy(req.Header, http.Header(g.request.Header).Clone())
	body, size := g.body, g.request.Body.Size()
	if g.request.Trailer != "" {
		req.Header.Set("X-Amz-Trailer", strings.ToLower(g.request.Trailer))
		req.Header.Set("X-Amz-Decoded-Content-Length", strconv.FormatInt(size, 10))
		req.Header.Set("Content-Encoding", strings.TrimSuffix("aws-chunked,"+req.Header.Get("Content-Encoding"), ","))
		body, size = withTrailer(body, size, g.request.S3Verbatim)
	}
	if size >= expectFrom {
		req.Header.Set("Expect", "100-continue")
	}
	if size == 0 {
		if _, err := io.Copy(io.Discard, body); err != nil { // its end may be an error
			return out, metadata, err
		}
		return next.HandleSerialize(ctx, in)
	}
	if req, err = req.SetStream(body); err != nil {
		return out, metadata, err
	}
	req.ContentLength = size
	in.Request = req
	return next.HandleSerialize(ctx, in)
}

func (g *guise) HandleDeserialize(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (
	middleware.DeserializeOutput, middleware.Metadata, error,
) {
	out, metadata, err := next.HandleDeserialize(ctx, in)
	response, ok := out.RawResponse.(*smithyhttp.Response)
	if err != nil || !ok || response.StatusCode/100 != 2 && response.StatusCode != http.StatusNotModified {
		return out, metadata, err
	}
	g.response = &objectstore.S3Response{Status: response.StatusCode, Header: response.Header, Body: response.Body}
	out.RawResponse = &smithyhttp.Response{Response: &http.Response{StatusCode: http.StatusNoContent, Header: http.Header{}, Body: http.NoBody}}
	return out, metadata, nil
}

// putVerbatim is put with the headers that the caller has chosen.
func (s *Store) putVerbatim(ctx context.Context, path objectstore.Path, body objectstore.Body, options *objectstore.PutOptions, verbatim objectstore.S3Verbatim) (*objectstore.PutResult, error) {
	if err := check(ctx, path); err != nil {
		return nil, err
	}
	header := http.Header{}
	maps.Copy(header, verbatim.Header)
	verbatim.Header = header
	var answer http.Header
	err := s.write(ctx, path, options.Mode, options.UpdateVersion, body.Replayable(), func(match, noneMatch *string) (err error) {
		for name, value := range map[string]*string{"If-Match": match, "If-None-Match": noneMatch, "X-Amz-Tagging": tagging(options.Tags)} {
			if value != nil {
				header.Set(name, *value)
			}
		}
		answer, err = s.send(ctx, &objectstore.S3Request{Method: http.MethodPut, Key: path, S3Verbatim: verbatim, Body: body})
		return err
	})
	if err != nil {
		return nil, err
	}
	result := &objectstore.PutResult{ETag: strings.Trim(answer.Get("Etag"), `"`), Version: answer.Get("X-Amz-Version-Id"), Headers: describe(answer)}
	// A versioned bucket may lock what is written, and does not say so here.
	result.MoreHeaders = result.Version != "" || !echoed(header, answer)
	return result, nil
}

// send forwards a request whose answer is only a header.
func (s *Store) send(ctx context.Context, request *objectstore.S3Request) (http.Header, error) {
	response, err := s.forward(ctx, request)
	if err != nil {
		return nil, err
	}
	_, _ = io.CopyN(io.Discard, response.Body, 4<<10) // so that the connection is used again
	_ = response.Body.Close()
	return response.Header, nil
}

// echoed reports whether an answer has all that a write's headers say of the object beyond its attributes.
func echoed(write, answer http.Header) bool {
	for name := range describe(write).All() {
		if answer.Get(name) == "" {
			return false
		}
	}
	return write.Get("X-Amz-Tagging") == ""
}

// withVerbatim sets the headers of an objectstore.S3Verbatim.
func withVerbatim(verbatim objectstore.S3Verbatim) func(*s3.Options) {
	return func(o *s3.Options) {
		for name, values := range verbatim.Header {
			o.APIOptions = append(o.APIOptions, smithyhttp.SetHeaderValue(name, strings.Join(values, ",")))
		}
	}
}
