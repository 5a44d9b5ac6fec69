package s3_test

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/s3"
)

func TestNoChecksumFollowsABodyAtAServerOtherThanAmazons(t *testing.T) {
	t.Setenv("AWS_CA_BUNDLE", "")
	sums := make(chan string, 1)
	server := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); string(body) != "data" {
			t.Errorf("the body is %q", body)
		}
		sums <- r.Header.Get("X-Amz-Checksum-Crc32")
	}))
	defer server.Close()
	store, err := s3.New(t.Context(), s3.Options{
		Bucket: "b", Endpoint: server.URL, HTTPClient: server.Client(), AccessKeyID: s3test.AccessKey, SecretAccessKey: s3test.SecretKey,
	})
	if err != nil {
		t.Fatal(err)
	}
	sum := base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE([]byte("data"))))
	for want, body := range map[string]objectstore.Body{sum: objectstore.Bytes([]byte("data")), "": objectstore.Stream(strings.NewReader("data"), 4)} {
		if _, err := store.Put(t.Context(), "k", body, nil); err != nil {
			t.Fatal(err)
		}
		if got := <-sums; got != want {
			t.Errorf("the header has the checksum %q, want %q", got, want)
		}
	}
}

func TestUpdatesWorkAtAServerThatComparesTheQuotesOfAnETag(t *testing.T) {
	store := fake(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Etag", `"current"`)
		if r.Method == http.MethodPut && r.Header.Get("If-Match") != "current" {
			w.WriteHeader(http.StatusPreconditionFailed)
		}
	})
	for _, etag := range []string{"old", "current", "old", "current"} {
		options := &objectstore.PutOptions{Mode: objectstore.Update, UpdateVersion: objectstore.UpdateVersion{ETag: etag}}
		_, err := store.Put(t.Context(), "k", objectstore.Bytes([]byte("data")), options)
		if etag == "current" && err != nil || etag == "old" && !errors.Is(err, objectstore.ErrPrecondition) {
			t.Errorf("an update of %s: %v", etag, err)
		}
	}
}
