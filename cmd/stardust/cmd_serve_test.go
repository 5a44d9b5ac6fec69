package main

import (
	"bufio"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/logtest"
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
		e := cli.NewEnv()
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
	t.Setenv(cli.EnvAccessKey, "access")
	t.Setenv(cli.EnvSecretKey, "secret")
	bucket, replica := "file://"+t.TempDir(), filepath.Join(t.TempDir(), "replica")
	if code := run(t.Context(), cli.NewEnv(), []string{"create", "--quiet", bucket}); code != ui.ExitOK {
		t.Fatalf("create ended with %d", code)
	}
	writer := serveSocket(t, filepath.Join(t.TempDir(), "db"), "--upstream", bucket)
	fetch(t, writer, "PUT", "/v1/files/early", "first")
	if code := run(t.Context(), cli.NewEnv(), []string{"clone", "--quiet", "--lazy", bucket, replica}); code != ui.ExitOK {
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
	must("create", bucket)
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
	must("create", bucket)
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
		e := cli.NewEnv()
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
		e := cli.NewEnv()
		e.Out, e.Err = bufio.NewWriter(out), io.Discard
		code := run(ctx, e, []string{"demo", "--serve", filepath.Join("testdata", "script")})
		_ = out.Close()
		ended <- code
	}()
	address, login := "", ""
	lines := bufio.NewScanner(said)
	for address == "" && lines.Scan() {
		if _, rest, ok := strings.Cut(lines.Text(), "Open http://"); ok {
			address, login, _ = strings.Cut(strings.Fields(rest)[0], "/")
		}
	}
	if address == "" {
		t.Fatalf("it told no address, and ended with %d: %v", <-ended, lines.Err())
	}
	go func() { _, _ = io.Copy(io.Discard, said) }()
	c := newBrowser(t)
	for _, page := range [][2]string{{"/" + login, "Stardust"}, {"/v1/search/?name=demo.txtar", "demo.txtar"}, {"/v1/commits/", "moved"}} {
		path, holds := page[0], page[1]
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

func TestEveryListenerSpeaksTLSAndSetsSecureCookies(t *testing.T) {
	need.NotOnWindows(t, "serve refuses --socket there")
	dir := t.TempDir()
	roots := writeCertificate(t, filepath.Join(dir, "cert"), filepath.Join(dir, "key"))
	people, err := accounts.Open(filepath.Join(dir, "accounts"), true)
	if err != nil {
		t.Fatal(err)
	}
	if err := people.SetUser(accounts.User{Name: "ann"}, "correct horse"); err != nil {
		t.Fatal(err)
	}
	p := start(t, dir, "serve", "db", "--listen=127.0.0.1:0", "--listen=127.0.0.1:0", "--socket=s", "--users=accounts", "--tls-cert=cert", "--tls-key=key")
	t.Cleanup(func() { _ = p.Wait() }) // the test's context kills it
	p.expect(t, "created the database")
	c := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots}}}
	var addresses []string
	for range 2 { // if one is missing, the socket's line comes instead
		line, err := p.stderr.ReadString('\n')
		address, ok := strings.CutPrefix(strings.TrimSpace(line), "serving db at https://")
		if !ok {
			t.Fatalf("serve said %q, %v", line, err)
		}
		addresses = append(addresses, address)
	}
	for _, address := range addresses {
		resp, err := c.Post("https://"+address+"v1/session", "application/json", strings.NewReader(`{"user": "ann", "password": "correct horse"}`))
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if cookies := resp.Cookies(); len(cookies) != 1 || !cookies[0].Secure || resp.Header.Get("Strict-Transport-Security") == "" {
			t.Errorf("%s: %s, %v", address, resp.Status, resp.Header)
		}
	}
}

func TestEachProtocolCanBeTurnedOff(t *testing.T) {
	t.Setenv(cli.EnvAccessKey, "access")
	t.Setenv(cli.EnvSecretKey, "secret")
	type served struct{ api, page, webdav, s3 bool }
	for flag, want := range map[string]served{
		"--api=false":    {webdav: true, s3: true}, // the page needs the API
		"--page=false":   {api: true, webdav: true, s3: true},
		"--webdav=false": {api: true, page: true, s3: true},
		"--s3=false":     {api: true, page: true, webdav: true},
	} {
		t.Run(flag, func(t *testing.T) {
			c := serveSocket(t, filepath.Join(t.TempDir(), "db"), flag)
			answers := func(method, path string) bool {
				code, _ := fetch(t, c, method, path, "")
				return code == http.StatusOK
			}
			_, err := connectS3(c, "access", "secret").CreateBucket(t.Context(), &awss3.CreateBucketInput{Bucket: new("bucket")})
			if got := (served{answers("GET", "/v1/info"), answers("GET", "/"), answers("OPTIONS", "/dav/"), err == nil}); got != want {
				t.Errorf("serves %+v, want %+v", got, want)
			}
		})
	}
}

func TestRequestsBeyondTheLimitAreRefused(t *testing.T) {
	c := serveSocket(t, filepath.Join(t.TempDir(), "db"), "--max-requests=1")
	changes, err := c.Get("http://stardust/v1/changes/")
	if err != nil {
		t.Fatal(err)
	}
	defer changes.Body.Close()
	resp, err := c.Get("http://stardust/v1/info")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if changes.StatusCode != http.StatusOK || resp.StatusCode != http.StatusServiceUnavailable || resp.Header.Get("Retry-After") == "" {
		t.Errorf("the first request: %s; the second: %s, %v", changes.Status, resp.Status, resp.Header)
	}
}

