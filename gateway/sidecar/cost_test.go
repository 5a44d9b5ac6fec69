package sidecar

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// metered is a sidecar before a bucket whose calls are recorded.
type metered struct {
	*party
	sidecar *Sidecar
	mu      sync.Mutex
	calls   []*http.Request
}

func newMetered(t *testing.T, change func(*Options)) *metered {
	t.Helper()
	t.Setenv("AWS_CA_BUNDLE", "")
	bucket, err := s3.NewHandler(memory.New(nil), s3.Options{Bucket: "bucket", Credentials: map[string]string{s3test.AccessKey: s3test.SecretKey}})
	if err != nil {
		t.Fatal(err)
	}
	m := &metered{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.mu.Lock()
		m.calls = append(m.calls, r.Clone(r.Context()))
		m.mu.Unlock()
		bucket.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	options := mirroring(t, upstreamOf(t, server.URL, "bucket"), &mirror.KeepAll{WithoutWarming: true})
	options.WriteOnce = false
	change(&options)
	s, _, endpoint := serve(t, options)
	<-s.Ready()
	m.party, m.sidecar = sidecarParty(t, endpoint), s
	m.take()
	return m
}

func (m *metered) take() []*http.Request {
	m.mu.Lock()
	defer m.mu.Unlock()
	calls := m.calls
	m.calls = nil
	return calls
}

// awaitCopy waits for the copy of "k". One that has trailed needs a HEAD, which is not recorded.
func (m *metered) awaitCopy() {
	awaitDisk(m.t, m.sidecar)
	before := m.take()
	_, _ = objectstore.Head(m.t.Context(), m.sidecar.mirror, "k")
	m.mu.Lock()
	defer m.mu.Unlock()
	m.calls = before
}

// wantCalls checks the methods of the bucket's calls since the last look.
func (m *metered) wantCalls(what, want string) {
	m.t.Helper()
	var methods []string
	for _, r := range m.take() {
		methods = append(methods, r.Method)
	}
	if strings.Join(methods, " ") != want {
		m.t.Errorf("%s: the bucket got %v, want [%s]", what, methods, want)
	}
}

func TestHarmlessHeadersDoNotCostTheCopy(t *testing.T) {
	m := newMetered(t, func(*Options) {})
	payer := []string{"X-Amz-Request-Payer", "requester"}
	m.must("PUT", "k", "", "bytes", payer...)
	m.awaitCopy()
	m.must("HEAD", "k", "", "", payer...)
	m.do("GET", "absent", "", "", payer...)
	for _, r := range m.take() {
		if r.Header.Get(payer[0]) != payer[1] {
			t.Errorf("the bucket's %s lacks %s", r.Method, payer[0])
		}
	}
	m.must("GET", "k", "", "", payer...)
	m.wantCalls("a read that accepts charges", "HEAD")
	for range 3 {
		m.must("GET", "k", "", "", "X-Amz-Expected-Bucket-Owner", s3test.AccessKey)
	}
	m.wantCalls("three reads with the right owner", "GET HEAD HEAD")
	got := m.do("GET", "k", "", "", "X-Amz-Expected-Bucket-Owner", "another")
	if got.status != http.StatusForbidden {
		t.Errorf("a read with the wrong owner got %d", got.status)
	}
}

func TestAQuestionCostsOneCall(t *testing.T) {
	m := newMetered(t, func(*Options) {})
	for key, call := range map[string]string{"k": "HEAD", boundary: "GET"} {
		etag := m.must("PUT", key, "", "bytes").header.Get("Etag")
		m.awaitCopy()
		m.take()
		got := m.do("GET", key, "", "", "If-None-Match", etag)
		if got.status != http.StatusNotModified || got.header.Get("Etag") != etag || got.header.Get("Last-Modified") == "" {
			t.Errorf("%s: %d %v, want 304 with the validators", key, got.status, got.header)
		}
		m.wantCalls("a 304 for "+key, call)
		m.must("GET", key, "", "", "If-Match", etag)
		m.wantCalls("an If-Match of "+key, call)
	}
}

func TestAnUploadWithChecksumsMakesACopy(t *testing.T) {
	m := newMetered(t, func(*Options) {})
	body := strings.Repeat("z", 300_000)
	for algorithm, headers := range map[string][]string{"SHA256": {"X-Amz-Checksum-Sha256", "auto"}, "CRC32": {"X-Amz-Trailer", "x-amz-checksum-crc32"}} {
		upload := "uploadId=" + m.must("POST", "k", "uploads", "", "X-Amz-Checksum-Algorithm", algorithm).text("UploadId")
		part := m.must("PUT", "k", upload+"&partNumber=1", body, headers...).header
		done := m.must("POST", "k", upload, fmt.Sprintf(
			"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>%s</ETag><Checksum%s>%s</Checksum%[2]s></Part></CompleteMultipartUpload>",
			part.Get("Etag"), algorithm, part.Get("X-Amz-Checksum-"+algorithm)))
		m.awaitCopy()
		got := m.must("GET", "k", "", "", "X-Amz-Checksum-Mode", "ENABLED")
		sum := done.text("Checksum" + algorithm)
		if got.body != body || sum == "" || got.header.Get("X-Amz-Checksum-"+algorithm) != sum {
			t.Errorf("%s: completed with %s; read %d bytes with %v", algorithm, done.body, len(got.body), got.header)
		}
		m.wantCalls(algorithm, "POST PUT POST HEAD HEAD")
	}
}

func TestAChangeOfTagsOrMetadataKeepsTheBytes(t *testing.T) {
	fake, _, endpoint := beforeFake(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("ETag", `"same"`)
		if r.Method == http.MethodHead {
			w.Header().Set("Content-Length", "5")
			w.Header().Set("X-Amz-Tagging-Count", "1")
		}
	})
	client := sidecarParty(t, endpoint)
	for query, headers := range map[string][]string{"tagging": nil, "legal-hold": nil, "": {"X-Amz-Copy-Source", "mirror/k"}} {
		awaitDisk(t, fake.sidecar)
		client.must("PUT", "k", "", "bytes")
		awaitDisk(t, fake.sidecar)
		client.must("PUT", "k", query, "", headers...)
		got := client.must("GET", "k", "", "")
		sent := fake.take()
		if got.body != "bytes" || got.header.Get("X-Amz-Tagging-Count") != "1" || strings.Contains(sent, "GET /bucket/in/k") {
			t.Errorf("?%s: read %q with %v; the bucket got\n%s", query, got.body, got.header, sent)
		}
	}
}

