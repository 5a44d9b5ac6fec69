package sidecar

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stardustdb/stardust/gateway/s3"
	"github.com/stardustdb/stardust/internal/testing/s3test"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// withStaleCopy returns a client of a write-once sidecar that has "old" as its copy of "from". Another client
// has since broken the promise: it has written now, or has deleted the object if that is empty.
func withStaleCopy(t *testing.T, overS3 bool, now string) *party {
	t.Helper()
	client, _ := withOutdatedCopy(t, overS3, true, now)
	if got := client.must("GET", "from", "", ""); got.body != "old" {
		t.Fatalf("the copy is not stale: %q", got.body)
	}
	return client
}

// withOutdatedCopy is like withStaleCopy, but does not read the copy, and makes the promise only with writeOnce.
func withOutdatedCopy(t *testing.T, overS3, writeOnce bool, now string) (_ *party, oldETag string) {
	t.Helper()
	var store objectstore.Store = memory.New(nil)
	t.Setenv("AWS_CA_BUNDLE", "")
	upstream := store
	if overS3 {
		bucket, err := s3.NewHandler(store, s3.Options{Bucket: "bucket", Credentials: map[string]string{s3test.AccessKey: s3test.SecretKey}})
		if err != nil {
			t.Fatal(err)
		}
		server := httptest.NewServer(bucket)
		t.Cleanup(func() {
			server.Close()
			_ = bucket.Close(context.Background())
		})
		upstream = upstreamOf(t, server.URL, "bucket")
	}
	o := mirroring(t, upstream, &mirror.KeepAll{WithoutWarming: true})
	o.WriteOnce = writeOnce
	s, _, endpoint := serve(t, o)
	client := sidecarParty(t, endpoint)
	client.must("PUT", "from", "", "old")
	awaitDisk(t, s)
	oldETag = client.must("HEAD", "from", "", "").header.Get("Etag") // a copy that has trailed is confirmed once
	err := store.Delete(t.Context(), "from")
	if err == nil && now != "" {
		_, err = store.Put(t.Context(), "from", objectstore.Bytes([]byte(now)), nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	if !s.Mirror().Handle().Contains("from") {
		t.Fatal("there is no copy")
	}
	return client, oldETag
}

// A client asks for the size, copies so many bytes in parts, and deletes the source.
func TestACopyInPartsIsNotCutToTheSizeOfAStaleCopy(t *testing.T) {
	for _, overS3 := range []bool{true, false} {
		for now, want := range map[string]int{"new and longer": http.StatusPreconditionFailed, "new": http.StatusOK} {
			client := withStaleCopy(t, overS3, now)
			part := "partNumber=1&uploadId=" + client.must("POST", "to", "uploads", "").text("UploadId")
			headers := []string{"X-Amz-Copy-Source", "mirror/from", "X-Amz-Copy-Source-Range", "bytes=0-2"}
			if got := client.do("PUT", "to", part, "", headers...); got.status != want {
				t.Errorf("over S3 %v, %q: %d %s", overS3, now, got.status, got.body)
			}
			if got := client.must("GET", "from", "", ""); got.body != now {
				t.Errorf("over S3 %v: the second attempt finds %q, not %q", overS3, got.body, now)
			}
			client.must("PUT", "to", part, "", headers...)
		}
	}
}

func TestAnswersToOtherRequestsThanReadsDropAStaleCopy(t *testing.T) {
	copyFrom := func(p *party) { p.do("PUT", "to", "", "", "X-Amz-Copy-Source", "mirror/from") }
	copyIfMatch := func(p *party) {
		etag := p.must("HEAD", "from", "", "").header.Get("Etag")
		p.do("PUT", "to", "", "", "X-Amz-Copy-Source", "mirror/from", "X-Amz-Copy-Source-If-Match", etag)
	}
	attributes := func(p *party) { p.do("GET", "from", "attributes", "", "X-Amz-Object-Attributes", "ETag") }
	for name, c := range map[string]struct {
		overS3 bool
		now    string
		ask    func(*party)
	}{
		"a copy":                          {true, "new", copyFrom},
		"a copy of nothing":               {true, "", copyFrom},
		"a refused copy":                  {true, "new", copyIfMatch},
		"a refused copy in another store": {false, "new", copyIfMatch},
		"a copy of nothing elsewhere":     {false, "", copyFrom},
		"the attributes":                  {true, "new", attributes},
		"the attributes of nothing":       {true, "", attributes},
		"the tags of nothing":             {true, "", func(p *party) { p.do("GET", "from", "tagging", "") }},
	} {
		client := withStaleCopy(t, c.overS3, c.now)
		c.ask(client)
		if got := client.do("GET", "from", "", ""); got.body == "old" {
			t.Errorf("after %s, a read gets the stale copy", name)
		}
	}
}
