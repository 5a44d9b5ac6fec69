package main

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/oklog/ulid/v2"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/slatedb/slateformat"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
	"github.com/stardustdb/stardust/internal/testing/slatetest"
	"github.com/stardustdb/stardust/objectstore"
)

// The endpoint's own keys in these tests.
const (
	serveAccess = "test-access"
	serveSecret = "test-secret"
)

// served is a running stardust mirror serve.
type served struct {
	*process
	t      *testing.T
	url    string // without a bucket
	access string
	secret string
	http   *http.Client
	// drained is closed when standard error has ended.
	drained chan struct{}
	said    bytes.Buffer // after the address; whole once drained
}

// serveMirror starts stardust mirror serve on a free port and waits for it to print its
// address. Generated keys are read from its output.
func serveMirror(t *testing.T, dir string, args ...string) *served {
	t.Helper()
	s := &served{t: t, access: serveAccess, secret: serveSecret, http: http.DefaultClient, drained: make(chan struct{})}
	s.process = start(t, dir, append([]string{"mirror", "serve", "--dir", "m", "--listen", "127.0.0.1:0"}, args...)...)
	t.Cleanup(s.stop)
	made := regexp.MustCompile(`^made up for this run: STARDUST_ACCESS_KEY_ID=(\S+) STARDUST_SECRET_ACCESS_KEY=(\S+)\n$`)
	serving := regexp.MustCompile(`^serving \S+ at (https?://127\.0\.0\.1:\d+)/(\S+); its state is at (https?://\S+)/status\n$`)
	for {
		line, err := s.stderr.ReadString('\n')
		if m := made.FindStringSubmatch(line); m != nil {
			s.access, s.secret = m[1], m[2]
		}
		if m := serving.FindStringSubmatch(line); m != nil {
			s.url = m[1]
			break
		}
		if err != nil {
			close(s.drained)
			t.Fatalf("%v never served; last it said %q", s.Args, line)
		}
	}
	// Nobody else reads it, and a full pipe would stop the process.
	go func() {
		defer close(s.drained)
		_, _ = io.Copy(&s.said, s.stderr) // ends with the process
	}()
	return s
}

// stop kills the process if it is running.
func (s *served) stop() {
	if s.ProcessState == nil {
		_ = s.Process.Kill() // it may have ended
		s.exit()
	}
}

// terminate asks the process to end and returns its exit code.
func (s *served) terminate() int {
	s.t.Helper()
	if err := s.Process.Signal(syscall.SIGTERM); err != nil {
		s.t.Fatal(err)
	}
	return s.exit()
}

// exit waits for the process to exit and returns its exit code.
func (s *served) exit() int {
	<-s.drained
	_ = s.Wait() // the exit code is enough
	return s.ProcessState.ExitCode()
}

// client returns an SDK client with a secret key.
func (s *served) client(secret string) *awss3.Client {
	return awss3.New(awss3.Options{
		BaseEndpoint: aws.String(s.url), Region: "us-east-1", UsePathStyle: true, HTTPClient: s.http,
		Credentials: credentials.NewStaticCredentialsProvider(s.access, secret, ""), Retryer: aws.NopRetryer{},
	})
}

