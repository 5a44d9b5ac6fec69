package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// serveSocket runs serve on a Unix socket and returns a client of it.
func serveSocket(t *testing.T, args ...string) *http.Client {
	t.Helper()
	need.NotOnWindows(t, "serve refuses --socket there")
	socket := filepath.Join(kit.PlainDir(t), "s")
	ctx, cancel := context.WithCancel(context.Background())
	ready, said := io.Pipe()
	ended := make(chan int, 1)
	go func() {
		e := newEnv()
		e.Err = said
		code := run(ctx, e, append([]string{"serve", "--listen=", "--socket", socket}, args...))
		_ = said.Close()
		ended <- code
	}()
	buffer, told := make([]byte, 4096), ""
	for !strings.Contains(told, "at unix:") {
		n, err := ready.Read(buffer)
		if err != nil {
			t.Fatalf("serve ended: %s", told)
		}
		told += string(buffer[:n])
	}
	go func() { _, _ = io.Copy(io.Discard, ready) }()
	t.Cleanup(func() {
		cancel()
		if code := <-ended; code != ui.ExitOK {
			t.Errorf("serve ended with %d", code)
		}
	})
	if info, err := os.Stat(socket); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the socket's mode: %v, %v", info.Mode(), err)
	}
	return &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", socket)
	}}}
}