func TestTheBucketsOwnNameIsServedToo(t *testing.T) {
	m := newMetered(t, func(*Options) {})
	m.bucket = "bucket"
	m.must("PUT", "k", "", "bytes")
	m.must("PUT", "copy", "", "", "X-Amz-Copy-Source", "bucket/k")
	got := m.must("GET", "", "list-type=2", "")
	if got.text("Name") != "bucket" || len(got.texts("Key")) != 2 {
		t.Errorf("the listing is %s", got.body)
	}
}

func TestAnUnsignedRequestChangesNoSetting(t *testing.T) {
	m := newMetered(t, func(o *Options) { o.Anonymous = true })
	for _, method := range []string{"PUT", "DELETE"} {
		for _, target := range []string{"?policy", "?lifecycle", "?versioning", "?acl", "?cors", "/?tagging", "//?policy"} {
			answer, err := http.DefaultTransport.RoundTrip(httptest.NewRequest(method, m.endpoint+"/mirror"+target, nil))
			if err != nil {
				t.Fatal(err)
			}
			text, _ := io.ReadAll(answer.Body)
			_ = answer.Body.Close()
			if target == "?policy" && !strings.Contains(string(text), "must be signed") {
				t.Errorf("%s %s does not name its cause: %s", method, target, text)
			}
			if answer.StatusCode/100 != 4 {
				t.Errorf("%s %s got %d", method, target, answer.StatusCode)
			}
			m.wantCalls(method+" "+target, "")
		}
	}
	m.do("PUT", "", "policy", "{}")
	m.wantCalls("a signed change", "PUT")
}

func TestAReadOnlySidecarChangesNothing(t *testing.T) {
	m := newMetered(t, func(o *Options) { o.ReadOnly = true })
	for _, r := range [][3]string{{"PUT", "k"}, {"DELETE", "k"}, {"POST", "k", "uploads"}, {"PUT", "k", "tagging"}, {"PUT", "", "policy"}, {"POST", "", "delete"}} {
		got := m.do(r[0], r[1], r[2], "<Delete><Object><Key>k</Key></Object></Delete>", "Content-Md5", "auto")
		if got.text("Code") != "AccessDenied" {
			t.Errorf("%v got %d %s", r, got.status, got.body)
		}
	}
	m.must("GET", "", "list-type=2", "")
	m.wantCalls("six changes and a listing", "GET")
}