// page gets one of the endpoint's pages.
func (s *served) page(name string) (code int, text string) {
	s.t.Helper()
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, s.url+"/"+name, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	request.SetBasicAuth(s.access, serveSecret)
	response, err := s.http.Do(request)
	if err != nil {
		s.t.Fatal(err)
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return response.StatusCode, string(data)
}

// waitReady waits until the endpoint says that it is warm.
func (s *served) waitReady() {
	s.t.Helper()
	kit.Eventually(s.t, "the sidecar is ready", func() bool {
		code, _ := s.page("readyz")
		return code == http.StatusOK
	})
}

// status returns /status.json.
func (s *served) status() (status struct {
	State          string
	Objects, Bytes int64
	Counters       map[string]int64
},
) {
	s.t.Helper()
	code, text := s.page("status.json")
	if err := json.Unmarshal([]byte(text), &status); code != http.StatusOK || err != nil {
		s.t.Fatalf("status.json: %d, %v\n%s", code, err, text)
	}
	return status
}

// get reads an object through the endpoint.
func (s *served) get(key string) (string, error) {
	s.t.Helper()
	out, err := s.client(s.secret).GetObject(s.t.Context(), &awss3.GetObjectInput{Bucket: aws.String("mirror"), Key: aws.String(key)})
	if err != nil {
		return "", err
	}
	defer out.Body.Close()
	data, err := io.ReadAll(out.Body)
	return string(data), err
}

// upstreamDir makes a directory that holds objects: their names are their
// contents.
func upstreamDir(t *testing.T, keys ...string) string {
	t.Helper()
	dir := t.TempDir()
	for _, key := range keys {
		name := filepath.Join(dir, "up", filepath.FromSlash(key))
		if err := os.MkdirAll(filepath.Dir(name), 0o777); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(key), 0o666); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func ownKeys(t *testing.T) {
	t.Helper()
	t.Setenv("STARDUST_ACCESS_KEY_ID", serveAccess)
	t.Setenv("STARDUST_SECRET_ACCESS_KEY", serveSecret)
}

// serve warms the mirror, serves local copies, reports its status, rejects other keys
// and exits 0 on SIGTERM.
func TestServeServesAMirror(t *testing.T) {
	need.NotOnWindows(t, need.NoSignals)
	ownKeys(t)
	dir := upstreamDir(t, "a", "dir/b", "dir/ä +%")
	s := serveMirror(t, dir, "--upstream", "./up")
	s.waitReady()
	for _, key := range []string{"a", "dir/b", "dir/ä +%"} {
		if got, err := s.get(key); err != nil || got != key {
			t.Errorf("%s: %q, %v", key, got, err)
		}
	}
	status := s.status()
	if status.State != "warm" || status.Objects != 3 || status.Counters["hits"] != 3 || status.Counters["downloads"] != 3 {
		t.Errorf("status: %+v", status)
	}
	for page, want := range map[string]string{
		"healthz": "ok", "readyz": "warm", "metrics": "stardust_sidecar_ready 1", "status": `id="objects">3<`,
	} {
		if code, text := s.page(page); code != http.StatusOK || !strings.Contains(text, want) {
			t.Errorf("%s: %d, without %q", page, code, want)
		}
	}
	_, err := s.client("wrong").GetObject(t.Context(), &awss3.GetObjectInput{Bucket: aws.String("mirror"), Key: aws.String("a")})
	if err == nil || !strings.Contains(err.Error(), "SignatureDoesNotMatch") {
		t.Errorf("with a wrong key: %v", err)
	}
	if response, err := http.Get(s.url + "/mirror/a"); err != nil {
		t.Error(err)
	} else if response.Body.Close(); response.StatusCode != http.StatusForbidden {
		t.Errorf("without a signature: %d", response.StatusCode)
	}
	for _, c := range []struct{ command, want string }{
		{"status", "3 objects, "},
		{"verify --repair", "3 objects whole, 0 damaged"},
		{"verify --compare", "3 objects whole, 0 damaged"},
		{"scan", "3 objects looked at, 0 removed"},
		{"evict --all", "3 objects removed"},
	} {
		args := append(strings.Fields("mirror "+c.command), "--upstream", "./up", "--dir", "m")
		if code, stdout, stderr := stardustCommand(t, dir, args...); code != 0 || !strings.HasPrefix(stdout, c.want) {
			t.Errorf("%s while it is served: %d, %q, %q", c.command, code, stdout, stderr)
		}
	}
	// A second mirror can take neither the directory nor the port.
	code, _, stderr := stardustCommand(t, dir, "mirror", "warm", "--upstream", "./up", "--dir", "m")
	if code != 1 || !strings.Contains(stderr, "another mirror uses the directory") || strings.Count(stderr, "\n") != 1 {
		t.Errorf("warm while it is served: %d, %q", code, stderr)
	}
	address := strings.TrimPrefix(s.url, "http://")
	code, _, stderr = stardustCommand(t, dir, "mirror", "serve", "--upstream", "./up", "--dir", "other", "--listen", address)
	if code != 1 || !strings.Contains(stderr, "address already in use") || strings.Count(stderr, "\n") != 1 {
		t.Errorf("a second serve: %d, %q", code, stderr)
	}
	if _, err := os.Stat(filepath.Join(dir, "other")); err == nil {
		t.Error("the second serve made its directory")
	}
	if code := s.terminate(); code != 0 {
		t.Errorf("SIGTERM: exit code %d", code)
	}
}

// Given no keys, serve generates and prints a working pair, different on each run.
func TestServeMakesUpKeys(t *testing.T) {
	need.NotOnWindows(t, need.NoSignals)
	t.Setenv("STARDUST_ACCESS_KEY_ID", "")
	t.Setenv("STARDUST_SECRET_ACCESS_KEY", "")
	dir := upstreamDir(t, "a")
	s := serveMirror(t, dir, "--upstream", "./up")
	first := s.secret
	if got, err := s.get("a"); err != nil || got != "a" {
		t.Errorf("%q, %v", got, err)
	}
	if code := s.terminate(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	if s = serveMirror(t, dir, "--upstream", "./up"); s.secret == first || len(s.secret) < 20 {
		t.Errorf("secret keys %q, then %q", first, s.secret)
	}
}

// --anonymous serves unsigned requests; --bucket and --access-key name things.
func TestServeAnonymously(t *testing.T) {
	t.Setenv("STARDUST_SECRET_ACCESS_KEY", serveSecret)
	dir := upstreamDir(t, "a")
	s := serveMirror(t, dir, "--upstream", "./up", "--anonymous", "--bucket", "books", "--access-key", "key", "--region", "eu-1", "-q=false")
	response, err := http.Get(s.url + "/books/a")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if text, err := io.ReadAll(response.Body); err != nil || response.StatusCode != http.StatusOK || string(text) != "a" {
		t.Errorf("%d %q, %v", response.StatusCode, text, err)
	}
}

// --policy rules and lru keep what they promise to.
func TestServePolicies(t *testing.T) {
	need.SlowUnderWine(t)
	ownKeys(t)
	keys := []string{"db/1.sst", "db/2.sst", "logs/x.log", "notes.txt"}
	t.Run("rules", func(t *testing.T) {
		s := serveMirror(t, upstreamDir(t, keys...), "--upstream", "./up", "--policy", "rules", "--keep", "**/*.sst", "--keep", "*.txt")
		s.waitReady()
		for _, key := range append(keys, keys...) {
			if got, err := s.get(key); err != nil || got != key {
				t.Errorf("%s: %q, %v", key, got, err)
			}
		}
		status := s.status()
		if status.Objects != 3 || status.Counters["readThroughs"] != 0 || status.Counters["hits"] != 6 || status.Counters["remoteReads"] != 2 {
			t.Errorf("%+v", status)
		}
	})
	t.Run("an empty root is the top", func(t *testing.T) {
		s := serveMirror(t, upstreamDir(t, "manifest/00000000000000000001.manifest"), "--upstream", "./up", "--policy", "slatedb", "--root", "")
		s.waitReady()
		if _, text := s.page("readyz"); !strings.Contains(text, "manifest 1 is not mirrored") {
			t.Errorf("the manifest at the top was not read: %s", text)
		}
	})
	t.Run("lru", func(t *testing.T) {
		// There is room for two tables; the least recently read is evicted.
		s := serveMirror(t, upstreamDir(t, keys...), "--upstream", "./up", "--policy", "lru", "--limit", "20B")
		for _, key := range keys {
			if got, err := s.get(key); err != nil || got != key {
				t.Errorf("%s: %q, %v", key, got, err)
			}
		}
		kit.Eventually(t, "the oldest copies are evicted", func() bool { return s.status().Bytes <= 20 })
		if got, err := s.get(keys[0]); err != nil || got != keys[0] {
			t.Errorf("an evicted object: %q, %v", got, err)
		}
	})
	t.Run("prefix", func(t *testing.T) {
		s := serveMirror(t, upstreamDir(t, keys...), "--upstream", "./up", "--prefix", "db/", "--no-verification", "--scan-interval", "-1s", "--max-requests", "3", "--upstream-calls", "4", "--upstream-bandwidth", "1GiB", "--downloads", "2")
		s.waitReady()
		if status := s.status(); status.Objects != 2 {
			t.Errorf("%+v", status)
		}
	})
	t.Run("slatedb", func(t *testing.T) {
		dir := t.TempDir()
		if err := os.CopyFS(filepath.Join(dir, "up", "db"), os.DirFS("../../slatedb/testdata/a-small/db")); err != nil {
			t.Fatal(err)
		}
		code, ssts, stderr := stardustCommand(t, dir, "slatedb", "ssts", "./up", "--root", "db")
		if code != 0 {
			t.Fatal(stderr)
		}
		for path := range strings.Lines(ssts) {
			name := filepath.Join(dir, "up", strings.TrimSpace(path))
			if err := os.MkdirAll(filepath.Dir(name), 0o777); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(name, []byte(path), 0o666); err != nil {
				t.Fatal(err)
			}
		}
		code, stdout, stderr := stardustCommand(t, dir, "mirror", "warm", "--upstream", "./up", "--dir", "m", "--policy", "slatedb", "--root", "db")
		if code != 0 || !strings.HasPrefix(stdout, ui.Plural(int64(strings.Count(ssts, "\n")), "object", "objects")+" local") {
			t.Errorf("warm: %d, %s%s", code, stdout, stderr)
		}
		s := serveMirror(t, dir, "--upstream", "./up", "--policy", "slatedb", "--root", "/db/", "--compactions-poll", "1h")
		s.waitReady()
		if status := s.status(); status.Objects != int64(strings.Count(ssts, "\n")) || status.Counters["downloads"] != 0 {
			t.Errorf("%+v", status)
		}
	})
}

// TLS with a certificate and key from files, and HTTP/2 with it.
func TestServeTLS(t *testing.T) {
	ownKeys(t)
	dir := upstreamDir(t, "a")
	roots := writeCertificate(t, filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"))
	s := serveMirror(t, dir, "--upstream", "./up", "--tls-cert", "cert.pem", "--tls-key", "key.pem")
	if !strings.HasPrefix(s.url, "https://") {
		t.Errorf("it serves at %s", s.url)
	}
	s.http = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}}
	defer s.http.CloseIdleConnections()
	if got, err := s.get("a"); err != nil || got != "a" {
		t.Errorf("%q, %v", got, err)
	}
	response, err := s.http.Get(s.url + "/healthz")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.ProtoMajor != 2 {
		t.Errorf("the protocol is %s", response.Proto)
	}
	old := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, MaxVersion: tls.VersionTLS11}}} // to be refused
	if response, err := old.Get(s.url + "/healthz"); err == nil {
		response.Body.Close()
		t.Error("TLS 1.1 was taken")
	}
}

