package s3_test

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"errors"
	"hash"
	"hash/crc32"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// lockedBucket wants a checksum, as Amazon does under Object Lock, and none after the body, like Ceph.
func lockedBucket(w http.ResponseWriter, r *http.Request) {
	name, sum := "X-Amz-Checksum-Crc32", hash.Hash(crc32.NewIEEE())
	if r.URL.Query().Has("partNumber") {
		name, sum = "Content-Md5", md5.New()
	}
	_, _ = io.Copy(sum, r.Body)
	if r.Header.Get(name) != base64.StdEncoding.EncodeToString(sum.Sum(nil)) || r.Header.Get("X-Amz-Trailer") != "" {
		w.WriteHeader(http.StatusBadRequest)
	}
}

func storeAt(t *testing.T, server *httptest.Server) *s3.Store {
	t.Cleanup(server.Close)
	t.Setenv("AWS_CA_BUNDLE", "")
	store, err := s3.New(t.Context(), s3.Options{Bucket: "b", Endpoint: server.URL, HTTPClient: server.Client(), AccessKeyID: "a", SecretAccessKey: "secret"})
	kit.Must(t, err)
	return store
}

func TestEveryUploadHasAChecksumInAHeader(t *testing.T) {
	stream := func(data []byte) objectstore.Body { return objectstore.Stream(bytes.NewReader(data), int64(len(data))) }
	for _, start := range []func(http.Handler) *httptest.Server{httptest.NewServer, httptest.NewTLSServer} {
		store := storeAt(t, start(http.HandlerFunc(lockedBucket)))
		for kind, body := range map[string]func([]byte) objectstore.Body{"bytes": objectstore.Bytes, "stream": stream} {
			for _, size := range []int{0, 5000, 3 << 20} {
				data := noise.Bytes(1, size)
				_, ofPut := store.Put(t.Context(), "k", body(data), nil)
				_, ofPart := store.UploadPart(t.Context(), "k", "id", 1, body(data))
				if err := errors.Join(ofPut, ofPart); err != nil {
					t.Errorf("%s of %d: %v", kind, size, err)
				}
			}
		}
	}
}

func TestAStreamIsSentWholeWithoutATemporaryDirectory(t *testing.T) {
	data := noise.Bytes(1, 3<<20)
	store := storeAt(t, httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		got, _ := io.ReadAll(r.Body)
		if !bytes.Equal(got, data) {
			w.WriteHeader(http.StatusBadRequest)
		}
	})))
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "absent"))
	_, err := store.Put(t.Context(), "k", objectstore.Stream(bytes.NewReader(data), int64(len(data))), nil)
	kit.Must(t, err)
}
