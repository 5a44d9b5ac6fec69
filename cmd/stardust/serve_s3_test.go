package main

import (
	"bytes"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
)

func connectS3(c *http.Client, access, secret string) *awss3.Client {
	return awss3.New(awss3.Options{
		BaseEndpoint: aws.String("http://localhost"), Region: "us-east-1", UsePathStyle: true, HTTPClient: c,
		Credentials: credentials.NewStaticCredentialsProvider(access, secret, ""),
	})
}

func TestAFilePutByS3IsThereForAll(t *testing.T) {
	dir := t.TempDir()
	people := filepath.Join(dir, "accounts")
	secret := func(args ...string) string {
		t.Helper()
		e := newEnv()
		var out, said bytes.Buffer
		e.out.Reset(&out)
		e.err = &said
		if code := run(t.Context(), e, append([]string{"token", "add", people}, args...)); code != exitOK {
			t.Fatalf("token: %s", said.String())
		}
		return strings.TrimSpace(out.String())
	}
	whole, bounded, plain := secret("whole", "--s3"), secret("bounded", "--s3", "--read-only", "--root", "/bucket/a"), secret("plain")
	c := serveSocket(t, filepath.Join(dir, "db"), "--users", people)
	put := func(client *awss3.Client, key string) error {
		_, err := client.PutObject(t.Context(), &awss3.PutObjectInput{Bucket: aws.String("bucket"), Key: aws.String(key), Body: strings.NewReader("content")})
		return err
	}
	look := func(client *awss3.Client, key string) error {
		_, err := client.HeadObject(t.Context(), &awss3.HeadObjectInput{Bucket: aws.String("bucket"), Key: aws.String(key)})
		return err
	}
	all := connectS3(c, "whole", whole)
	if _, err := all.CreateBucket(t.Context(), &awss3.CreateBucketInput{Bucket: aws.String("bucket")}); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"a/f", "b/f"} {
		if err := put(all, key); err != nil {
			t.Fatal(err)
		}
	}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/v1/files/bucket/a/f", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+plain)
	resp, err := c.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	if err != nil || string(text) != "content" {
		t.Errorf("by path: %s %s, %v", resp.Status, text, err)
	}
	some := connectS3(c, "bounded", bounded)
	if err := look(some, "a/f"); err != nil {
		t.Errorf("a bounded key: %v", err)
	}
	if err := look(some, "b/f"); err == nil {
		t.Error("a bounded key reads elsewhere")
	}
	if err := put(some, "a/g"); err == nil {
		t.Error("a read-only key writes")
	}
	if err := look(connectS3(c, "plain", plain), "a/f"); err == nil {
		t.Error("a token that is none of S3 signs")
	}
}
