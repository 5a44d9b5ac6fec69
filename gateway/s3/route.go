package s3

import (
	"net/http"

	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/gateway/s3/s3err"
)

// operation is one of S3's.
type operation struct {
	name     string
	serve    func() error
	noBucket bool // the bucket need not exist
	open     bool // for everyone, unsigned
}

// route finds the operation that the request asks for.
func (x *exchange) route() (operation, error) {
	switch {
	case x.bucketName == "" && x.key == "":
		if x.r.Method != http.MethodGet {
			return operation{}, x.methodNotAllowed("SERVICE")
		}
		return operation{name: "ListBuckets", serve: buckets{x}.list, noBucket: true}, nil
	case !ValidBucketName(x.bucketName):
		return operation{}, s3err.InvalidBucketName.New().With("BucketName", x.bucketName)
	case x.r.Method == http.MethodOptions:
		return operation{name: "PreflightCORS", serve: x.preflight, open: true}, nil
	case x.key == "":
		return x.routeBucket()
	default:
		return x.routeObject()
	}
}

func (q *request) methodNotAllowed(resource string) *Failure {
	return s3err.MethodNotAllowed.New().With("Method", q.r.Method).With("ResourceType", resource)
}

func (x *exchange) routeBucket() (operation, error) {
	if sub, ok := x.subresource(bucketSubresource); ok {
		return x.routeBucketSubresource(sub)
	}
	switch x.r.Method {
	case http.MethodHead:
		return operation{name: "HeadBucket", serve: buckets{x}.head}, nil
	case http.MethodPut:
		return operation{name: "CreateBucket", serve: buckets{x}.create, noBucket: true}, nil
	case http.MethodDelete:
		return operation{name: "DeleteBucket", serve: buckets{x}.delete}, nil
	case http.MethodPost:
		if x.query.Has("delete") {
			return operation{name: "DeleteObjects", serve: deletes{x}.many}, nil
		}
		return operation{name: "PostObject", serve: forms{x}.post, open: true}, nil
	case http.MethodGet:
		switch {
		case x.query.Has("uploads"):
			return operation{name: "ListMultipartUploads", serve: lists{x}.uploads}, nil
		case x.query.Has("versions"):
			return operation{name: "ListObjectVersions", serve: lists{x}.versions}, nil
		case x.query.Get("list-type") == "2":
			return operation{name: "ListObjectsV2", serve: lists{x}.objectsV2}, nil
		}
		return operation{name: "ListObjects", serve: lists{x}.objects}, nil
	}
	return operation{}, x.methodNotAllowed("BUCKET")
}

func (x *exchange) routeObject() (operation, error) {
	if sub, ok := x.subresource(objectSubresource); ok {
		return x.routeObjectSubresource(sub)
	}
	_, copied := x.r.Header["X-Amz-Copy-Source"]
	if !copied {
		_, copied = x.query.LookupFold("X-Amz-Copy-Source") // of a presigned URL
	}
	switch upload := x.query.Has("uploadId"); x.r.Method {
	case http.MethodHead:
		return operation{name: "HeadObject", serve: objects{x}.head}, nil
	case http.MethodGet:
		if x.query.Has("versions") {
			return operation{}, s3err.VersionsOfKey.New()
		}
		if upload {
			return operation{name: "ListParts", serve: lists{x}.parts}, nil
		}
		return operation{name: "GetObject", serve: objects{x}.get}, nil
	case http.MethodPut:
		switch part := x.query.Has("partNumber"); {
		case part && x.query.Get("uploadId") == "":
			return operation{}, s3err.UploadIDMissing.New().Argument("partNumber", "partNumber")
		case upload && !part:
			return operation{}, x.methodNotAllowed("UPLOAD")
		case part && copied:
			return operation{name: "UploadPartCopy", serve: copies{x}.part}, nil
		case part:
			return operation{name: "UploadPart", serve: multiparts{x}.part}, nil
		case copied:
			return operation{name: "CopyObject", serve: copies{x}.object}, nil
		}
		return operation{name: "PutObject", serve: objects{x}.put}, nil
	case http.MethodPost:
		switch {
		case x.query.Has("uploads"):
			return operation{name: "CreateMultipartUpload", serve: multiparts{x}.create}, nil
		case upload:
			return operation{name: "CompleteMultipartUpload", serve: multiparts{x}.complete}, nil
		}
	case http.MethodDelete:
		if upload {
			return operation{name: "AbortMultipartUpload", serve: multiparts{x}.abort}, nil
		}
		return operation{name: "DeleteObject", serve: deletes{x}.one}, nil
	}
	return operation{}, x.methodNotAllowed("OBJECT")
}

// notImplemented answers S3 operations that this endpoint lacks.
func (x *exchange) notImplemented() error {
	return s3err.OperationNotImplemented.New(x.operation)
}

// bucketSubresource reports whether a query parameter names something that a
// bucket has besides its objects.
func bucketSubresource(name string) bool {
	switch name {
	case "accelerate", "acl", "analytics", "cors", "encryption", "intelligent-tiering", "inventory",
		"lifecycle", "location", "logging", "metadataConfiguration", "metadataTable", "metrics",
		"notification", "object-lock", "ownershipControls", "policy", "policyStatus",
		"publicAccessBlock", "replication", "requestPayment", "session", "tagging", "versioning",
		"website":
		return true
	}
	return false
}

