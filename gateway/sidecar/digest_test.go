package sidecar

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
	"github.com/stardustdb/stardust/objectstore/s3"
)

func TestOnlyABucketThatIsKnownToCheckIsLeftALargeBodysDigest(t *testing.T) {
	for server, isTrusted := range map[string]bool{"MinIO": true, "SeaweedFS 30GB 4.18": false, "AmazonS3": false, "": false} {
		t.Run(server, func(t *testing.T) { checkWhoChecksTheDigest(t, server, isTrusted) })
	}
}

// checkWhoChecksTheDigest has a bucket that gives a server's name, and checks nothing.
func checkWhoChecksTheDigest(t *testing.T, server string, isTrusted bool) {
	fake, _, endpoint := beforeFake(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Server", server)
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
			if (got.text("Code") == "XAmzContentSHA256Mismatch") != (size == 10 || !isTrusted) {
				t.Errorf("%d bytes with %q and a wrong digest: %d %s", size, query, got.status, got.body)
			}
		}
	}
}

// wantRefusalOfDamage sends a large body with the digest of another.
func wantRefusalOfDamage(t *testing.T, client *party, key, query string, headers ...string) {
	t.Helper()
	got := client.do("PUT", key, query, strings.Repeat("d", 1<<20), append(headers, "X-Amz-Content-Sha256", strings.Repeat("0", 64))...)
	if got.status != http.StatusBadRequest || got.text("Code") != "XAmzContentSHA256Mismatch" {
		t.Errorf("%s with %q %q: %d %s", key, query, headers, got.status, got.body)
	}
}

func TestADamagedUploadIsRefusedAndLeavesNoCopy(t *testing.T) {
	t.Setenv("AWS_CA_BUNDLE", "")
	server := s3test.StartMinIO(t)
	for name, upstream := range map[string]objectstore.Store{"MinIO": upstreamOf(t, server.Endpoint, server.Bucket(t, "upstream")), "not S3": memory.New(nil)} {
		t.Run(name, func(t *testing.T) {
			s, _, endpoint := serve(t, mirroring(t, upstream, &mirror.KeepAll{WithoutWarming: true}))
			client, sound := sidecarParty(t, endpoint), strings.Repeat("s", 1<<20)
			wantRefusalOfDamage(t, client, "new", "")
			wantRefusalOfDamage(t, client, "new", "", "X-Amz-Unknown", "so it is forwarded")

			upload := "uploadId=" + client.must("POST", "k", "uploads", "").text("UploadId")
			etag := client.must("PUT", "k", upload+"&partNumber=1", sound).header.Get("Etag")
			wantRefusalOfDamage(t, client, "k", upload+"&partNumber=1")
			client.must("POST", "k", upload, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+etag+"</ETag></Part></CompleteMultipartUpload>")
			wantRefusalOfDamage(t, client, "k", "")
			awaitDisk(t, s)
			if s.Mirror().Handle().Contains("new") || client.do("GET", "new", "", "").status != http.StatusNotFound || client.must("GET", "k", "", "").body != sound {
				t.Error("damaged bytes were kept")
			}
		})
	}
}

func TestTheSidecarChecksTheDigestForAnAnonymousUpstream(t *testing.T) {
	t.Setenv("AWS_CA_BUNDLE", "")
	careless := kit.Serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
	upstream, err := s3.New(t.Context(), s3.Options{Bucket: "bucket", Endpoint: careless, Anonymous: true})
	kit.Must(t, err)
	_, _, endpoint := serve(t, mirroring(t, upstream, &mirror.KeepAll{WithoutWarming: true}))
	wantRefusalOfDamage(t, sidecarParty(t, endpoint), "k", "")
}
