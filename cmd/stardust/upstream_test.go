package main

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
)

// The writer is still running when the second replica starts, so it cannot have pushed on exit.
func TestAnS3WriteReachesAnotherReplica(t *testing.T) {
	t.Setenv(envAccessKey, "access")
	t.Setenv(envSecretKey, "secret")
	dir, bucket := t.TempDir(), "file://"+t.TempDir()
	writer := connectS3(serveSocket(t, filepath.Join(dir, "one"), "--upstream", bucket), "access", "secret")
	if _, err := writer.CreateBucket(t.Context(), &awss3.CreateBucketInput{Bucket: new("data")}); err != nil {
		t.Fatal(err)
	}
	if _, err := writer.PutObject(t.Context(), &awss3.PutObjectInput{Bucket: new("data"), Key: new("a.txt"), Body: strings.NewReader("from S3")}); err != nil {
		t.Fatal(err)
	}
	other := serveSocket(t, filepath.Join(dir, "two"), "--upstream", bucket)
	// The page, and what it asks for.
	for path, want := range map[string]string{"/": "Stardust", "/v1/files/data/": "a.txt", "/v1/files/data/a.txt": "from S3"} {
		if code, text := fetch(t, other, "GET", path, ""); code != http.StatusOK || !strings.Contains(text, want) {
			t.Errorf("%s: %d %s", path, code, text)
		}
	}
}
