package sidecar

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stardustdb/stardust/internal/store/prefix"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// fakeBucket records requests, and answers them all alike.
type fakeBucket struct {
	mu       sync.Mutex
	requests []string    // method, decoded URL, x-amz-copy-source and body
	written  http.Header // of the last complete request that was no HEAD
	answer   http.HandlerFunc
	sidecar  *Sidecar // in front of it
}

// beforeFake starts an anonymous sidecar in front of the prefix "in/" of a fakeBucket.
func beforeFake(t *testing.T, answer http.HandlerFunc) (*fakeBucket, *awss3.Client, string) {
	t.Helper()
	t.Setenv("AWS_CA_BUNDLE", "")
	fake := &fakeBucket{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, readErr := io.ReadAll(r.Body)
		target, _ := url.PathUnescape(r.URL.RequestURI())
		fake.mu.Lock()
		fake.requests = append(fake.requests, strings.Join(strings.Fields(fmt.Sprint(r.Method, " ", target, " ", r.Header.Get("X-Amz-Copy-Source"), " ", string(body))), " "))
		if r.Method != http.MethodHead && readErr == nil { // an aborted request may get here after a later one
			fake.written = r.Header
		}
		answer := fake.answer
		fake.mu.Unlock()
		if answer == nil {
			_, _ = io.WriteString(w, "<ListBucketResult><Name>bucket</Name><IsTruncated>false</IsTruncated></ListBucketResult>")
			return
		}
		answer(w, r)
	}))
	t.Cleanup(server.Close)
	o := mirroring(t, prefix.New(upstreamOf(t, server.URL, "bucket"), "in"), &mirror.KeepAll{WithoutWarming: true})
	o.Anonymous = true
	s, client, endpoint := serve(t, o)
	<-s.Ready()
	fake.take()
	fake.mu.Lock()
	defer fake.mu.Unlock()
	fake.answer, fake.sidecar = answer, s
	return fake, client, endpoint
}

func (f *fakeBucket) take() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	requests := f.requests
	f.requests = nil
	return strings.Join(requests, "\n")
}

func TestNoForwardedRequestLeavesThePrefix(t *testing.T) {
	fake, _, endpoint := beforeFake(t, nil)
	client := sidecarParty(t, endpoint)
	const deletion = `POST /bucket?delete= <?xml version="1.0" encoding="UTF-8"?> <Delete xmlns="http://s3.amazonaws.com/doc/2006-03-01/">`
	for _, c := range []struct {
		method, key, query, body string
		headers                  []string
		want                     string // "" if the bucket must get nothing
	}{
		{"DELETE", "k", "versionId=1", "", nil, "DELETE /bucket/in/k?versionId=1"},
		{"DELETE", "../k", "", "", nil, ""},
		{"DELETE", "k", "versionId=..%2F..%2Fk", "", nil, ""},
		{"DELETE", "k", "uploadId=..%5C..", "", nil, ""},
		{"GET", "k", "tagging&x-amz-copy-source=bucket%2Fk&new=1", "", nil, "GET /bucket/in/k?new=1&tagging="},
		{"PUT", "k", "", "", []string{"X-Amz-Copy-Source", "/mirror/a%3Fb?versionId=null"}, "PUT /bucket/in/k bucket/in/a%3Fb?versionId=null"},
		{"PUT", "k", "tagging", "", []string{"X-Amz-Copy-Source", "mirror/a"}, "PUT /bucket/in/k?tagging= bucket/in/a"},
		{"PUT", "k", "", "", []string{"X-Amz-Copy-Source", "bucket/a"}, ""},
		{"PUT", "k", "", "", []string{"X-Amz-Copy-Source", "mirror/%2E%2E/a"}, ""},
		{"PUT", "k", "", "", []string{"X-Amz-Copy-Source", "mirror/a?versionId=../../a"}, ""},
		{"PUT", "k", "", "", []string{"X-Amz-Copy-Source", "arn:aws:s3:us-east-1:1:accesspoint/p/object/a"}, ""},
		{"PUT", "k", "renameObject", "", []string{"X-Amz-Rename-Source", "a"}, ""},
		{"PUT", "k", "", "tar", []string{"X-Amz-Meta-Snowball-Auto-Extract", "true"}, ""},
		{"POST", "k", "restore", "<RestoreRequest><Days>1</Days></RestoreRequest>", nil, "POST /bucket/in/k?restore= <RestoreRequest><Days>1</Days></RestoreRequest>"},
		{"POST", "k", "restore", "<RestoreRequest><OutputLocation/></RestoreRequest>", nil, ""},
		{"GET", "", "list-type=2&prefix=a&prefix=z&start-after=b&events=all", "", nil, "GET /bucket?list-type=2&prefix=in/a&start-after=in/b"},
		{"GET", "", "versions&key-marker=a", "", nil, "GET /bucket?key-marker=in/a&prefix=in/&versions="},
		{"GET", "", "uploads", "", nil, "GET /bucket?prefix=in/&uploads="},
		{"GET", "", "prefix=..%2F", "", nil, ""},
		{"GET", "", "versioning&website", "", nil, "GET /bucket?versioning="},
		{"GET", "", "policy", "", nil, ""},
		{"PUT", "", "policy", "{}", nil, ""},
		{"PUT", "", "versioning", "<VersioningConfiguration><Status>Suspended</Status></VersioningConfiguration>", nil, ""},
		{"DELETE", "", "", "", nil, ""},
		{"PUT", "", "lifecycle", "<LifecycleConfiguration/>", nil, ""},
		{
			"POST", "", "delete", "<Delete><Object><Key>a</Key></Object><Object><Key>../b</Key></Object><Other><Key>c</Key></Other></Delete>", nil,
			deletion + "<Object><Key>in/a</Key></Object></Delete>",
		},
	} {
		got := client.do(c.method, c.key, c.query, c.body, c.headers...)
		sent := fake.take()
		if sent != c.want {
			t.Errorf("%s %s?%s %q: %d, and the bucket got %q", c.method, c.key, c.query, c.headers, got.status, sent)
		}
		if c.query == "delete" && !slices.Equal(got.texts("Key"), []string{"../b"}) {
			t.Errorf("the key that was refused is not told: %s", got.body)
		}
	}
}

