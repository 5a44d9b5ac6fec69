package s3

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/stardustdb/stardust/internal/gateway/s3err"
)

// S3 gives a new operation the method and path of an old one, and tells them apart by a query parameter:
// "PUT /bucket/key?annotation" attaches a note. An endpoint that ignored the parameter would replace the
// object with the note. So a request that changes something is served only if all its parameters are known.
//
// A read may have unknown parameters, because programs add them to get past caches.

// unknownSubresource stands in an operation's name for a parameter that the operation does not define. The
// parameter's own name would let clients fill the metrics with labels.
const unknownSubresource = "unknown"

// withKnownParameters returns op, unless the request changes something and has a parameter that op does not
// define. It then returns an operation that refuses the request.
func (x *exchange) withKnownParameters(op operation) operation {
	// No other operation can be taken for a preflight, or for a form with its signed policy.
	if x.r.Method == http.MethodGet || x.r.Method == http.MethodHead || op.open {
		return op
	}
	defined := parametersOfChange(op.name)
	for _, p := range x.query {
		if slices.Contains(defined, p.Key) || selectsNoOperation(p.Key) {
			continue
		}
		kind := "Object"
		if x.key == "" {
			kind = "Bucket"
		}
		return operation{
			name: subresourceName(x.r.Method, kind, unknownSubresource),
			serve: func() error {
				return s3err.OperationNotImplemented.New(op.name + " with the parameter " + strconv.Quote(p.Key))
			},
		}
	}
	return op
}

// isUnknownChange reports whether withKnownParameters has found a parameter that the operation does not define.
func (x *exchange) isUnknownChange() bool {
	return strings.HasSuffix(x.operation, "?"+unknownSubresource)
}

// parametersOfChange returns the query parameters that S3 defines for an operation that changes something.
func parametersOfChange(operation string) []string {
	switch operation {
	case "DeleteObject":
		return []string{"versionId"}
	case "DeleteObjects":
		return []string{"delete"}
	case "CreateMultipartUpload":
		return []string{"uploads"}
	case "UploadPart", "UploadPartCopy":
		return []string{"uploadId", "partNumber"}
	case "CompleteMultipartUpload", "AbortMultipartUpload":
		return []string{"uploadId"}
	}
	if _, sub, found := strings.Cut(operation, "?"); found {
		return []string{sub, "versionId", "id", "annotationName", "select-type"}
	}
	return nil
}

// selectsNoOperation reports whether a parameter may accompany any operation. S3 leaves the names that begin
// with "x-" to its clients, for their access logs. Some SDKs repeat a write's headers in a presigned URL, or
// add the overrides of a read to it.
func selectsNoOperation(parameter string) bool {
	name := strings.ToLower(parameter)
	return isIncidentalParameter(parameter) || name == "cache-control" ||
		strings.HasPrefix(name, "x-") || strings.HasPrefix(name, "content-") || strings.HasPrefix(name, "response-")
}

// refuseEmptyRestrictions refuses a request that names a version, or that restricts a change, with an empty value. A
// script with an unset variable sends that, and would otherwise act on whatever object is there.
func (q *request) refuseEmptyRestrictions() error {
	if q.key != "" && q.query.Has("versionId") && q.query.Get("versionId") == "" {
		return s3err.VersionEmpty.New().Argument("versionId", "")
	}
	if q.r.Method == http.MethodGet || q.r.Method == http.MethodHead {
		return nil
	}
	for _, name := range [...]string{
		"If-Match", "X-Amz-If-Match-Size", "X-Amz-If-Match-Last-Modified-Time", "X-Amz-If-Match-Initiated-Time",
		"X-Amz-Copy-Source-If-Match", "X-Amz-Copy-Source-If-Unmodified-Since", "X-Amz-Copy-Source-Range",
		"X-Amz-Expected-Bucket-Owner", "X-Amz-Source-Expected-Bucket-Owner",
	} {
		if value, isGiven := q.lookupHeader(name); isGiven && value == "" {
			return s3err.ConditionEmpty.New(name).Argument(name, "")
		}
	}
	return nil
}
