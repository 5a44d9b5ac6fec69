package s3

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"hash"
	"io"
	"net/http"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"github.com/minio/crc64nvme"

	"github.com/stardustdb/stardust/internal/crc"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/internal/wire"
)

// crc64Header carries the checksum that S3 gives objects by default.
const crc64Header = "X-Amz-Checksum-Crc64nvme"

// withFastCRC64 checks the CRC64NVME of an answer itself, since the SDK's
// implementation takes as long as all the rest of a download. It hides the
// checksum from the SDK, which still checks those of other kinds.
func withFastCRC64(o *s3.Options) {
	o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
		// The innermost, so that it sees the answer before the SDK's check.
		return stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("FastCRC64", checkCRC64), middleware.After)
	})
}

func checkCRC64(ctx context.Context, in middleware.DeserializeInput, next middleware.DeserializeHandler) (middleware.DeserializeOutput, middleware.Metadata, error) {
	out, metadata, err := next.HandleDeserialize(ctx, in)
	response, ok := out.RawResponse.(*smithyhttp.Response)
	if err != nil || !ok || response.StatusCode != http.StatusOK {
		return out, metadata, err
	}
	// One with a "-" is of the parts' checksums, and can't be compared.
	want := response.Header.Get(crc64Header)
	if want != "" && !strings.Contains(want, "-") {
		response.Header.Del(crc64Header)
		metadata.Set(hiddenCRC64{}, want)
		response.Body = &crc64Body{ReadCloser: response.Body, sum: crc64nvme.New(), want: want}
	}
	return out, metadata, err
}

// hiddenCRC64 is the key under which an answer's metadata has the checksum that was hidden.
type hiddenCRC64 struct{}

// wholeCRC returns the checksum of all the bytes of an answer's object, or nil.
func wholeCRC(output *s3.GetObjectOutput) *objectstore.CRC {
	if output.ChecksumType == types.ChecksumTypeComposite {
		return nil
	}
	hidden, _ := output.ResultMetadata.Get(hiddenCRC64{}).(string)
	return cmp.Or(
		wire.CRC(crc.CRC64NVME, hidden),
		wire.CRC(crc.CRC32C, aws.ToString(output.ChecksumCRC32C)),
		wire.CRC(crc.CRC32, aws.ToString(output.ChecksumCRC32)),
	)
}

// crc64Body fails at its end when the bytes before are not those of a checksum.
type crc64Body struct {
	io.ReadCloser
	sum  hash.Hash64
	want string // in base64
}

func (b *crc64Body) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	_, _ = b.sum.Write(p[:n])
	if err == io.EOF {
		if got := base64.StdEncoding.EncodeToString(b.sum.Sum(nil)); got != b.want {
			return n, fmt.Errorf("the bytes have the CRC64NVME %s, and the object %s", got, b.want)
		}
	}
	return n, err
}
