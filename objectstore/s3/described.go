package s3

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/stardustdb/stardust/internal/base/crc"
	"github.com/stardustdb/stardust/internal/store/wire"
	"github.com/stardustdb/stardust/objectstore"
)

// describing are the beginnings of the names of an object's [objectstore.S3Headers].
var describing = []string{
	"Expires", "X-Amz-Archive-Status", "X-Amz-Checksum-", "X-Amz-Expiration", "X-Amz-Missing-Meta", "X-Amz-Object-Lock-",
	"X-Amz-Replication-Status", "X-Amz-Restore", "X-Amz-Server-Side-Encryption", "X-Amz-Storage-Class", "X-Amz-Tagging-Count",
	"X-Amz-Website-Redirect-Location",
}

// headerOf returns the header of the answer from which the SDK has made an output.
func headerOf(metadata middleware.Metadata) http.Header {
	response, ok := awsmiddleware.GetRawResponse(metadata).(*smithyhttp.Response)
	if !ok {
		return nil
	}
	if hidden, ok := metadata.Get(hiddenCRC64{}).(string); ok {
		response.Header.Set(crc64Header, hidden)
	}
	return response.Header
}

// describe returns the headers of an answer that are about its object.
func describe(header http.Header) objectstore.S3Headers {
	var lines []string
	for name := range header {
		if slices.ContainsFunc(describing, func(start string) bool { return strings.HasPrefix(name, start) }) {
			lines = append(lines, name+": "+header.Get(name)+"\n")
		}
	}
	slices.Sort(lines)
	return objectstore.S3Headers(strings.Join(lines, ""))
}

// wholeCRC returns the checksum of all the bytes of an answer's object, or nil.
func wholeCRC(header http.Header) *objectstore.CRC {
	if header.Get("X-Amz-Checksum-Type") == "COMPOSITE" {
		return nil
	}
	return cmp.Or(
		wire.CRC(crc.CRC64NVME, header.Get(crc64Header)),
		wire.CRC(crc.CRC32C, header.Get("X-Amz-Checksum-Crc32c")),
		wire.CRC(crc.CRC32, header.Get("X-Amz-Checksum-Crc32")),
	)
}