// renewable is a running server whose certificate a test replaces.
type renewable struct {
	t                   *testing.T
	chain, key, address string
	roots               *x509.CertPool
	log                 logtest.Log
}

func serveTLS(t *testing.T, args ...string) *renewable {
	t.Helper()
	s := &renewable{t: t, chain: filepath.Join(t.TempDir(), "chain"), key: filepath.Join(t.TempDir(), "key")}
	s.roots = writeCertificate(t, s.chain, s.key)
	e := cli.NewEnv()
	e.Err = &s.log
	var serving sync.WaitGroup
	serving.Go(func() {
		run(t.Context(), e, append(args, "--listen", "127.0.0.1:0", "--tls-cert", s.chain, "--tls-key", s.key))
	})
	t.Cleanup(serving.Wait)
	kit.Eventually(t, "it listens", func() bool {
		s.address = regexp.MustCompile(`https://[\d.:]+`).FindString(s.log.String())
		return s.address != ""
	})
	return s
}

func (s *renewable) client() *http.Client {
	return &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: s.roots}}}
}

func (s *renewable) isTrusted() bool {
	answer, err := s.client().Get(s.address + "/healthz")
	return err == nil && answer.Body.Close() == nil
}

// renew replaces the certificate, and pauses within the second one of its chain.
func (s *renewable) renew() {
	roots := writeCertificate(s.t, s.chain+".new", s.key)
	text, err := os.ReadFile(s.chain + ".new")
	kit.Must(s.t, err, os.WriteFile(s.chain, append(text, text[:100]...), 0o600))
	kit.Eventually(s.t, "half a chain is logged", func() bool { return strings.Contains(s.log.String(), "ends within a certificate") })
	if !s.isTrusted() {
		s.t.Error("the old certificate did not stay")
	}
	kit.Eventually(s.t, "the file is replaced", func() bool { return os.Rename(s.chain+".new", s.chain) == nil })
	s.roots = roots
	kit.Eventually(s.t, "the new certificate is served", s.isTrusted)
}

func TestASidecarTakesARenewedCertificate(t *testing.T) {
	t.Parallel()
	serveTLS(t, "mirror", "serve", "--upstream", "memory:", "--dir", t.TempDir(), "--policy", "lru", "--limit", "1GiB").renew()
}

func TestACertificateAndAKeyAreReplacedUnderUploads(t *testing.T) {
	t.Parallel()
	ctx, people := t.Context(), filepath.Join(t.TempDir(), "accounts")
	token := addToken(t, people, "plain")
	s := serveTLS(t, "serve", filepath.Join(t.TempDir(), "db"), "--users", people)
	as := func(secret string) *awss3.Client {
		return awss3.New(connectS3(s.client(), "app", secret).Options(), func(o *awss3.Options) { o.BaseEndpoint = &s.address })
	}
	old, bucket, key := addToken(t, people, "app", "--s3"), aws.String("bucket"), aws.String("parts")
	_, err := as(old).CreateBucket(ctx, &awss3.CreateBucketInput{Bucket: bucket})
	kit.Must(t, err)
	upload, err := as(old).CreateMultipartUpload(ctx, &awss3.CreateMultipartUploadInput{Bucket: bucket, Key: key})
	kit.Must(t, err)
	part, err := as(old).UploadPart(ctx, &awss3.UploadPartInput{Bucket: bucket, Key: key, UploadId: upload.UploadId, PartNumber: aws.Int32(1), Body: strings.NewReader("part")})
	kit.Must(t, err)
	stream, err := tls.Dial("tcp", strings.TrimPrefix(s.address, "https://"), &tls.Config{RootCAs: s.roots})
	kit.Must(t, err)
	defer stream.Close()
	fmt.Fprintf(stream, "PUT /v1/files/f HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\nContent-Length: 2\r\n\r\n1", token)

	s.renew()
	run(ctx, cli.NewEnv(), []string{"token", "rm", people, "app"})
	replaced := addToken(t, people, "app", "--s3")

	complete := &awss3.CompleteMultipartUploadInput{
		Bucket: bucket, Key: key, UploadId: upload.UploadId,
		MultipartUpload: &types.CompletedMultipartUpload{Parts: []types.CompletedPart{{ETag: part.ETag, PartNumber: aws.Int32(1)}}},
	}
	if _, err := as(old).CompleteMultipartUpload(ctx, complete); err == nil {
		t.Error("the removed key works")
	}
	_, err = as(replaced).CompleteMultipartUpload(ctx, complete)
	kit.Must(t, err)
	fmt.Fprint(stream, "2")
	status, err := bufio.NewReader(stream).ReadString('\n')
	if !strings.Contains(status, "201") {
		t.Errorf("the running upload: %q, %v", status, err)
	}
}

// writeCertificate makes a self-signed certificate for 127.0.0.1, writes it and
// its key to files, and returns a pool that trusts it.
func writeCertificate(t *testing.T, certFile, keyFile string) *x509.CertPool {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	for name, data := range map[string][]byte{
		certFile: text,
		keyFile:  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}),
	} {
		if err := os.WriteFile(name, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text) {
		t.Fatal("no certificate in its own PEM")
	}
	return roots
}