// An upload in progress at SIGTERM completes: the client gets its response, the object
// is upstream, and the process exits 0. New requests are refused.
func TestServeFinishesAnUploadWhenItIsTerminated(t *testing.T) {
	need.NotOnWindows(t, need.NoSignals)
	ownKeys(t)
	dir := upstreamDir(t, "a")
	s := serveMirror(t, dir, "--upstream", "./up", "--anonymous")
	s.waitReady()
	body, feed := io.Pipe()
	data := bytes.Repeat([]byte("0123456789abcdef"), 1<<16)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, s.url+"/mirror/new", body)
	if err != nil {
		t.Fatal(err)
	}
	request.ContentLength = int64(len(data))
	answered := make(chan error, 1)
	go func() {
		response, err := http.DefaultClient.Do(request)
		if err == nil {
			response.Body.Close()
			if response.StatusCode != http.StatusOK {
				err = errors.New(response.Status)
			}
		}
		answered <- err
	}()
	// The pipe passes a piece on only once the client has sent the one before,
	// so the request is under way.
	for _, piece := range [][]byte{data[:1000], data[1000 : len(data)/2]} {
		if _, err := feed.Write(piece); err != nil {
			t.Fatal(err)
		}
	}
	waitForTemporary(t, filepath.Join(dir, "m"))
	if err := s.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	waitRefused(t, strings.TrimPrefix(s.url, "http://"))
	if _, err := feed.Write(data[len(data)/2:]); err != nil {
		t.Fatal(err)
	}
	if err := feed.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-answered; err != nil {
		t.Errorf("the upload: %v", err)
	}
	if code := s.exit(); code != 0 {
		t.Errorf("exit code %d", code)
	}
	if stored, err := os.ReadFile(filepath.Join(dir, "up", "new")); err != nil || !bytes.Equal(stored, data) {
		t.Errorf("upstream has %d bytes, %v", len(stored), err)
	}
}