// The bucket decides what an empty value means. Without it, the request would be unconditional.
func TestEmptyVersionsAndConditionsReachTheBucket(t *testing.T) {
	fake, _, endpoint := beforeFake(t, nil)
	client := sidecarParty(t, endpoint)
	const object = "<VersionId></VersionId><ETag></ETag></Object>"
	client.do("POST", "", "delete", "<Delete><Object><Key>a</Key>"+object+"</Delete>")
	client.do("DELETE", "k", "versionId=", "")
	if sent := fake.take(); !strings.Contains(sent, object) || !strings.Contains(sent, "DELETE /bucket/in/k?versionId=") {
		t.Errorf("the bucket got %q", sent)
	}
	for _, method := range []string{"PUT", "DELETE"} {
		client.do(method, "k", "", "", "If-Match", "")
		fake.mu.Lock()
		if !slices.Equal(fake.written["If-Match"], []string{""}) {
			t.Errorf("%s: the bucket got %q", method, fake.written)
		}
		fake.mu.Unlock()
	}
}

func TestAListingShowsNothingBeyondThePrefix(t *testing.T) {
	_, _, endpoint := beforeFake(t, func(w http.ResponseWriter, r *http.Request) {
		first := "<Contents><Key>in/</Key></Contents>"
		if r.URL.Query().Get("marker") == "in/" {
			first = "<Contents><Key>in/a</Key></Contents>"
		}
		_, _ = io.WriteString(w, "<ListBucketResult><Name>bucket</Name>"+first+"<Contents><Key>other/b</Key></Contents></ListBucketResult>")
	})
	got := sidecarParty(t, endpoint).must("GET", "", "", "")
	if got.body != "<ListBucketResult><Name>mirror</Name><Contents><Key>a</Key></Contents></ListBucketResult>" {
		t.Error(got.body)
	}
}

func TestWhatTheBucketSaysOfTheSidecarsKeysIsNotPassedOn(t *testing.T) {
	_, _, endpoint := beforeFake(t, func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, "<Error><Code>%s</Code><Message>role %s</Message></Error>", r.URL.Query().Get("versionId"), s3test.AccessKey)
	})
	for code, passes := range map[string]bool{"AccessDenied": false, "SignatureDoesNotMatch": false, "ExpiredToken": false, "InvalidObjectState": true} {
		got := sidecarParty(t, endpoint).do("DELETE", "k", "versionId="+code, "")
		if strings.HasPrefix(got.text("Message"), "role") != passes || passes && got.text("Code") != code {
			t.Errorf("%s: %d %s", code, got.status, got.body)
		}
	}
}