func fetch(t *testing.T, c *http.Client, method, path, body string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://stardust"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := c.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

func TestAReadOnlyServerShowsWhatAnotherWrites(t *testing.T) {
	file := filepath.Join(t.TempDir(), "db")
	writer := serveSocket(t, file)
	if code, text := fetch(t, writer, "PUT", "/v1/files/f", "first"); code != http.StatusCreated {
		t.Fatalf("put: %d %s", code, text)
	}
	reader := serveSocket(t, file, "--read-only")
	if code, text := fetch(t, reader, "GET", "/v1/files/f", ""); code != http.StatusOK || text != "first" {
		t.Errorf("get: %d %s", code, text)
	}
	if code, _ := fetch(t, writer, "PUT", "/v1/files/f", "second"); code != http.StatusOK {
		t.Errorf("put: %d", code)
	}
	if code, text := fetch(t, reader, "GET", "/v1/files/f", ""); code != http.StatusOK || text != "second" {
		t.Errorf("get after the other's write: %d %s", code, text)
	}
	if code, _ := fetch(t, reader, "PUT", "/v1/files/f", "third"); code != http.StatusForbidden {
		t.Errorf("put to the reader: %d", code)
	}
}

func TestAReadOnlyServerFollowsItsBucket(t *testing.T) {
	t.Setenv(envAccessKey, "access")
	t.Setenv(envSecretKey, "secret")
	bucket, replica := "file://"+t.TempDir(), filepath.Join(t.TempDir(), "replica")
	writer := serveSocket(t, filepath.Join(t.TempDir(), "db"), "--upstream", bucket)
	fetch(t, writer, "PUT", "/v1/files/early", "first")
	if code := run(t.Context(), newEnv(), []string{"clone", "--quiet", "--lazy", bucket, replica}); code != ui.ExitOK {
		t.Fatalf("clone ended with %d", code)
	}
	reader := serveSocket(t, replica, "--read-only", "--upstream", bucket)
	reader.Timeout = time.Minute
	changes, err := reader.Get("http://stardust/v1/changes/")
	if err != nil {
		t.Fatal(err)
	}
	defer changes.Body.Close()
	fetch(t, writer, "PUT", "/v1/files/late.txt", "second")
	for lines := bufio.NewScanner(changes.Body); !strings.Contains(lines.Text(), "late.txt"); {
		if !lines.Scan() {
			t.Fatalf("the change feed ended: %v", lines.Err())
		}
	}
	if code, text := fetch(t, reader, "GET", "/v1/files/late.txt", ""); code != http.StatusOK || text != "second" {
		t.Errorf("get: %d %s", code, text)
	}
	if code, _ := fetch(t, reader, "PUT", "/v1/files/f", "third"); code != http.StatusForbidden {
		t.Errorf("put to the reader: %d", code)
	}
	_, err = connectS3(reader, "access", "secret").CreateBucket(t.Context(), &awss3.CreateBucketInput{Bucket: new("bucket")})
	if err == nil || !strings.Contains(err.Error(), "AccessDenied") {
		t.Errorf("a write over S3: %v", err)
	}
}

func TestAReadOnlyServerOfAURLShowsLaterCommits(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	bucket := "file://" + filepath.ToSlash(filepath.Join(dir, "bucket"))
	must := func(args ...string) {
		t.Helper()
		if code, _, stderr := stardustCommand(t, dir, args...); code != ui.ExitOK {
			t.Fatalf("%q: %s", args, stderr)
		}
	}
	must("mkdir", "db", "first", "--upstream", bucket)
	reader := serveSocket(t, bucket, "--read-only")
	for _, name := range []string{"second", "third"} {
		must("mkdir", "db", name, "--upstream", bucket) // as another machine, past the cache
		kit.Eventually(t, name+" appears", func() bool {
			code, _ := fetch(t, reader, "GET", "/v1/files/"+name+"/", "")
			return code == http.StatusOK
		})
	}
	must("mkdir", bucket, "beside", "--lock-timeout", "1m")
}

func TestAReplicaSaysWhileItCannotFollowAndGoesOn(t *testing.T) {
	dir := t.TempDir()
	must := func(args ...string) {
		t.Helper()
		if code, _, stderr := stardustCommand(t, dir, args...); code != ui.ExitOK {
			t.Fatalf("%q: %s", args, stderr)
		}
	}
	bucket := "file://" + filepath.Join(dir, "bucket")
	must("mkdir", "db", "first", "--upstream", bucket)
	must("clone", bucket, "replica")
	reader := serveSocket(t, filepath.Join(dir, "replica"), "--read-only", "--upstream", bucket)
	await := func(path string, want int) {
		t.Helper()
		kit.Eventually(t, fmt.Sprint(path, " answers ", want), func() bool {
			code, _ := fetch(t, reader, "GET", path, "")
			return code == want
		})
	}
	await("/readyz", http.StatusOK)
	batches, _ := filepath.Glob(filepath.Join(dir, "bucket", "log", "0*"))
	damaged := filepath.Join(dir, "bucket", "log", fmt.Sprintf("%020d", len(batches)+1))
	if err := os.WriteFile(damaged, []byte("no batch"), 0o600); err != nil {
		t.Fatal(err)
	}
	await("/readyz", http.StatusServiceUnavailable)
	if err := os.Remove(damaged); err != nil {
		t.Fatal(err)
	}
	must("mkdir", "db", "second", "--upstream", bucket)
	await("/v1/files/second/", http.StatusOK)
	await("/readyz", http.StatusOK)
}

func TestSeveralDatabasesHaveNames(t *testing.T) {
	dir := t.TempDir()
	c := serveSocket(t, filepath.Join(dir, "one.db"), filepath.Join(dir, "two.db"))
	if code, _ := fetch(t, c, "PUT", "/one/v1/files/f", "x"); code != http.StatusCreated {
		t.Errorf("put: %d", code)
	}
	if code, _ := fetch(t, c, "GET", "/two/v1/files/f", ""); code != http.StatusNotFound {
		t.Errorf("get from the other: %d", code)
	}
	if code, text := fetch(t, c, "GET", "/", ""); code != http.StatusOK || !strings.Contains(text, `href="one/"`) {
		t.Errorf("the index: %d %s", code, text)
	}
	for _, path := range []string{"/one/", "/one/static/index.html", "/two/dav/"} {
		method := "GET"
		if strings.HasSuffix(path, "dav/") {
			method = "PROPFIND"
		}
		if code, text := fetch(t, c, method, path, ""); code != http.StatusOK && code != http.StatusMultiStatus && code != http.StatusMovedPermanently {
			t.Errorf("%s: %d %s", path, code, text)
		}
	}
}

func TestServeRefusesToBeReachedWithoutUsersAndTLS(t *testing.T) {
	dir := t.TempDir()
	for _, args := range [][]string{
		{"--listen", "0.0.0.0:0"},
		{"--listen", "[::]:0"},
		{"--listen", ":0"},
	} {
		var said strings.Builder
		e := newEnv()
		e.Err = &said
		if code := run(t.Context(), e, append([]string{"serve", filepath.Join(dir, "db")}, args...)); code != ui.ExitUsage || !strings.Contains(said.String(), "--users") {
			t.Errorf("%v: %d %s", args, code, said.String())
		}
	}
	if _, err := os.Stat(filepath.Join(dir, "db")); err == nil {
		t.Error("a refused server made the database")
	}
}

// demo --serve serves the page for its data until interrupted, and leaves nothing behind.
func TestTheDemoServesItsPage(t *testing.T) {
	need.SlowUnderWine(t)
	temp := t.TempDir()
	t.Setenv("TMPDIR", temp)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	said, out := io.Pipe()
	ended := make(chan int, 1)
	go func() {
		e := newEnv()
		e.Out, e.Err = bufio.NewWriter(out), io.Discard
		code := run(ctx, e, []string{"demo", "--serve", filepath.Join("testdata", "script")})
		_ = out.Close()
		ended <- code
	}()
	address := ""
	lines := bufio.NewScanner(said)
	for address == "" && lines.Scan() {
		if _, rest, ok := strings.Cut(lines.Text(), "Open http://"); ok {
			address, _, _ = strings.Cut(rest, "/")
		}
	}
	if address == "" {
		t.Fatalf("it told no address, and ended with %d: %v", <-ended, lines.Err())
	}
	go func() { _, _ = io.Copy(io.Discard, said) }()
	c := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", address)
	}}}
	for path, holds := range map[string]string{"/": "Stardust", "/v1/search/?name=demo.txtar": "demo.txtar", "/v1/commits/": "moved"} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := c.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil || resp.StatusCode != http.StatusOK || !strings.Contains(string(text), holds) {
			t.Errorf("%s: %s, %v\n%s", path, resp.Status, err, text)
		}
	}
	cancel()
	if code := <-ended; code != ui.ExitOK {
		t.Errorf("it ended with %d", code)
	}
	if left, err := filepath.Glob(filepath.Join(temp, "stardust-demo-*")); err != nil || len(left) != 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}
