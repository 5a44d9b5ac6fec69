//go:build unix

package main

import (
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

// putAt stores a text through a bucket's URL, as another machine does.
func (s *site) putAt(path, text string) {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), "stardust", "put", s.url, "-", path)
	cmd.Stdin, cmd.Env = strings.NewReader(text), append(cmd.Environ(), "XDG_CACHE_HOME="+filepath.Join(s.dir, "elsewhere"))
	kit.Run(s.t, cmd)
}

func TestAServerAsksItsBucketOnceForEachRequest(t *testing.T) {
	t.Setenv(cli.EnvAccessKey, "access")
	t.Setenv(cli.EnvSecretKey, "secret")
	for name, arguments := range map[string]string{
		"a replica": "DB --upstream URL", "a read-only replica": "DB --upstream URL --read-only", "a URL": "URL", "a read-only URL": "URL --read-only",
	} {
		t.Run(name, func(t *testing.T) {
			s, bucket := newS3Site(t)
			s.do("create", s.url)
			s.do("mkdir", s.url, "data")
			var requests atomic.Int64
			counted := strings.Replace(s.url, bucket.Endpoint, kit.Proxy(t, bucket.Endpoint, func(*http.Request) { requests.Add(1) }), 1)
			s.do("clone", counted, "db")
			args := strings.Fields(strings.NewReplacer("DB", filepath.Join(s.dir, "db"), "URL", counted).Replace(arguments))
			server := serveSocket(t, args...)
			for i := range 3 {
				text := fmt.Sprint("version ", i)
				s.putAt("/data/page", text)
				if code, got := fetch(t, server, "GET", "/v1/files/data/page", ""); got != text {
					t.Fatalf("after a write of %q, the API says %d %q", text, code, got)
				}
				s.putAt("/data/object", text)
				object, err := connectS3(server, "access", "secret").GetObject(t.Context(), &awss3.GetObjectInput{Bucket: new("data"), Key: new("object")})
				kit.Must(t, err)
				got, err := io.ReadAll(object.Body)
				if kit.Must(t, err, object.Body.Close()); string(got) != text {
					t.Fatalf("after a write of %q, S3 says %q", text, got)
				}
			}
			const listings = 50
			before := requests.Load()
			for range listings {
				fetch(t, server, "GET", "/v1/files/data/", "")
			}
			if made := requests.Load() - before; made < listings || made >= 2*listings { // the polls add a few
				t.Errorf("%d listings have made %d requests", listings, made)
			}
		})
	}
}

func TestAShareLinkShowsOtherMachinesWrites(t *testing.T) {
	s := newService(t)
	s.do("mkdir", s.url, "out")
	accounts := filepath.Join(s.dir, "accounts")
	s.do("token", "add", accounts, "owner")
	server := serveSocket(t, filepath.Join(s.dir, "db"), "--upstream", s.url, "--users", accounts)
	_, address, _ := stardustCommand(t, s.dir, "share", accounts, "/out", "--server", "http://server")
	link := strings.TrimSpace(strings.TrimPrefix(address, "http://server"))
	for _, text := range []string{"price 100", "price 90"} {
		s.putAt("/out/offer", text)
		if code, got := fetch(t, server, "GET", link+"v1/files/offer", ""); got != text {
			t.Errorf("after a write of %q, the link shows %d %q", text, code, got)
		}
	}
}

func TestOnlyAServerWithStaleReadsAnswersInAnOutage(t *testing.T) {
	s, bucket := newS3Site(t)
	s.do("create", s.url)
	s.do("mkdir", s.url, "known")
	s.do("clone", s.url, "reader")
	strict := serveSocket(t, filepath.Join(s.dir, "reader"), "--upstream", s.url, "--read-only")
	lenient := serveSocket(t, filepath.Join(s.dir, "writer"), "--upstream", s.url, "--stale-reads")
	bucket.Stop()
	if code, text := fetch(t, strict, "GET", "/v1/files/", ""); code != http.StatusServiceUnavailable || strings.Contains(text, bucket.Endpoint) {
		t.Errorf("by default: %d %s", code, text)
	}
	if code, text := fetch(t, lenient, "GET", "/v1/files/", ""); !strings.Contains(text, "known") {
		t.Errorf("with --stale-reads: %d %s", code, text)
	}
	kit.Must(t, bucket.Restart(t.Context()))
	kit.Eventually(t, "an answer after the outage", func() bool {
		code, _ := fetch(t, strict, "GET", "/v1/files/", "")
		return code == http.StatusOK
	})
}

func TestAReadBesideASlowWriteSeesOtherMachinesWrites(t *testing.T) {
	for _, hasFile := range []bool{false, true} {
		s := newService(t)
		database := []string{s.url}
		if hasFile {
			database = []string{"db", "--upstream", s.url}
		}
		slow := exec.CommandContext(t.Context(), "stardust", append(append([]string{"put"}, database...), "-", "/dump")...)
		slow.Dir = s.dir
		input, err := slow.StdinPipe()
		kit.Must(t, err, slow.Start())
		_, err = input.Write(make([]byte, 1<<20)) // more than a pipe holds, so the command has opened its replica
		kit.Must(t, err)
		for i := range 3 {
			s.putAt("/a", fmt.Sprint(i))
			reader := start(t, s.dir, append(append([]string{"cat"}, database...), "/a")...)
			if s.mustEnd(reader, 0, ""); reader.stdout.String() != fmt.Sprint(i) {
				t.Errorf("%q has printed %q after the write of %d", reader.Args, reader.stdout.String(), i)
			}
		}
		kit.Must(t, input.Close(), slow.Wait())
	}
}

func TestALiveServiceSeesOtherMachinesWrites(t *testing.T) {
	s := newService(t)
	script := "echo new | XDG_CACHE_HOME=$PWD/elsewhere stardust put " + s.url + " - /a && stardust cat db /a"
	s.mustEnd(s.start(script, "--live"), 0, "")
	s.mustEnd(s.start(strings.ReplaceAll(script, "/a", "/b"), "--live", "--stale-reads"), 1, "/b")
}
