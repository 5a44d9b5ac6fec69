package s3_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/s3"
)

func openClient(t *testing.T, endpoint string, client *http.Client) *s3.Store {
	t.Helper()
	t.Setenv("AWS_CA_BUNDLE", "") // the SDK cannot add it to a client that it did not make
	s, err := s3.New(t.Context(), s3.Options{
		Bucket: "bucket", Endpoint: endpoint, PathStyle: true, Region: "us-east-1",
		AccessKeyID: "access", SecretAccessKey: "secret", HTTPClient: client,
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestFailuresOfTheNetworkAreTransient(t *testing.T) {
	data := bytes.Repeat([]byte("0123456789"), 100_000)
	for _, c := range s3test.Breakages() {
		t.Run(c.Name, func(t *testing.T) {
			endpoint, client := c.Start(t, data)
			s := openClient(t, endpoint, client)
			_, _, err := objectstore.ReadAll(t.Context(), s, "object")
			if !objectstore.IsTransient(err) {
				t.Fatalf("the first read ended with %v", err)
			}
			got, _, err := objectstore.ReadAll(t.Context(), s, "object")
			if err != nil || !bytes.Equal(got, data) {
				t.Fatalf("the second read got %d bytes, %v", len(got), err)
			}
		})
	}
}

func TestServersThatAreNotTheOneAskedForAreNotTriedAgain(t *testing.T) {
	data := []byte("object")
	endpoint, _ := s3test.Breakages()[7].Start(t, data) // TLS, untrusted certificate
	_, _, err := objectstore.ReadAll(t.Context(), openClient(t, endpoint, &http.Client{Transport: &http.Transport{}}), "object")
	if err == nil || objectstore.IsTransient(err) {
		t.Errorf("an unknown certificate: %v", err)
	}
}

func TestACanceledCallIsNotTransient(t *testing.T) {
	endpoint, client := s3test.Breakages()[4].Start(t, []byte("object"))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, _, err := objectstore.ReadAll(ctx, openClient(t, endpoint, client), "object"); err == nil || objectstore.IsTransient(err) {
		t.Errorf("%v", err)
	}
}

func TestASuccessWithoutItsResultIsRetried(t *testing.T) {
	for _, body := range []string{
		"", `<?xml version="1.0" encoding="UTF-8"?>` + "\n  ", "<html>busy</html>", "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>",
	} {
		s := fake(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodDelete {
				t.Errorf("%q: the source is deleted without a copy", body)
			}
			_, _ = io.WriteString(w, body)
		})
		_, listed := s.ListWithDelimiter(t.Context(), nil)
		_, completed := s.CompleteMultipart(t.Context(), "a", "id", []objectstore.Part{{Number: 1, ETag: "e"}}, nil)
		for call, err := range map[string]error{"list": listed, "complete": completed, "rename": s.Rename(t.Context(), "a", "b", nil)} {
			if !objectstore.IsTransient(err) {
				t.Errorf("%q: %s: %v", body, call, err)
			}
		}
	}
}

func TestTheLastPageNeedNotSayThatItIs(t *testing.T) {
	s := fake(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<ListBucketResult><Name>bucket</Name></ListBucketResult>")
	})
	if _, err := s.ListWithDelimiter(t.Context(), nil); err != nil {
		t.Error(err)
	}
}
