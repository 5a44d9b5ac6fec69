package mirror_test

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/base/crc"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// mirrorOf opens a mirror of an S3 server that retries at once.
func mirrorOf(t *testing.T, endpoint string, client *http.Client) *mirror.Mirror {
	t.Helper()
	remote, err := s3.New(t.Context(), s3.Options{
		Bucket: "bucket", Endpoint: endpoint, PathStyle: true, Region: "us-east-1",
		AccessKeyID: "access", SecretAccessKey: "secret", HTTPClient: client,
	})
	if err != nil {
		t.Fatal(err)
	}
	m, err := mirror.Open(t.Context(), t.TempDir(), remote, &mirror.KeepAll{WithoutWarming: true}, &mirror.Options{
		Backoff: objectstore.Backoff{Init: 1, Max: 1}, WithoutRemoteScan: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return m
}

func TestFailuresOfTheNetworkAreRetriedForever(t *testing.T) {
	data := bytes.Repeat([]byte("0123456789"), 100_000)
	for _, c := range s3test.Breakages() {
		t.Run(c.Name, func(t *testing.T) {
			t.Setenv("AWS_CA_BUNDLE", "") // the SDK cannot add it to a client that it did not make
			endpoint, client := c.Start(t, data)
			m := mirrorOf(t, endpoint, client)
			if err := m.Handle().Fetch("a/object").Wait(t.Context()); err != nil {
				t.Fatal(err)
			}
			got, _, err := objectstore.ReadAll(t.Context(), m, "a/object")
			if err != nil || !bytes.Equal(got, data) {
				t.Errorf("the local copy has %d bytes, %v", len(got), err)
			}
			if stats := m.Handle().Stats(); stats.DownloadRetries == 0 || stats.Hits != 1 {
				t.Errorf("%d retries and %d hits", stats.DownloadRetries, stats.Hits)
			}
		})
	}
}

// damagingServer is an S3 server with one object and its checksum. It inverts the last byte
// in the first downloads, and may cut the first answer in half.
type damagingServer struct {
	data    []byte
	kind    crc.Kind
	cut     atomic.Bool
	damaged atomic.Int64 // downloads still to be damaged
}

func (s *damagingServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("ETag", `"same"`)
	sent := bytes.Clone(s.data)
	if r.Header.Get("Range") == "" {
		sum := binary.BigEndian.AppendUint64(nil, s.kind.Update(0, s.data))
		if s.kind != crc.CRC64NVME {
			sum = sum[4:]
		}
		w.Header().Set("X-Amz-Checksum-"+string(s.kind), base64.StdEncoding.EncodeToString(sum))
		s.damaged.Add(-1)
	}
	if s.damaged.Load() >= 0 {
		sent[len(sent)-1] ^= 0xff
	}
	if s.cut.Swap(false) {
		w.Header().Set("Content-Length", strconv.Itoa(len(sent)))
		_, _ = w.Write(sent[:len(sent)/2])
		return
	}
	http.ServeContent(w, r, "", time.Unix(1e9, 0), bytes.NewReader(sent))
}

func TestADownloadThatFailsTheRemotesChecksumIsNeverInstalled(t *testing.T) {
	t.Setenv("AWS_CA_BUNDLE", "")
	for name, c := range map[string]struct {
		size    int
		kind    crc.Kind
		cut     bool
		lasting bool
	}{
		"in one answer":            {1000, crc.CRC64NVME, false, false},
		"resumed":                  {100_000, crc.CRC32, true, false},
		"resumed, another CRC":     {100_000, crc.CRC32C, true, false},
		"in ranges":                {16<<20 + 1, crc.CRC64NVME, false, false},
		"damaged there":            {1000, crc.CRC32, false, true},
		"damaged there, in ranges": {16<<20 + 1, crc.CRC32C, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			handler := &damagingServer{data: []byte(big(c.size)), kind: c.kind}
			handler.cut.Store(c.cut)
			if handler.damaged.Store(1); c.lasting {
				handler.damaged.Store(1000)
			}
			server := httptest.NewServer(handler)
			defer server.Close()
			m := mirrorOf(t, server.URL, server.Client())
			got, _, err := objectstore.ReadAll(t.Context(), m, "a/object")
			switch {
			case !c.lasting && (err != nil || !bytes.Equal(got, handler.data)):
				t.Errorf("%d bytes that are not the object's, %v", len(got), err)
			case c.lasting && (err == nil || !strings.Contains(err.Error(), "the remote's object is damaged") || m.Handle().Contains("a/object")):
				t.Errorf("%d bytes, %v", len(got), err)
			}
		})
	}
}
