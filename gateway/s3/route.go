package s3

import (
	"net/http"

	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
)

// operation is an S3 operation, with the function that serves it.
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
		return operation{name: "ListBuckets", serve: bucketOps{x}.list, noBucket: true}, nil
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
	if sub, ok := x.subresource(isBucketSubresource); ok {
		return x.routeBucketSubresource(sub)
	}
	switch x.r.Method {
	case http.MethodHead:
		return operation{name: "HeadBucket", serve: bucketOps{x}.head}, nil
	case http.MethodPut:
		return operation{name: "CreateBucket", serve: bucketOps{x}.create, noBucket: true}, nil
	case http.MethodDelete:
		return operation{name: "DeleteBucket", serve: bucketOps{x}.delete}, nil
	case http.MethodPost:
		if x.query.Has("delete") {
			return operation{name: "DeleteObjects", serve: deleteOps{x}.deleteObjects}, nil
		}
		return operation{name: "PostObject", serve: formOps{x}.post, open: true}, nil
	case http.MethodGet:
		switch {
		case x.query.Has("uploads"):
			return operation{name: "ListMultipartUploads", serve: listOps{x}.uploads}, nil
		case x.query.Has("versions"):
			return operation{name: "ListObjectVersions", serve: listOps{x}.versions}, nil
		case x.query.Get("list-type") == "2":
			return operation{name: "ListObjectsV2", serve: listOps{x}.objectsV2}, nil
		}
		return operation{name: "ListObjects", serve: listOps{x}.objects}, nil
	}
	return operation{}, x.methodNotAllowed("BUCKET")
}

func (x *exchange) routeObject() (operation, error) {
	if sub, ok := x.subresource(isObjectSubresource); ok {
		return x.routeObjectSubresource(sub)
	}
	_, copied := x.r.Header["X-Amz-Copy-Source"]
	if !copied {
		_, copied = x.query.LookupFold("X-Amz-Copy-Source") // a presigned URL has the header in its query
	}
	switch upload := x.query.Has("uploadId"); x.r.Method {
	case http.MethodHead:
		return operation{name: "HeadObject", serve: objectOps{x}.head}, nil
	case http.MethodGet:
		if x.query.Has("versions") {
			return operation{}, s3err.VersionsOfKey.New()
		}
		if upload {
			return operation{name: "ListParts", serve: listOps{x}.parts}, nil
		}
		return operation{name: "GetObject", serve: objectOps{x}.get}, nil
	case http.MethodPut:
		switch part := x.query.Has("partNumber"); {
		case part && x.query.Get("uploadId") == "":
			return operation{}, s3err.UploadIDMissing.New().Argument("partNumber", "partNumber")
		case upload && !part:
			return operation{}, x.methodNotAllowed("UPLOAD")
		case part && copied:
			return operation{name: "UploadPartCopy", serve: copyOps{x}.uploadPartCopy}, nil
		case part:
			return operation{name: "UploadPart", serve: multipartOps{x}.uploadPart}, nil
		case copied:
			return operation{name: "CopyObject", serve: copyOps{x}.copyObject}, nil
		}
		return operation{name: "PutObject", serve: objectOps{x}.put}, nil
	case http.MethodPost:
		switch {
		case x.query.Has("uploads"):
			return operation{name: "CreateMultipartUpload", serve: multipartOps{x}.create}, nil
		case upload:
			return operation{name: "CompleteMultipartUpload", serve: multipartOps{x}.complete}, nil
		}
	case http.MethodDelete:
		if upload {
			return operation{name: "AbortMultipartUpload", serve: multipartOps{x}.abort}, nil
		}
		return operation{name: "DeleteObject", serve: deleteOps{x}.deleteObject}, nil
	}
	return operation{}, x.methodNotAllowed("OBJECT")
}

// notImplemented answers S3 operations that this endpoint lacks.
func (x *exchange) notImplemented() error {
	return s3err.OperationNotImplemented.New(x.operation)
}

// isBucketSubresource reports whether a query parameter names something that a
// bucket has besides its objects.
func isBucketSubresource(name string) bool {
	switch name {
	case "abac", "accelerate", "acl", "analytics", "cors", "default-storage-class", "encryption",
		"intelligent-tiering", "inventory", "lifecycle", "location", "logging", "metadataAnnotationTable",
		"metadataConfiguration", "metadataInventoryTable", "metadataJournalTable", "metadataTable", "metrics",
		"notification", "object-lock", "ownershipControls", "policy", "policyStatus",
		"publicAccessBlock", "replication", "requestPayment", "session", "tagging", "versioning",
		"website":
		return true
	}
	return false
}