// waitForTemporary waits until the mirror is writing a local copy.
func waitForTemporary(t *testing.T, dir string) {
	t.Helper()
	kit.Eventually(t, "an upload has begun", func() bool {
		found, err := filepath.Glob(filepath.Join(dir, "*.obj.[0-9]*"))
		return err == nil && len(found) > 0
	})
}

// waitRefused waits until nothing is listening at an address.
func waitRefused(t *testing.T, address string) {
	t.Helper()
	kit.Eventually(t, "nothing listens", func() bool { return !kit.Listens(t.Context(), address) })
}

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
		s := serveMirror(t, dir, "--upstream", "./up", "--anonymous", "--read-only="+strconv.FormatBool(readOnly))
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
		s := serveMirror(t, dir, "--upstream", "./up", "--anonymous", "--write-once="+strconv.FormatBool(writeOnce))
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
	s := serveMirror(t, dir, "--upstream", "./up", "--identity", "s3://old")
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
	s := serveMirror(t, t.TempDir(), "--upstream", "s3://bucket?region=us-east-1&path-style=true&endpoint="+bucket.URL, "--policy", "lru", "--limit", "1MiB")
	for _, key := range []string{"dropped", "IncompleteBody", "RequestTimeout"} {
		_, err := s.client(s.secret).PutObject(t.Context(), &awss3.PutObjectInput{
			Bucket: aws.String("mirror"), Key: aws.String(key), Body: bytes.NewReader(make([]byte, 3<<20)),
		})
		if err == nil || !strings.Contains(err.Error(), "StatusCode: 500") {
			t.Errorf("%s: %v, want 500", key, err)
		}
	}
}

