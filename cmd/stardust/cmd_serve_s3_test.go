package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stardustdb/stardust/client"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

func connectS3(c *http.Client, access, secret string) *awss3.Client {
	return awss3.New(awss3.Options{
		BaseEndpoint: aws.String("http://localhost"), Region: "us-east-1", UsePathStyle: true, HTTPClient: c,
		Credentials: credentials.NewStaticCredentialsProvider(access, secret, ""),
	})
}

// addToken adds a token to an accounts file and returns its secret.
func addToken(t *testing.T, people string, args ...string) string {
	t.Helper()
	e := newEnv()
	var out, said bytes.Buffer
	e.Out.Reset(&out)
	e.Err = &said
	if code := run(t.Context(), e, append([]string{"token", "add", people}, args...)); code != ui.ExitOK {
		t.Fatalf("token: %s", said.String())
	}
	return strings.TrimSpace(out.String())
}

func TestAFilePutByS3IsThereForAll(t *testing.T) {
	dir := t.TempDir()
	people := filepath.Join(dir, "accounts")
	secret := func(args ...string) string { return addToken(t, people, args...) }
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

func TestSeveralDatabasesAreABucketEach(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	people := filepath.Join(dir, "accounts")
	secrets := map[string]string{"whole": addToken(t, people, "whole", "--s3")}
	for _, root := range []string{"public", "photos"} {
		secrets[root] = addToken(t, people, root, "--s3", "--root", "/"+root)
	}
	c := serveSocket(t, filepath.Join(dir, "No_Bucket.db"), filepath.Join(dir, "photos.db"), filepath.Join(dir, "notes.db"), "--users", people)
	as := func(name string) *awss3.Client { return connectS3(c, name, secrets[name]) }
	photos, notes := aws.String("photos"), aws.String("notes")
	put := func(name, key string) error {
		_, err := as(name).PutObject(ctx, &awss3.PutObjectInput{Bucket: photos, Key: &key, Body: strings.NewReader(key)})
		return err
	}
	copyToNotes := func(name, key string) error {
		_, err := as(name).CopyObject(ctx, &awss3.CopyObjectInput{Bucket: notes, Key: aws.String("public/copy"), CopySource: aws.String("photos/" + key)})
		return err
	}
	list := func(name, prefix string) error {
		_, err := as(name).ListObjectsV2(ctx, &awss3.ListObjectsV2Input{Bucket: photos, Prefix: &prefix})
		return err
	}
	if err := errors.Join(put("whole", "secret"), put("public", "public/f"), copyToNotes("public", "public/f"), list("public", "public/"), list("whole", "")); err != nil {
		t.Fatal(err)
	}
	for what, err := range map[string]error{
		"writing outside the root":       put("public", "f"),
		"copying from outside the root":  copyToNotes("public", "secret"),
		"listing the whole database":     list("public", ""),
		"taking the root for a database": put("photos", "f"),
	} {
		if err == nil || !strings.Contains(err.Error(), "AccessDenied") {
			t.Errorf("%s: %v, want AccessDenied", what, err)
		}
	}
	buckets, err := as("whole").ListBuckets(ctx, nil)
	if err != nil || len(buckets.Buckets) != 2 || *buckets.Buckets[0].Name != *notes || *buckets.Buckets[1].Name != *photos {
		t.Errorf("the buckets: %+v, %v", buckets, err)
	}
	api, err := client.New("http://localhost/notes/", &client.Options{HTTP: c, Token: secrets["public"]})
	if err != nil {
		t.Fatal(err)
	}
	if versions, err := api.History(ctx, "copy"); err != nil || len(versions) != 1 || versions[0].Digest != sha256.Sum256([]byte("public/f")) {
		t.Errorf("the copy, through the API: %+v, %v", versions, err)
	}
	if _, err := as("whole").DeleteObject(ctx, &awss3.DeleteObjectInput{Bucket: photos, Key: aws.String("secret")}); err != nil {
		t.Fatal(err)
	}
	history, err := as("whole").ListObjectVersions(ctx, &awss3.ListObjectVersionsInput{Bucket: photos})
	if err != nil || len(history.Versions) != 2 || len(history.DeleteMarkers) != 1 {
		t.Errorf("the versions: %+v, %v", history, err)
	}
}
