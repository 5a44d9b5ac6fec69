package s3_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/store/retry"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/s3"
)

func TestAChangedCredentialsFileIsReadAgain(t *testing.T) {
	var signed atomic.Value
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { signed.Store(r.Header.Get("Authorization")) }))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "credentials")
	for name, value := range map[string]string{
		"AWS_SHARED_CREDENTIALS_FILE": file, "AWS_CONFIG_FILE": file + ".none", "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_PROFILE": "backup", "AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "",
	} {
		t.Setenv(name, value)
	}
	var store objectstore.Store
	for _, step := range [][2]string{
		{"aws_access_key_id=ONE\naws_secret_access_key=first", "ONE"},
		{"aws_access_key_id=TWO\naws_secret_access_key=second", "TWO"},
		{"aws_access_key_id=HAL", "TWO"},
		{"aws_access_key_id=HALF\naws_secret_access_key=the rest", "HALF"},
	} {
		err := os.WriteFile(file, []byte("[backup]\n"+step[0]), 0o600)
		if err == nil && store == nil {
			store, err = s3.New(t.Context(), s3.Options{Bucket: "b", Endpoint: server.URL})
		}
		if err == nil {
			err = store.Delete(t.Context(), "k")
		}
		if got, _ := signed.Load().(string); err != nil || !strings.Contains(got, "Credential="+step[1]+"/") {
			t.Fatalf("want %s: %s, %v", step[1], got, err)
		}
	}
}

func TestAnExpiredTokenIsNamedAlsoByAHead(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadRequest)
		_, _ = io.WriteString(w, "<Error><Code>ExpiredToken</Code></Error>")
	}))
	defer server.Close()
	store, err := s3.New(t.Context(), s3.Options{Bucket: "b", Endpoint: server.URL, Anonymous: true})
	if err == nil {
		_, err = objectstore.Head(t.Context(), store, "k")
	}
	if !errors.Is(err, objectstore.ErrUnauthenticated) || !strings.Contains(err.Error(), "ExpiredToken") {
		t.Error(err)
	}
}

func TestACallWhoseTokenHasExpiredIsTriedAgainWithANewOne(t *testing.T) {
	issuer := s3test.StartIssuer(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !issuer.Refuses(w, r) {
			_, _ = io.WriteString(w, "x")
		}
	}))
	defer server.Close()
	driver, err := s3.New(t.Context(), s3.Options{Bucket: "b", Endpoint: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	store := retry.New(driver, &retry.Options{MaxRetries: 1, Backoff: objectstore.Backoff{Init: time.Microsecond}})
	for name, call := range map[string]func() error{
		"put":  func() error { _, err := store.Put(t.Context(), "k", objectstore.Bytes(nil), nil); return err },
		"get":  func() error { _, _, err := objectstore.ReadAll(t.Context(), store, "k"); return err },
		"head": func() error { _, err := objectstore.Head(t.Context(), store, "k"); return err },
		"forward": func() error {
			_, err := store.(objectstore.S3Forwarder).ForwardS3(t.Context(), &objectstore.S3Request{Method: http.MethodGet, Key: "k", Query: "acl"})
			return err
		},
	} {
		for range 2 {
			if err := call(); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			issuer.Expire()
		}
	}
}

func TestOnlyARefusalOfTheSourceMeansWrongKeys(t *testing.T) {
	for status, isBusy := range map[int]bool{500: true, 503: true, 429: true, 400: false, 403: false} {
		var asked atomic.Int64
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path != "/credentials":
			case asked.Add(1) == 1:
				http.Error(w, "not now", status)
			default:
				_, _ = io.WriteString(w, `{"AccessKeyId": "practice", "SecretAccessKey": "practice", "Token": "practice"}`)
			}
		}))
		defer server.Close()
		none := filepath.Join(t.TempDir(), "none")
		for name, value := range map[string]string{
			"AWS_SHARED_CREDENTIALS_FILE": none, "AWS_CONFIG_FILE": none, "AWS_EC2_METADATA_DISABLED": "true", "AWS_PROFILE": "",
			"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_CONTAINER_CREDENTIALS_FULL_URI": server.URL + "/credentials",
		} {
			t.Setenv(name, value)
		}
		driver, err := s3.New(t.Context(), s3.Options{Bucket: "b", Endpoint: server.URL})
		if err != nil {
			t.Fatal(err)
		}
		store := retry.New(driver, &retry.Options{MaxRetries: 1, Backoff: objectstore.Backoff{Init: time.Microsecond}})
		_, err = store.Put(t.Context(), "k", objectstore.Bytes(nil), nil)
		if isBusy && err != nil || !isBusy && !errors.Is(err, objectstore.ErrUnauthenticated) {
			t.Errorf("after a %d of the source: %v", status, err)
		}
	}
}
