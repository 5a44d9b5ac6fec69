package s3

import (
	"errors"
	"net/http"

	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/gateway/s3/s3err"
)

// The endpoint encrypts nothing itself. An [EncryptedStore] encrypts every object, whatever a
// client asks for, as S3 does. So a client may ask for that cipher, and nothing needs to be stored.

const (
	encryptionHeader = "X-Amz-Server-Side-Encryption"
	kmsKeyHeader     = "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"
	aes256           = "AES256"
)

func (b *bucket) isEncrypted() bool {
	store, ok := b.store.(EncryptedStore)
	return ok && store.Encrypted()
}

// checkEncryption refuses an algorithm or a KMS key that the bucket does not encrypt with. Either may be empty.
func (b *bucket) checkEncryption(algorithm, kmsKey string) error {
	store, isDatabase := b.store.(EncryptedStore)
	switch {
	case kmsKey != "":
		return s3err.OperationNotImplemented.New("server-side encryption with a KMS key")
	case algorithm == "":
		return nil
	case algorithm != aes256 || !isDatabase:
		return s3err.OperationNotImplemented.New("the server-side encryption " + algorithm)
	case !store.Encrypted():
		return s3err.NotEncrypted.New()
	}
	return nil
}

// tellEncryption says in the answer to a request for an object that the object is encrypted, if it is.
func (x *exchange) tellEncryption() {
	if x.bucket.isEncrypted() {
		x.w.Header().Set(encryptionHeader, aes256)
	}
}

// getEncryption serves GetBucketEncryption.
func (x settings) getEncryption() error {
	if !x.bucket.isEncrypted() {
		return s3err.NoSuchEncryption.New()
	}
	return x.writeDocument(http.StatusOK, document.ServerSideEncryptionConfiguration{Algorithm: aes256})
}

// putEncryption serves PutBucketEncryption, which can only ask for the current state.
func (x settings) putEncryption() error {
	var rule struct {
		Algorithm string `xml:"ApplyServerSideEncryptionByDefault>SSEAlgorithm"`
		KMSKey    string `xml:"ApplyServerSideEncryptionByDefault>KMSMasterKeyID"`
	}
	rules := 0
	err := x.readDocument("ServerSideEncryptionConfiguration", false, func(child xmlChild) error {
		if child.name() != "Rule" {
			return child.skip()
		}
		rules++
		return child.decode(&rule)
	})
	if err != nil {
		return err
	}
	if rules != 1 || rule.Algorithm == "" {
		return malformedXML(errors.New("not one Rule with an SSEAlgorithm"))
	}
	err = x.bucket.checkEncryption(rule.Algorithm, rule.KMSKey)
	if err != nil {
		return err
	}
	x.writeEmpty()
	return nil
}

// deleteEncryption serves DeleteBucketEncryption. As on S3, that returns to the default, which is never left here.
func (x settings) deleteEncryption() error {
	_, isDatabase := x.bucket.store.(EncryptedStore)
	if !isDatabase {
		return x.notImplemented()
	}
	x.writeStatus(http.StatusNoContent)
	return nil
}
