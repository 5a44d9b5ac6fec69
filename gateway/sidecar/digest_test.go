package sidecar

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestTheBucketGetsTheClientsDigestAndTheSidecarStillChecksIt(t *testing.T) {
	fake, _, endpoint := beforeFake(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Etag", `"e"`)
		if r.URL.Query().Has("uploads") {
			fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>own</UploadId></InitiateMultipartUploadResult>")
		}
	})
	client := sidecarParty(t, endpoint)
	client.must("POST", "k", "uploads", "")
	for _, query := range []string{"", "uploadId=own&partNumber=1", "uploadId=other&partNumber=1"} {
		for _, size := range []int{10, 1 << 20} {
			body := strings.Repeat("x", size)
			client.must("PUT", "k", query, body)
			fake.mu.Lock()
			sent := fake.written.Get("X-Amz-Content-Sha256")
			fake.mu.Unlock()
			if sent != fmt.Sprintf("%x", sha256.Sum256([]byte(body))) {
				t.Errorf("%d bytes with %q: the bucket got %s", size, query, sent)
			}
			got := client.do("PUT", "k", query, body, "X-Amz-Content-Sha256", strings.Repeat("0", 64))
			if got.text("Code") != "XAmzContentSHA256Mismatch" {
				t.Errorf("%d bytes with %q and a wrong digest: %d %s", size, query, got.status, got.body)
			}
		}
	}
}
