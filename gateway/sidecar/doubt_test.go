package sidecar

import (
	"cmp"
	"crypto/md5"
	"fmt"
	"io"
	"net/http"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// noisyLink flips a bit in the next answer that has more than 1,000 bytes of an object.
type noisyLink struct{ armed atomic.Bool }

func (l *noisyLink) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := withoutReuse{}.RoundTrip(r)
	ofObject := err == nil && r.Method == http.MethodGet && response.Header.Get("Etag") != ""
	if ofObject && response.ContentLength > 1000 && l.armed.Swap(false) {
		data, _ := io.ReadAll(response.Body) // if it is short, so is the answer
		_ = response.Body.Close()
		data[len(data)/2] ^= 1
		response.Body = io.NopCloser(strings.NewReader(string(data)))
	}
	return response, err
}

// putParts uploads an object in parts, without checksums.
func (p *party) putParts(key string, parts []string, headers ...string) {
	p.t.Helper()
	upload, list := "uploadId="+p.must("POST", key, "uploads", "", headers...).text("UploadId"), ""
	for i, part := range parts {
		etag := p.must("PUT", key, fmt.Sprint(upload, "&partNumber=", i+1), part).header.Get("Etag")
		list += fmt.Sprintf("<Part><PartNumber>%d</PartNumber><ETag>%s</ETag></Part>", i+1, etag)
	}
	p.must("POST", key, upload, "<CompleteMultipartUpload>"+list+"</CompleteMultipartUpload>")
}

func TestADownloadThatArrivesWrongIsNotKept(t *testing.T) {
	t.Setenv("AWS_CA_BUNDLE", "")
	server := s3test.StartMinIO(t)
	other := serverParty(t, server, "bucket", "")
	other.must("PUT", "", "", "")
	link := new(noisyLink)
	store, err := s3.New(t.Context(), s3.Options{
		Bucket: "bucket", Endpoint: server.Endpoint, Region: s3test.Region, AccessKeyID: s3test.AccessKey, SecretAccessKey: s3test.SecretKey,
		HTTPClient: &http.Client{Transport: link},
	})
	sst, unread := os.ReadFile("../../slatedb/testdata/f-ssts/none.sst")
	if err := cmp.Or(err, unread); err != nil {
		t.Fatal(err)
	}
	s, _, endpoint := serve(t, mirroring(t, store, &mirror.KeepAll{WithoutWarming: true}))
	client := sidecarParty(t, endpoint)
	large, small := string(noise.Bytes(1, 5<<20)), string(noise.Bytes(2, 5000))
	kms := []string{"X-Amz-Server-Side-Encryption", "aws:kms", "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", s3test.KMSKey}
	for key, c := range map[string]struct {
		parts, headers []string
		noisy          bool
	}{
		"two parts":    {parts: []string{large, small}, noisy: true},
		"one part":     {parts: []string{small}, noisy: true},
		"uneven parts": {parts: []string{large + small, large, small}},
		// No ETag can tell, so only the SST's own checksums do.
		"db/compacted/00000000000000000000000001.sst": {parts: []string{string(sst)}, headers: kms, noisy: true},
		// The bucket's bytes are served, however wrong they look.
		"db/compacted/00000000000000000000000002.sst": {parts: []string{"?" + string(sst[1:])}},
	} {
		other.putParts(key, c.parts, c.headers...)
		link.armed.Store(c.noisy)
		if err := s.mirror.Handle().Fetch(objectstore.Path(key)).Wait(t.Context()); err != nil {
			t.Fatalf("%s: %v", key, err)
		}
		hits := s.Status().Counters.Hits
		right := client.must("GET", key, "", "").body == strings.Join(c.parts, "")
		if !right || link.armed.Load() || s.Status().Counters.Hits != hits+1 {
			t.Errorf("%s: right bytes %v, %+v", key, right, s.Status().Counters)
		}
	}
}

func TestUploadsWithUnevenPartsDoNotTurnTheChecksOff(t *testing.T) {
	const size = 2000
	data := noise.Bytes(1, size)
	var damaged atomic.Bool
	fake, _, _ := beforeFake(t, func(w http.ResponseWriter, r *http.Request) {
		body, etag := slices.Clone(data), strings.Repeat("ab", md5.Size)+"-3"
		part, _ := strconv.Atoi(r.URL.Query().Get("partNumber"))
		if path.Base(r.URL.Path) == "plain" {
			etag = fmt.Sprintf("%x", md5.Sum(data))
			if !damaged.Swap(true) {
				body[0] ^= 1
			}
		}
		w.Header().Set("Etag", strconv.Quote(etag))
		w.Header().Set("Content-Length", strconv.Itoa([]int{size, 800, 900, 300}[part]))
		_, _ = w.Write(body) // a HEAD takes none
	})
	for _, key := range []objectstore.Path{"uneven1", "uneven2", "uneven3", "plain"} {
		err := fake.sidecar.mirror.Handle().Fetch(key).Wait(t.Context())
		if err != nil {
			t.Fatal(err)
		}
	}
	got, _, err := objectstore.ReadAll(t.Context(), fake.sidecar.mirror, "plain")
	if err != nil || !slices.Equal(got, data) {
		t.Errorf("the damaged download was kept: %v", err)
	}
}

func TestAReaderCanAskForTheBucketsBytes(t *testing.T) {
	inScene(t, func(s *scene) {
		s.write("a", 100)
		s.startKeepingAll()
		s.write("a", 200) // so that the copy's checksums are right, and its bytes wrong
		got := s.call(http.MethodGet, "/mirror/"+refetchPrefix+"a", http.Header{"Range": {"bytes=150-"}}, nil)
		if got.status != http.StatusPartialContent || got.body != string(noise.Bytes(1, 200)[150:]) {
			t.Fatal(got)
		}
		s.wantState(5*time.Second, http.StatusOK, "warm", "")
		hits := s.Status().Counters.Hits
		s.read("a")
		c := s.Status().Counters
		if c.Hits != hits+1 || c.Heals != 1 {
			t.Errorf("%+v", c)
		}
		s.wantStatus(http.StatusNotFound, request{method: http.MethodGet, key: refetchPrefix + "missing"})
	})
}