func TestALongCopyKeepsItsClientsConnectionAlive(t *testing.T) {
	finish := make(chan struct{})
	_, _, endpoint := beforeFake(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPut {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		_, _ = io.WriteString(w, "<?xml version=\"1.0\"?>\n")
		_ = http.NewResponseController(w).Flush()
		select {
		case <-finish:
		case <-r.Context().Done():
		}
		_, _ = io.WriteString(w, "<CopyObjectResult></CopyObjectResult>")
	})
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodPut, endpoint+"/mirror/k", nil)
	r.Header.Set("X-Amz-Copy-Source", "mirror/a")
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body := bufio.NewReader(response.Body)
	if _, err := body.ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	close(finish)
	if rest, err := io.ReadAll(body); err != nil || string(rest) != "<CopyObjectResult></CopyObjectResult>" {
		t.Errorf("%q, %v", rest, err)
	}
}

func TestPresignedURLsAndFormsReachTheBucketWithTheirHeaders(t *testing.T) {
	fake, client, endpoint := beforeFake(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodHead {
			w.WriteHeader(http.StatusNotFound)
		}
	})
	signed, err := awss3.NewPresignClient(client).PresignDeleteObject(t.Context(), &awss3.DeleteObjectInput{
		Bucket: aws.String("mirror"), Key: aws.String("k"), BypassGovernanceRetention: aws.Bool(true),
	})
	if err != nil {
		t.Fatal(err)
	}
	send := func(method, target string, header http.Header, body io.Reader) {
		t.Helper()
		r, _ := http.NewRequestWithContext(t.Context(), method, target, body)
		r.Header = header
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		if response.StatusCode/100 != 2 {
			t.Fatal(response.Status)
		}
	}
	send(signed.Method, signed.URL, signed.SignedHeader, nil)
	if sent := fake.take(); sent != "DELETE /bucket/in/k" || fake.written.Get("X-Amz-Bypass-Governance-Retention") != "true" {
		t.Errorf("%s, %v", sent, fake.written)
	}
	var form bytes.Buffer
	fields := multipart.NewWriter(&form)
	for _, field := range [][2]string{{"key", "k"}, {"x-amz-meta-a", "b"}, {"x-amz-copy-source", "bucket/other"}, {"file", "bytes"}} {
		_ = fields.WriteField(field[0], field[1])
	}
	_ = fields.Close()
	send(http.MethodPost, endpoint+"/mirror", http.Header{"Content-Type": {fields.FormDataContentType()}}, &form)
	if sent := fake.take(); sent != "PUT /bucket/in/k bytes\nHEAD /bucket/in/k" || fake.written.Get("X-Amz-Meta-A") != "b" {
		t.Errorf("%s, %v", sent, fake.written)
	}
}

func TestALongBodyReachesTheBucketWithItsTrailerAndItsExpectation(t *testing.T) {
	fake, _, endpoint := beforeFake(t, nil)
	sidecarParty(t, endpoint).must("PUT", "k", "", strings.Repeat("z", 300_000), "X-Amz-Trailer", "x-amz-checksum-crc32")
	sent := fake.take()
	put, _, _ := strings.Cut(sent, "\n")
	if strings.Count(put, "z") < 300_000 || !strings.Contains(put, " 0 x-amz-checksum-crc32:") || fake.written.Get("Expect") == "" {
		t.Errorf("%.60s … %s, %v", put, put[max(0, len(put)-60):], fake.written)
	}
}

// renamed is a store that calls itself something else.
type renamed struct {
	*memory.Store
	name string
}

func (r renamed) String() string { return r.name }

func TestOverOtherStoresNothingIsWrittenFromAStaleCopy(t *testing.T) {
	const tags = "<Tagging><TagSet><Tag><Key>k</Key><Value>v</Value></Tag></TagSet></Tagging>"
	for name, c := range map[string]struct {
		write func(client *party) answered
		into  objectstore.Path
		cloud int // the status over a cloud's store
	}{
		"copy": {func(p *party) answered { return p.do("PUT", "to", "", "", "X-Amz-Copy-Source", "mirror/from") }, "to", 200},
		"copy with other tags": {func(p *party) answered {
			return p.do("PUT", "to", "", "", "X-Amz-Copy-Source", "mirror/from", "X-Amz-Tagging-Directive", "REPLACE")
		}, "to", 200},
		"copy of a part": {func(p *party) answered {
			upload := "uploadId=" + p.must("POST", "to", "uploads", "").text("UploadId")
			etag := p.must("PUT", "to", upload+"&partNumber=1", "", "X-Amz-Copy-Source", "mirror/from").text("ETag")
			return p.do("POST", "to", upload, "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>"+etag+"</ETag></Part></CompleteMultipartUpload>")
		}, "to", 200},
		"tagging": {func(p *party) answered { return p.do("PUT", "from", "tagging", tags) }, "from", 501},
	} {
		for store, status := range map[string]int{"memory": 200, "az://container": c.cloud} {
			upstream := renamed{memory.New(nil), store}
			_, _, endpoint := serve(t, mirroring(t, upstream, &mirror.KeepAll{WithoutWarming: true}))
			client := sidecarParty(t, endpoint)
			client.must("PUT", "from", "", "old")
			client.must("PUT", "to", "", "older")
			if _, err := upstream.Put(t.Context(), "from", objectstore.Bytes([]byte("new")), nil); err != nil {
				t.Fatal(err)
			}
			got := c.write(client)
			if data, _, err := objectstore.ReadAll(t.Context(), upstream, c.into); got.status != status || err != nil || string(data) != "new" {
				t.Errorf("%s over %s: %d %s, and the store has %q, %v", name, store, got.status, got.body, data, err)
			}
			if read := client.must("GET", string(c.into), "", ""); status == 200 && read.body != "new" {
				t.Errorf("%s over %s: a read gives %q", name, store, read.body)
			}
		}
	}
}

