package objectstore

// S3Storage is an extension of a Put or a multipart upload that tells S3 how to keep the object.
// Its fields are the values of S3's headers; empty ones are not sent. Other drivers ignore it.
type S3Storage struct {
	Class             string // x-amz-storage-class
	Encryption        string // x-amz-server-side-encryption
	KMSKeyID          string // x-amz-server-side-encryption-aws-kms-key-id
	EncryptionContext string // x-amz-server-side-encryption-context
	BucketKeyEnabled  string // x-amz-server-side-encryption-bucket-key-enabled
}
