package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// unsigned returns the status of a request without a signature or a body.
func (s *served) unsigned(method, key string) int {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), method, s.url+"/mirror/"+key, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	response, err := s.http.Do(request)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode
}

func TestAnAnonymousSidecarIsReadOnlyOrSaysWhoCanWrite(t *testing.T) {
	for readOnly, want := range map[bool][3]int{false: {200, 200, 204}, true: {200, 403, 403}} {
		dir := upstreamDir(t, "old")
		s := serve(t, dir, "--upstream", "./up", "--anonymous", "--read-only="+strconv.FormatBool(readOnly))
		got := [3]int{s.unsigned("GET", "old"), s.unsigned("PUT", "new"), s.unsigned("DELETE", "old")}
		if got != want {
			t.Errorf("read-only %v: GET, PUT and DELETE got %v, want %v", readOnly, got, want)
		}
		for key, there := range map[string]bool{"old": readOnly, "new": !readOnly} {
			_, err := os.Stat(filepath.Join(dir, "up", key))
			if (err == nil) != there {
				t.Errorf("read-only %v: %s: %v; in the bucket: want %v", readOnly, key, err, there)
			}
		}
		s.stop()
		if strings.Contains(s.said.String(), "every user of this machine can write") == readOnly {
			t.Errorf("read-only %v: it said %q; want the notice only if anybody can write", readOnly, &s.said)
		}
	}
}

func TestWithWriteOnceACopyAnswersAHEAD(t *testing.T) {
	for writeOnce, want := range map[bool]int{false: http.StatusNotFound, true: http.StatusOK} {
		dir := upstreamDir(t, "object")
		s := serve(t, dir, "--upstream", "./up", "--anonymous", "--write-once="+strconv.FormatBool(writeOnce))
		s.waitReady()
		if err := os.Remove(filepath.Join(dir, "up", "object")); err != nil {
			t.Fatal(err)
		}
		got := s.unsigned("HEAD", "object")
		if got != want {
			t.Errorf("write-once %v: a HEAD of an object that left the bucket got %d, want %d", writeOnce, got, want)
		}
	}
}

func TestASidecarSaysAtItsStartIfCopiesAnswerInAnOutage(t *testing.T) {
	for flag, risky := range map[string]bool{"--policy=all": true, "--no-outage-fallback": false, "--write-once": false, "--consistent": false, "--policy=slatedb": false} {
		s := serve(t, upstreamDir(t, "object"), "--upstream", "./up", flag)
		s.waitReady()
		s.stop()
		if strings.Contains(s.said.String(), "--consistent prevents that") != risky {
			t.Errorf("with %s it said %q; a warning: want %v", flag, &s.said, risky)
		}
	}
}

func TestADirectoryInsideTheUpstreamIsRefusedThroughALink(t *testing.T) {
	need.Ask(t, need.Symlinks)
	dir := upstreamDir(t, "object")
	err := os.Symlink("up", filepath.Join(dir, "link"))
	if err != nil {
		t.Fatal(err)
	}
	for _, flags := range []string{"--upstream ./up --dir link/new/m", "--upstream ./link --dir up/m"} {
		_, _, stderr := stardustCommand(t, dir, strings.Fields("mirror warm "+flags)...)
		if !strings.Contains(stderr, "would mirror itself") {
			t.Errorf("%s: %q", flags, stderr)
		}
	}
}

func TestACommandMustNameTheRemoteOfARunningSidecar(t *testing.T) {
	dir := upstreamDir(t, "dir/object")
	s := serve(t, dir, "--upstream", "./up", "--identity", "s3://old")
	s.waitReady()
	for _, c := range []struct{ command, want string }{
		{"evict --all --upstream ./up/dir", `mirrors "s3://old", not`},
		{"evict --all --upstream ./up --identity s3://other", `mirrors "s3://old", not`},
		{"status --upstream ./up", "1 object, "},
		{"status --upstream ./up/dir --identity s3://old/", "1 object, "},
	} {
		_, stdout, stderr := stardustCommand(t, dir, strings.Fields("mirror "+c.command+" --dir m")...)
		if !strings.Contains(stdout+stderr, c.want) {
			t.Errorf("%s: %q, %q; want %q", c.command, stdout, stderr, c.want)
		}
	}
}

func TestABucketThatGetsHalfAnUploadIsNotBlamedOnTheClient(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", serveAccess)
	t.Setenv("AWS_SECRET_ACCESS_KEY", serveSecret)
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if path.Base(r.URL.Path) == "dropped" {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", path.Base(r.URL.Path))
	}))
	defer bucket.Close()
	s := serve(t, t.TempDir(), "--upstream", "s3://bucket?region=us-east-1&path-style=true&endpoint="+bucket.URL, "--policy", "lru", "--limit", "1MiB")
	for _, key := range []string{"dropped", "IncompleteBody", "RequestTimeout"} {
		_, err := s.client(s.secret).PutObject(t.Context(), &awss3.PutObjectInput{
			Bucket: aws.String("mirror"), Key: aws.String(key), Body: bytes.NewReader(make([]byte, 3<<20)),
		})
		if err == nil || !strings.Contains(err.Error(), "StatusCode: 500") {
			t.Errorf("%s: %v, want 500", key, err)
		}
	}
}
