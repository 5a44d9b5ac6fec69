package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// These tests follow docs/mirror.md. cmd_mirror_test.go has the policies, certificates and commands, and e2e/slatedb
// has SlateDB and tables.

// sidecarOf runs a sidecar in front of the bucket "data" of the program's own server, and waits until it is warm. It
// returns a caller of the sidecar.
func sidecarOf(upstream *caller, flags string) (*served, *caller) {
	t := upstream.t
	t.Helper()
	ownKeys(t)
	t.Setenv("AWS_ACCESS_KEY_ID", upstream.key.AccessKeyID)
	t.Setenv("AWS_SECRET_ACCESS_KEY", upstream.key.SecretAccessKey)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	p := newProgram(t)
	s := serveMirror(t, p.dir, strings.Fields("--upstream s3://data?region=us-east-1&path-style=true&endpoint="+upstream.url+" "+flags)...)
	s.waitReady()
	p.url = s.url
	return s, p.signingAs(serveAccess, serveSecret)
}

func TestTheProgramsSidecarIsNeverStale(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	bucket := serveBucket(newProgram(t), "")
	for _, key := range []string{"log", "gone", "lake/file"} {
		bucket.want(200, "PUT /data/"+key, "old")
	}
	s, c := sidecarOf(bucket, "--immutable lake/** --scan-interval=-1s")
	bucket.want(200, "PUT /data/log", "new")
	bucket.want(204, "DELETE /data/gone", "")
	bucket.want(204, "DELETE /data/lake/file", "")
	c.want(200, "GET /mirror/log", "").is("new")
	c.want(200, "GET /data/log", "").is("new")
	c.want(404, "GET /mirror/gone", "")
	c.want(200, "GET /mirror/lake/file", "").is("old")

	c.want(200, "PUT /mirror/written", "through", "X-Amz-Tagging", "k=v")
	bucket.want(200, "GET /data/written", "").is("through")
	hits := s.status().Counters["hits"]
	c.want(200, "GET /mirror/written", "").is("through")
	if s.status().Counters["hits"] != hits+1 {
		t.Error("what was written is not read from a copy")
	}
	c.want(200, "GET /mirror/written?tagging", "").has("<Key>k</Key>")
	c.want(200, "GET /mirror?list-type=2&continuation-token=", "").has("<Key>log</Key>").lacks("lake")
	c.want(501, "PUT /mirror/written?annotation&annotationName=summary", "a note")
	c.want(501, "DELETE /mirror/written?annotation&annotationName=summary", "")
	bucket.want(200, "GET /data/written", "").is("through")
	c.nobody().want(200, "GET /status.json", "").has(`"state": "warm"`).lacks("s3://data")
	c.want(204, "DELETE /mirror/written", "")
	bucket.want(404, "GET /data/written", "")
}

func TestTheProgramsSidecarScansAndOutlastsDamage(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	bucket := serveBucket(newProgram(t), "")
	const content = "the content of a copy"
	for _, key := range []string{"kept/a", "kept/gone", "other"} {
		bucket.want(200, "PUT /data/"+key, content)
	}
	s, c := sidecarOf(bucket, "--write-once --prefix kept/ --scan-interval 200ms")
	hasCopies := func(n int64) {
		t.Helper()
		kit.Eventually(t, "the sidecar has its copies", func() bool { return s.status().Objects == n })
	}
	hasCopies(2)
	c.want(200, "GET /mirror/other", "").is(content)
	bucket.want(204, "DELETE /data/kept/gone", "")
	hasCopies(1)

	damaged := 0
	kit.Must(t, filepath.WalkDir(filepath.Join(c.dir, "m"), func(path string, _ fs.DirEntry, _ error) error {
		stored, _ := os.ReadFile(path) // directories and sockets are no copies
		if string(stored) != content {
			return nil
		}
		damaged++
		return os.WriteFile(path, []byte(strings.ToUpper(content)), 0o600)
	}))
	if damaged == 0 {
		t.Error("no copy was found")
	}
	c.want(200, "GET /mirror/kept/a", "").is(content)

	bucket.want(200, "PUT /data/kept/new", "fetched by a scan")
	hasCopies(2)
	bucket.stop()
	c.want(200, "GET /mirror/kept/new", "").is("fetched by a scan")
}

func TestTheProgramsSidecarObeysItsFlagsForClients(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	bucket := serveBucket(newProgram(t), "")
	bucket.want(200, "PUT /data/key", "content")
	_, c := sidecarOf(bucket, "--read-only --bucket books --region eu-1 --cors-origin https://own.example")
	c.want(400, "GET /books?list-type=2", "")
	c.region = "eu-1"
	c.want(404, "GET /mirror/key", "").has("NoSuchBucket")
	c.want(200, "GET /books/key", "", "Origin", "https://own.example").is("content").hasHeader("Access-Control-Allow-Origin", "https://own.example")
	c.want(200, "GET /books/key", "", "Origin", "https://other.example").hasHeader("Access-Control-Allow-Origin", "")
	c.nobody().want(403, "GET /books/key", "")
	c.want(403, "PUT /books/key", "x")
	c.want(403, "DELETE /books/key", "")
	c.want(403, "DELETE /books?tagging", "")
	bucket.want(200, "GET /data/key", "").is("content")
}
