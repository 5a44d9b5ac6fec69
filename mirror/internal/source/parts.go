package source

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/stardustdb/stardust/internal/store/storeop"
	"github.com/stardustdb/stardust/objectstore"
)

// PartSize asks an S3 bucket for the size in bytes of one part of an object's multipart upload. Parts are numbered
// from 1. The size is zero if the remote does not report it. The error is ErrReplaced, a transient error, or the
// result of ctx ending.
func PartSize(ctx context.Context, remote objectstore.Store, object objectstore.ObjectMeta, number int64, stall time.Duration) (int64, error) {
	bucket, ok := remote.(objectstore.S3Forwarder)
	if !ok {
		return 0, nil
	}
	call := WithStallTimeout(ctx, stall)
	defer call.Stop()
	_, prefix := bucket.S3Location()
	answer, err := bucket.ForwardS3(call, &objectstore.S3Request{
		Op: storeop.Head, Method: "HEAD", Key: objectstore.Path(prefix) + object.Path, Query: "partNumber=" + strconv.FormatInt(number, 10),
		Header: map[string][]string{"If-Match": {`"` + object.ETag + `"`}},
	})
	switch {
	case errors.Is(err, objectstore.ErrPrecondition):
		return 0, ErrReplaced
	case objectstore.IsTransient(err), err != nil && ctx.Err() != nil:
		return 0, WrapStallError(call, err)
	case err != nil:
		return 0, nil
	}
	_ = answer.Body.Close() // the body of a HEAD response is empty
	for _, length := range answer.Header["Content-Length"] {
		size, _ := strconv.ParseInt(length, 10, 64) // 0 if the header is not a number
		return size, nil
	}
	return 0, nil
}
