package source

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/stardustdb/stardust/objectstore"
)

// PartSize asks an S3 bucket for the size in bytes of a part that an object was uploaded in, counted
// from one. It is zero if the remote does not say. The error is ErrReplaced, or one that may pass.
func PartSize(ctx context.Context, remote objectstore.Store, object objectstore.ObjectMeta, number int64, stall time.Duration) (int64, error) {
	bucket, ok := remote.(objectstore.S3Forwarder)
	if !ok {
		return 0, nil
	}
	call := Watch(ctx, stall)
	defer call.Stop()
	_, prefix := bucket.S3Location()
	answer, err := bucket.ForwardS3(call, &objectstore.S3Request{
		Op: objectstore.OpHead, Method: "HEAD", Key: objectstore.Path(prefix) + object.Path, Query: "partNumber=" + strconv.FormatInt(number, 10),
		S3Verbatim: objectstore.S3Verbatim{Header: map[string][]string{"If-Match": {`"` + object.ETag + `"`}}},
	})
	switch {
	case errors.Is(err, objectstore.ErrPrecondition):
		return 0, ErrReplaced
	case objectstore.IsTransient(err), err != nil && ctx.Err() != nil:
		return 0, ExplainStall(call, err)
	case err != nil:
		return 0, nil
	}
	_ = answer.Body.Close() // it is empty
	for _, length := range answer.Header["Content-Length"] {
		size, _ := strconv.ParseInt(length, 10, 64) // 0 if it is no number
		return size, nil
	}
	return 0, nil
}
