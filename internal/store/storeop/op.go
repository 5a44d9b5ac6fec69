// Package storeop names the operations of a store, as errors, metrics, logs and injected faults report them.
package storeop

// The multipart operations stand for the methods of an Upload and of a MultipartStore alike.
const (
	Open              = "open" // of the store itself
	Get               = "get"
	Head              = "head"
	Put               = "put"
	Delete            = "delete"
	DeleteAll         = "delete all"
	List              = "list"
	ListWithDelimiter = "list with delimiter"
	Copy              = "copy"
	Rename            = "rename"
	Tags              = "tags"
	CreateMultipart   = "create multipart"
	UploadPart        = "upload part"
	CompleteMultipart = "complete multipart"
	AbortMultipart    = "abort multipart"
	ListParts         = "list parts"
	ListMultiparts    = "list multiparts"
	GetSetting        = "get setting" // of a bucket or an object, by an S3Forwarder
	SetSetting        = "set setting"
	Versions          = "versions" // of a VersionedStore
)