// isObjectSubresource reports whether a query parameter names something that an
// object has besides its content.
func isObjectSubresource(name string) bool {
	switch name {
	case "acl", "annotation", "attributes", "encryption", "legal-hold", "part", "renameObject", "restore",
		"retention", "select", "tagging", "torrent":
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
		return operation{name: name, serve: settingOps{x}.putCORS}, nil
	case x.r.Method == http.MethodDelete && sub == "cors":
		return operation{name: name, serve: settingOps{x}.deleteCORS}, nil
	case x.r.Method == http.MethodPut && sub == "lifecycle":
		return operation{name: name, serve: settingOps{x}.putLifecycle}, nil
	case x.r.Method == http.MethodDelete && sub == "lifecycle":
		return operation{name: name, serve: settingOps{x}.deleteLifecycle}, nil
	case x.r.Method == http.MethodPut && sub == "tagging":
		return operation{name: name, serve: settingOps{x}.putTags}, nil
	case x.r.Method == http.MethodDelete && sub == "tagging":
		return operation{name: name, serve: settingOps{x}.deleteTags}, nil
	case x.r.Method == http.MethodPut && sub == "encryption":
		return operation{name: name, serve: settingOps{x}.putEncryption}, nil
	case x.r.Method == http.MethodDelete && sub == "encryption":
		return operation{name: name, serve: settingOps{x}.deleteEncryption}, nil
	case x.r.Method == http.MethodPut && sub == "acl":
		return operation{name: name, serve: settingOps{x}.putACL}, nil
	case x.r.Method == http.MethodPut && sub == "versioning":
		return operation{name: name, serve: settingOps{x}.putVersioning}, nil
	case x.r.Method != http.MethodGet:
		return operation{name: name, serve: x.notImplemented}, nil
	}
	serve := x.notImplemented
	switch sub {
	case "location":
		serve = settingOps{x}.getLocation
	case "acl":
		serve = settingOps{x}.getACL
	case "versioning":
		serve = settingOps{x}.getVersioning
	case "accelerate":
		serve = x.serveFixedDocument(document.NewEmpty("AccelerateConfiguration"))
	case "logging":
		serve = x.serveFixedDocument(document.NewEmpty("BucketLoggingStatus"))
	case "notification":
		serve = x.serveFixedDocument(document.NewEmpty("NotificationConfiguration"))
	case "requestPayment":
		serve = x.serveFixedDocument(document.RequestPaymentConfiguration{Payer: "BucketOwner"})
	case "ownershipControls":
		serve = x.serveFixedDocument(document.OwnershipControls{Ownership: "BucketOwnerEnforced"})
	case "policy", "policyStatus":
		serve = serveMissingSetting(s3err.NoSuchPolicy)
	case "cors":
		serve = settingOps{x}.getCORS
	case "lifecycle":
		serve = settingOps{x}.getLifecycle
	case "website":
		serve = serveMissingSetting(s3err.NoSuchWebsite)
	case "tagging":
		serve = settingOps{x}.getTags
	case "encryption":
		serve = settingOps{x}.getEncryption
	case "replication":
		serve = serveMissingSetting(s3err.NoSuchReplication)
	case "object-lock":
		serve = serveMissingSetting(s3err.NoSuchBucketLock)
	case "publicAccessBlock":
		serve = serveMissingSetting(s3err.NoSuchPublicAccessBlock)
	case "analytics", "inventory", "metrics", "intelligent-tiering":
		if x.query.Has("id") {
			serve = serveMissingSetting(s3err.NoSuchConfiguration)
		}
	}
	return operation{name: name, serve: serve}, nil
}

func (x *exchange) routeObjectSubresource(sub string) (operation, error) {
	name := subresourceName(x.r.Method, "Object", sub)
	serve := x.notImplemented
	switch x.r.Method + " " + sub {
	case "GET acl":
		serve = settingOps{x}.getACL
	case "PUT acl":
		serve = settingOps{x}.putACL
	case "GET attributes":
		serve = objectOps{x}.getAttributes
	case "GET tagging":
		serve = tagOps{x}.get
	case "PUT tagging":
		serve = tagOps{x}.put
	case "DELETE tagging":
		serve = tagOps{x}.delete
	case "GET retention", "GET legal-hold", "PUT retention", "PUT legal-hold":
		serve = serveMissingSetting(s3err.LockNotConfigured)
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

// serveFixedDocument serves a document with a fixed content.
func (x *exchange) serveFixedDocument(d any) func() error {
	return func() error { return x.writeDocument(http.StatusOK, d) }
}

// serveMissingSetting serves the error for a missing configuration.
func serveMissingSetting(row s3err.Row) func() error {
	return func() error { return row.New() }
}
