package s3

import (
	"errors"
	"net/http"
	"strings"

	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/internal/gateway/s3store"
)

// settingOps serve the settings of buckets and objects, such as ACLs, CORS and versioning.
type settingOps struct{ *exchange }

// getLocation serves GetBucketLocation; S3 reports us-east-1 as an empty name.
func (x settingOps) getLocation() error {
	region := x.options.Region
	if region == "us-east-1" {
		region = ""
	}
	return x.writeDocument(http.StatusOK, document.LocationConstraint{Region: region})
}

// getACL serves the access control list of a private bucket or object: its
// owner may do everything.
func (x settingOps) getACL() error {
	if x.path != "" {
		if _, err := x.stat(); err != nil {
			return err
		}
	}
	return x.writeDocument(http.StatusOK, document.FullControl(x.owner()))
}

// putACL accepts the canned lists that change nothing.
func (x settingOps) putACL() error {
	if err := x.checkACL(); err != nil {
		return err
	}
	if x.r.Header.Get("X-Amz-Acl") == "" {
		if err := x.checkPolicyDocument(); err != nil {
			return err
		}
	}
	if x.path != "" {
		if _, err := x.stat(); err != nil {
			return err
		}
	}
	x.writeEmpty()
	return nil
}

// checkPolicyDocument accepts a list that gives the owner full control and
// nobody else anything.
func (x settingOps) checkPolicyDocument() error {
	var list struct {
		Grant []struct {
			Grantee struct {
				ID string
			}
			Permission string
		}
	}
	err := x.readDocument("AccessControlPolicy", false, func(c xmlChild) error {
		if c.name() != "AccessControlList" {
			return c.skip()
		}
		return c.decode(&list)
	})
	if err != nil {
		return err
	}
	if len(list.Grant) == 0 {
		return malformedXML(errors.New("no grants"))
	}
	for _, grant := range list.Grant {
		if strings.TrimSpace(grant.Grantee.ID) != x.owner() || strings.TrimSpace(grant.Permission) != "FULL_CONTROL" {
			return s3err.ACLNotSupported.New()
		}
	}
	return nil
}

// checkACL refuses headers that would open an object to others.
func (q *request) checkACL() error {
	switch acl := q.header("X-Amz-Acl"); acl {
	case "", "private", "bucket-owner-full-control", "bucket-owner-read":
	case "public-read", "public-read-write", "authenticated-read", "aws-exec-read", "log-delivery-write":
		return s3err.ACLNotSupported.New()
	default:
		return s3err.ACLUnknown.New(acl).Argument("x-amz-acl", acl)
	}
	for _, name := range [...]string{"Read", "Write", "Read-Acp", "Write-Acp", "Full-Control"} {
		if q.header("X-Amz-Grant-"+name) != "" {
			return s3err.ACLNotSupported.New()
		}
	}
	return nil
}

// The endpoint encrypts nothing itself. An [s3store.EncryptedStore] encrypts every object, whatever a
// client asks for, as S3 does. So a client may ask for that cipher, and nothing needs to be stored.

const (
	encryptionHeader = "X-Amz-Server-Side-Encryption"
	kmsKeyHeader     = "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"
	aes256           = "AES256"
)

func (b *bucket) isEncrypted() bool {
	store, ok := b.store.(s3store.EncryptedStore)
	return ok && store.Encrypted()
}

// checkEncryption refuses an algorithm or a KMS key that the bucket does not encrypt with. Either may be empty.
func (b *bucket) checkEncryption(algorithm, kmsKey string) error {
	store, isDatabase := b.store.(s3store.EncryptedStore)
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

// setEncryptionHeader says in the answer to a request for an object that the object is encrypted, if it is.
func (x *exchange) setEncryptionHeader() {
	if x.bucket.isEncrypted() {
		x.w.Header().Set(encryptionHeader, aes256)
	}
}

// getEncryption serves GetBucketEncryption.
func (x settingOps) getEncryption() error {
	if !x.bucket.isEncrypted() {
		return s3err.NoSuchEncryption.New()
	}
	return x.writeDocument(http.StatusOK, document.ServerSideEncryptionConfiguration{Algorithm: aes256})
}

// putEncryption serves PutBucketEncryption, which can only ask for the current state.
func (x settingOps) putEncryption() error {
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
func (x settingOps) deleteEncryption() error {
	_, isDatabase := x.bucket.store.(s3store.EncryptedStore)
	if !isDatabase {
		return x.notImplemented()
	}
	x.writeStatus(http.StatusNoContent)
	return nil
}

// getVersioning serves GetBucketVersioning.
func (x settingOps) getVersioning() error {
	if !x.options.Versioned {
		return x.writeDocument(http.StatusOK, document.NewEmpty("VersioningConfiguration"))
	}
	return x.writeDocument(http.StatusOK, document.VersioningConfiguration{Status: "Enabled"})
}

// putVersioning serves PutBucketVersioning, which can only ask for the current state.
func (x settingOps) putVersioning() error {
	if !x.options.Versioned {
		return x.notImplemented()
	}
	status := ""
	err := x.readDocument("VersioningConfiguration", false, func(child xmlChild) (err error) {
		if child.name() != "Status" {
			return child.skip()
		}
		status, err = child.text()
		return err
	})
	switch {
	case err != nil:
		return err
	case status == "Suspended":
		return s3err.OperationNotImplemented.New("suspending versioning")
	case status != "Enabled":
		return s3err.MalformedXML.New()
	}
	if store, ok := x.bucket.store.(s3store.MarkerStore); ok {
		if err := store.EnableVersioning(x.r.Context()); err != nil {
			return err
		}
	}
	x.writeEmpty()
	return nil
}
