package s3

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"

	"github.com/stardustdb/stardust/objectstore"
)

// trailedPayload stands for the hash of a body that is sent in unsigned chunks, with a checksum after them.
const trailedPayload = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"

// withPayloadHash signs a text in place of the hash of the body.
func withPayloadHash(text string) func(*s3.Options) {
	id := (&v4.ComputePayloadSHA256{}).ID()
	set := middleware.FinalizeMiddlewareFunc(id, func(ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler) (
		middleware.FinalizeOutput, middleware.Metadata, error,
	) {
		return next.HandleFinalize(v4.SetPayloadHash(ctx, text), in)
	})
	return func(o *s3.Options) {
		o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
			_, err := stack.Finalize.Swap(id, set)
			return err
		})
	}
}

// withTrailer returns a body of size bytes in chunks, followed by its checksum, and the length of that.
func withTrailer(body io.Reader, size int64, verbatim objectstore.S3Verbatim) (io.Reader, int64) {
	name := strings.ToLower(verbatim.Trailer)
	r := &trailedReader{body: body, left: size, end: func() string { return "0\r\n" + name + ":" + verbatim.TrailerValue() + "\r\n\r\n" }}
	chunk := func(n int64) int64 { return int64(len(strconv.FormatInt(n, 16))) + 2 + n + 2 }
	length := size/chunkSize*chunk(chunkSize) + int64(len("0\r\n"+name+":\r\n\r\n")+verbatim.TrailerLength)
	if rest := size % chunkSize; rest > 0 {
		length += chunk(rest)
	}
	return r, length
}

// trailedReader encodes a body in unsigned chunks.
type trailedReader struct {
	body    io.Reader
	left    int64 // bytes of the body whose chunk has not begun
	end     func() string
	current io.Reader // nil before the first chunk
	ended   bool
}

func (r *trailedReader) Read(p []byte) (int, error) {
	for {
		if r.current != nil {
			n, err := r.current.Read(p)
			if err != io.EOF || r.ended {
				return n, err
			}
			if n > 0 {
				return n, nil
			}
		}
		if err := r.next(); err != nil {
			return 0, err
		}
	}
}

// next begins the next chunk, or the end.
func (r *trailedReader) next() error {
	if n := min(r.left, chunkSize); n > 0 {
		r.left -= n
		r.current = io.MultiReader(strings.NewReader(fmt.Sprintf("%x\r\n", n)), io.LimitReader(r.body, n), strings.NewReader("\r\n"))
		return nil
	}
	// The checksum is known, and verified, only when the body has ended.
	if _, err := io.Copy(io.Discard, r.body); err != nil {
		return err
	}
	r.current, r.ended = strings.NewReader(r.end()), true
	return nil
}
