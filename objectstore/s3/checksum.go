package s3

import (
	"bufio"
	"context"
	"encoding/base64"
	"hash"
	"io"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/stardustdb/stardust/internal/base/spool"
	"github.com/stardustdb/stardust/internal/store/wire"
	"github.com/stardustdb/stardust/objectstore"
)

// Under Object Lock, Amazon refuses an upload without a checksum. Ceph refuses a checksum that follows
// the body. An endpoint does not tell which server it is, so the checksum goes into a header, which all take.
//
// An object has a CRC32. A part has an MD5: any other kind must be named when the upload begins, and
// again for each part when it is completed.

// maxHeldInMemory is the size in bytes of the largest stream that waits for its checksum in memory.
const maxHeldInMemory = 1 << 20

// summedBody is a body, and its checksum as a header has it. The caller calls release after the request.
type summedBody struct {
	objectstore.Body
	sum     *string // nil if there is none
	release func()
}

// sumAhead reads a body for its checksum, unless sum is nil or the configuration wants none.
func (s *Store) sumAhead(ctx context.Context, body objectstore.Body, sum hash.Hash) (result summedBody, err error) {
	result = summedBody{Body: body, release: func() {}}
	if sum == nil || s.client.Options().RequestChecksumCalculation != aws.RequestChecksumCalculationWhenSupported {
		return result, nil
	}
	reader, source := wire.NewSource(ctx, body)
	switch {
	case body.Replayable():
		_, err = io.Copy(sum, reader)
	case body.Size() <= maxHeldInMemory:
		var data []byte
		data, err = io.ReadAll(io.TeeReader(reader, sum))
		result.Body = objectstore.Bytes(data)
	default:
		held := spool.In(os.TempDir())
		rest := bufio.NewReaderSize(io.TeeReader(reader, sum), chunkSize)
		result.Body, result.release = objectstore.ReaderAt(held, body.Size()), held.Close
		if _, err := rest.WriteTo(held); err != nil {
			// Without room for the stream, most buckets still take it as it is.
			result.Body = objectstore.Stream(io.MultiReader(held.Reader(), rest), body.Size())
			return result, source.Cause(nil)
		}
	}
	result.sum = aws.String(base64.StdEncoding.EncodeToString(sum.Sum(nil)))
	return result, err
}

// isDirectoryBucket reports whether the bucket is of S3 Express, which has neither MD5s nor Object Lock.
func (s *Store) isDirectoryBucket() bool {
	return strings.HasSuffix(*s.bucket, "--x-s3") || strings.HasSuffix(*s.bucket, "--xa-s3")
}
