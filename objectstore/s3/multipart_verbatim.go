package s3

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/stardustdb/stardust/objectstore"
)

// uploadPartVerbatim is uploadPart with the headers that the caller has chosen.
func (s *Store) uploadPartVerbatim(ctx context.Context, path objectstore.Path, id string, number int, body objectstore.Body, verbatim objectstore.S3Verbatim) (objectstore.Part, error) {
	query := url.Values{"partNumber": {strconv.Itoa(number)}, "uploadId": {id}}
	answer, err := s.send(ctx, &objectstore.S3Request{Method: http.MethodPut, Key: path, Query: query.Encode(), S3Verbatim: verbatim, Body: body})
	if err != nil {
		return objectstore.Part{}, err
	}
	return objectstore.Part{Number: number, ETag: strings.Trim(answer.Get("Etag"), `"`), Size: body.Size(), Headers: describe(answer)}, nil
}

// completedPart returns a part as a completion names it.
func completedPart(part objectstore.Part) types.CompletedPart {
	headers := maps.Collect(part.Headers.All())
	sum := func(algorithm string) *string { return optional(headers["X-Amz-Checksum-"+algorithm]) }
	return types.CompletedPart{
		PartNumber:        aws.Int32(int32(part.Number)),
		ETag:              aws.String(quote(part.ETag)),
		ChecksumCRC32:     sum("Crc32"),
		ChecksumCRC32C:    sum("Crc32c"),
		ChecksumCRC64NVME: sum("Crc64nvme"),
		ChecksumMD5:       sum("Md5"),
		ChecksumSHA1:      sum("Sha1"),
		ChecksumSHA256:    sum("Sha256"),
		ChecksumSHA512:    sum("Sha512"),
		ChecksumXXHASH128: sum("Xxhash128"),
		ChecksumXXHASH3:   sum("Xxhash3"),
		ChecksumXXHASH64:  sum("Xxhash64"),
	}
}

// describeCompletion returns what a completion's answer says of the object. Its checksum is in the document.
func describeCompletion(output *s3.CompleteMultipartUploadOutput) objectstore.S3Headers {
	header := http.Header{}
	maps.Copy(header, headerOf(output.ResultMetadata))
	for name, value := range map[string]*string{
		"Crc32":     output.ChecksumCRC32,
		"Crc32c":    output.ChecksumCRC32C,
		"Crc64nvme": output.ChecksumCRC64NVME,
		"Md5":       output.ChecksumMD5,
		"Sha1":      output.ChecksumSHA1,
		"Sha256":    output.ChecksumSHA256,
		"Sha512":    output.ChecksumSHA512,
		"Xxhash128": output.ChecksumXXHASH128,
		"Xxhash3":   output.ChecksumXXHASH3,
		"Xxhash64":  output.ChecksumXXHASH64,
		"Type":      optional(string(output.ChecksumType)),
	} {
		if aws.ToString(value) != "" {
			header.Set("X-Amz-Checksum-"+name, *value)
		}
	}
	return describe(header)
}
