package s3

import (
	"github.com/aws/aws-sdk-go-v2/service/s3"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/stardustdb/stardust/objectstore"
)

// withStorage adds the headers of an objectstore.S3Storage, which the extensions or the store may have.
func (s *Store) withStorage(extensions objectstore.Extensions) func(*s3.Options) {
	storage, _ := objectstore.ExtensionOf[objectstore.S3Storage](extensions)
	if storage.Encryption == "" && storage.KMSKeyID == "" {
		storage.Encryption, storage.KMSKeyID = s.storage.Encryption, s.storage.KMSKeyID
	}
	return func(o *s3.Options) {
		for _, header := range [...]struct{ name, value string }{
			{"X-Amz-Storage-Class", storage.Class},
			{"X-Amz-Server-Side-Encryption", storage.Encryption},
			{"X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", storage.KMSKeyID},
			{"X-Amz-Server-Side-Encryption-Context", storage.EncryptionContext},
			{"X-Amz-Server-Side-Encryption-Bucket-Key-Enabled", storage.BucketKeyEnabled},
		} {
			if header.value != "" {
				o.APIOptions = append(o.APIOptions, smithyhttp.SetHeaderValue(header.name, header.value))
			}
		}
	}
}