// segmentedDatabase returns a directory whose "up" has the database "db". Its root segment has one
// SST, and its other segments two, four and eight.
func segmentedDatabase(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	write := func(path objectstore.Path, data []byte) {
		name := filepath.Join(dir, "up", string(path))
		if err := os.MkdirAll(filepath.Dir(name), 0o777); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, data, 0o666); err != nil {
			t.Fatal(err)
		}
	}
	tree := func(ssts int) (tree slateformat.Tree) {
		for i := range ssts {
			id := ulid.ULID{byte(ssts), 15: byte(i)}
			tree.L0 = append(tree.L0, slateformat.SSTView{ID: id, SST: &slateformat.SST{ID: id}})
			write(slateformat.Name{Root: "db", Kind: slateformat.KindCompacted, SST: id}.Path(), []byte("sst"))
		}
		return tree
	}
	write(slateformat.ManifestPath("db", 1), slatetest.EncodeManifest(&slateformat.Manifest{
		FormatVersion: 2, Root: tree(1), SegmentExtractor: "day", Segments: []slateformat.Segment{
			{Prefix: []byte("20250101"), Tree: tree(2)}, {Prefix: []byte("20260101"), Tree: tree(4)}, {Prefix: []byte{0xff, 1}, Tree: tree(8)},
		},
	}))
	return dir
}

func TestSegmentChoosesWhatIsMirrored(t *testing.T) {
	for want, flags := range map[string][]string{
		"15 objects local": nil,
		"1 object local":   {"--segment="},
		"4 objects local":  {"--segment=2026"},
		"6 objects local":  {"--segment=202"},
		"9 objects local":  {"--segment=0xFF", "--segment="},
		"0 objects local":  {"--segment=202601011"},
	} {
		args := append([]string{"mirror", "warm", "--upstream", "./up", "--dir", "m", "--policy", "slatedb", "--root", "db"}, flags...)
		if code, stdout, stderr := stardustCommand(t, segmentedDatabase(t), args...); code != 0 || !strings.HasPrefix(stdout, want) {
			t.Errorf("%q: %d, %s%s", flags, code, stdout, stderr)
		}
	}
	ownKeys(t)
	s := serveMirror(t, segmentedDatabase(t), "--upstream", "./up", "--policy", "slatedb", "--root", "db", "--segment", "2025")
	s.waitReady()
	if status := s.status(); status.Objects != 2 {
		t.Errorf("%+v", status)
	}
}