// objectSubresource reports whether a query parameter names something that an
// object has besides its content.
func objectSubresource(name string) bool {
	switch name {
	case "acl", "attributes", "legal-hold", "renameObject", "restore", "retention", "select",
		"tagging", "torrent":
		return true
	}
	return false
}

// routeBucketSubresource answers what SDKs and tools ask about a bucket in
// passing, as a private bucket without any configuration would.
func (x *exchange) routeBucketSubresource(sub string) (operation, error) {
	name := subresourceName(x.r.Method, "Bucket", sub)
	switch {
	case x.r.Method == http.MethodPut && sub == "cors":
		return operation{name: name, serve: settings{x}.putCORS}, nil
	case x.r.Method == http.MethodDelete && sub == "cors":
		return operation{name: name, serve: settings{x}.deleteCORS}, nil
	case x.r.Method == http.MethodPut && sub == "lifecycle":
		return operation{name: name, serve: settings{x}.putLifecycle}, nil
	case x.r.Method == http.MethodDelete && sub == "lifecycle":
		return operation{name: name, serve: settings{x}.deleteLifecycle}, nil
	case x.r.Method == http.MethodPut && sub == "tagging":
		return operation{name: name, serve: settings{x}.putTags}, nil
	case x.r.Method == http.MethodDelete && sub == "tagging":
		return operation{name: name, serve: settings{x}.deleteTags}, nil
	case x.r.Method == http.MethodPut && sub == "encryption":
		return operation{name: name, serve: settings{x}.putEncryption}, nil
	case x.r.Method == http.MethodDelete && sub == "encryption":
		return operation{name: name, serve: settings{x}.deleteEncryption}, nil
	case x.r.Method == http.MethodPut && sub == "acl":
		return operation{name: name, serve: settings{x}.putACL}, nil
	case x.r.Method == http.MethodPut && sub == "versioning":
		return operation{name: name, serve: settings{x}.putVersioning}, nil
	case x.r.Method != http.MethodGet:
		return operation{name: name, serve: x.notImplemented}, nil
	}
	serve := x.notImplemented
	switch sub {
	case "location":
		serve = settings{x}.location
	case "acl":
		serve = settings{x}.acl
	case "versioning":
		serve = settings{x}.versioning
	case "accelerate":
		serve = x.answer(document.NewEmpty("AccelerateConfiguration"))
	case "logging":
		serve = x.answer(document.NewEmpty("BucketLoggingStatus"))
	case "notification":
		serve = x.answer(document.NewEmpty("NotificationConfiguration"))
	case "requestPayment":
		serve = x.answer(document.RequestPaymentConfiguration{Payer: "BucketOwner"})
	case "ownershipControls":
		serve = x.answer(document.OwnershipControls{Ownership: "BucketOwnerEnforced"})
	case "policy", "policyStatus":
		serve = missing(s3err.NoSuchPolicy)
	case "cors":
		serve = settings{x}.getCORS
	case "lifecycle":
		serve = settings{x}.getLifecycle
	case "website":
		serve = missing(s3err.NoSuchWebsite)
	case "tagging":
		serve = settings{x}.getTags
	case "encryption":
		serve = settings{x}.getEncryption
	case "replication":
		serve = missing(s3err.NoSuchReplication)
	case "object-lock":
		serve = missing(s3err.NoSuchBucketLock)
	case "publicAccessBlock":
		serve = missing(s3err.NoSuchPublicAccessBlock)
	case "analytics", "inventory", "metrics", "intelligent-tiering":
		if x.query.Has("id") {
			serve = missing(s3err.NoSuchConfiguration)
		}
	}
	return operation{name: name, serve: serve}, nil
}

func (x *exchange) routeObjectSubresource(sub string) (operation, error) {
	name := subresourceName(x.r.Method, "Object", sub)
	serve := x.notImplemented
	switch x.r.Method + " " + sub {
	case "GET acl":
		serve = settings{x}.acl
	case "PUT acl":
		serve = settings{x}.putACL
	case "GET attributes":
		serve = objects{x}.attributes
	case "GET tagging":
		serve = tags{x}.get
	case "PUT tagging":
		serve = tags{x}.put
	case "DELETE tagging":
		serve = tags{x}.delete
	case "GET retention", "GET legal-hold", "PUT retention", "PUT legal-hold":
		serve = missing(s3err.LockNotConfigured)
	}
	return operation{name: name, serve: serve}, nil
}

func subresourceName(method, kind, sub string) string {
	verb := method
	switch method {
	case http.MethodGet:
		verb = "Get"
	case http.MethodPut:
		verb = "Put"
	case http.MethodDelete:
		verb = "Delete"
	}
	return verb + kind + "?" + sub
}

// answer serves a document with a fixed content.
func (x *exchange) answer(d any) func() error {
	return func() error { return x.writeDocument(http.StatusOK, d) }
}

// missing serves the error for a missing configuration.
func missing(row s3err.Row) func() error {
	return func() error { return row.New() }
}