func TestARedirectOfTheBucketIsNamedAndNotBlamedOnTheClient(t *testing.T) {
	for status, region := range map[int]string{301: "eu-west-1", 302: "", 307: "eu-west-1", 308: ""} {
		_, _, endpoint := beforeFake(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-Amz-Bucket-Region", region)
			if r.Method == http.MethodPut { // other requests would follow it
				w.Header().Set("Location", "/elsewhere")
			}
			w.WriteHeader(status)
			_, _ = io.WriteString(w, "<Error><Code>Redirect</Code></Error>")
		})
		for method, body := range map[string]string{"GET": "", "PUT": "bytes", "DELETE": ""} {
			got := sidecarParty(t, endpoint).do(method, "k", "", body)
			if got.status != http.StatusBadGateway || !strings.Contains(got.text("Message"), "redirects") {
				t.Errorf("%d to a %s gives %d %s; want a 502 that names the redirect", status, method, got.status, got.body)
			}
		}
	}
}

// withOneObject answers as a bucket in which every request succeeds, and the object's ten bytes never change.
func withOneObject(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("ETag", `"of-the-object"`)
	switch {
	case r.URL.Query().Has("annotation"):
		w.Header().Set("ETag", `"of-the-note"`)
	case r.Method == http.MethodHead:
		w.Header().Set("Content-Length", "10")
	}
}

func TestNoOtherOperationOfTheSDKReachesTheBucketAsAWriteOrDropsTheCopy(t *testing.T) {
	fake, client, endpoint := beforeFake(t, withOneObject)
	sidecarParty(t, endpoint).must("PUT", "report", "", "the report")
	awaitDisk(t, fake.sidecar)
	writes := []string{"PutObject", "CopyObject", "CompleteMultipartUpload", "DeleteObject", "DeleteObjects"}
	for name, send := range s3test.Operations(client, "mirror", "report") {
		if slices.Contains(writes, name) {
			continue
		}
		fake.take()
		_ = send(t.Context()) // the answers of the fake are no valid documents
		requests := fake.take()
		if regexp.MustCompile(`(?m)^(PUT|DELETE) /bucket[^?\s]*(\?x-id=\w+)?( |$)`).MatchString(requests) {
			t.Errorf("%s became a plain write: %s", name, requests)
		}
		if strings.Contains(name, "ObjectAnnotation") && !strings.Contains(requests, "/bucket/in/report?annotation") {
			t.Errorf("%s was not forwarded: %s", name, requests)
		}
		if !fake.sidecar.Mirror().Handle().Contains("report") {
			t.Fatalf("%s dropped the copy: %s", name, requests)
		}
	}
}

func TestAChangeWithAnUndefinedParameterIsForwardedWholeOrNotAtAll(t *testing.T) {
	fake, _, endpoint := beforeFake(t, withOneObject)
	client := sidecarParty(t, endpoint)
	client.must("PUT", "report", "", "the report")
	awaitDisk(t, fake.sidecar)
	client.must("DELETE", "report", "future=1", "")
	if requests := fake.take(); !strings.Contains(requests, "DELETE /bucket/in/report?future=1") || !fake.sidecar.Mirror().Handle().Contains("report") {
		t.Errorf("it was taken for a delete: %s", requests)
	}
	client.must("PUT", "large", "future=1", strings.Repeat("x", 9<<20)) // the bucket may ignore the parameter
	fake.take()
	got := client.do("POST", "", "delete=&future=1", "<Delete><Object><Key>report</Key></Object></Delete>", "Content-Md5", "auto")
	if requests := fake.take(); got.status != http.StatusNotImplemented || requests != "" {
		t.Errorf("%d, and the bucket got %s", got.status, requests)
	}
}
