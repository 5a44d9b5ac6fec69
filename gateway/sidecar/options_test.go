package sidecar

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/stardustdb/stardust/mirror"
)

func TestEncryptionAndStorageClassReachAnS3Upstream(t *testing.T) {
	t.Setenv("AWS_CA_BUNDLE", "")
	writes := make(chan http.Header, 3)
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			writes <- r.Header
		}
		writePlainText(w, http.StatusOK, "<Result><UploadId>1</UploadId></Result>")
	}))
	defer bucket.Close()
	_, client, _ := serve(t, mirroring(t, upstreamOf(t, bucket.URL, "bucket"), &mirror.KeepAll{WithoutWarming: true}))
	name, key, kms := aws.String("mirror"), aws.String("k"), aws.String("the-key")
	if _, err := client.PutObject(t.Context(), &awss3.PutObjectInput{
		Bucket: name, Key: key, ServerSideEncryption: types.ServerSideEncryptionAwsKms, SSEKMSKeyId: kms, StorageClass: types.StorageClassStandardIa,
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := client.CreateMultipartUpload(t.Context(), &awss3.CreateMultipartUploadInput{
		Bucket: name, Key: key, ServerSideEncryption: types.ServerSideEncryptionAwsKms, SSEKMSKeyId: kms, StorageClass: types.StorageClassStandardIa,
	}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		h := <-writes
		if h.Get("X-Amz-Server-Side-Encryption") != "aws:kms" || h.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id") != *kms || h.Get("X-Amz-Storage-Class") != "STANDARD_IA" {
			t.Errorf("the bucket got %v", h)
		}
	}
	_, err := client.PutObject(t.Context(), &awss3.PutObjectInput{Bucket: name, Key: key, SSECustomerAlgorithm: aws.String("AES256")})
	if err != nil || (<-writes).Get("X-Amz-Server-Side-Encryption-Customer-Algorithm") != "AES256" {
		t.Errorf("with a customer's key: %v", err)
	}
}

func TestEncryptionThatTheUpstreamWouldIgnoreIsRefusedAndLogged(t *testing.T) {
	inScene(t, func(s *scene) {
		s.start()
		got := s.call(http.MethodPut, "/mirror/k", http.Header{"X-Amz-Server-Side-Encryption": {"AES256"}}, nil)
		if pass(time.Second); got.status != http.StatusNotImplemented || !strings.Contains(s.log.String(), "NotImplemented") {
			s.Errorf("%v\n%s", got, &s.log)
		}
	})
}
