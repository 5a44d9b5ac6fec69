package main

import (
	"bufio"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/aws/aws-sdk-go-v2/credentials"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stardustdb/stardust/client"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// proxied is a server behind nginx, both set up as docs/serve.md says.
type proxied struct {
	t            *testing.T
	origin, base string
	tls          *tls.Config
	secret       string // of the token and S3 key "key"
}

func (p *proxied) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func startProxied(t *testing.T, base string) *proxied {
	t.Helper()
	nginx, dir := need.Program(t, need.Nginx), t.TempDir()
	p := &proxied{t: t, base: base, tls: &tls.Config{RootCAs: writeCertificate(t, filepath.Join(dir, "files.pem"), filepath.Join(dir, "files.key"))}}
	p.secret = addToken(t, filepath.Join(dir, "accounts"), "key", "--s3")
	people, err := accounts.Open(filepath.Join(dir, "accounts"), false)
	p.must(err)
	p.must(people.SetUser(accounts.User{Name: "ann", Write: true}, "correct horse"))
	page, err := os.ReadFile("../../docs/serve.md")
	p.must(err)
	documented := regexp.MustCompile("(?s)\nstardust (serve [^\n]*--trusted-proxy[^\n]*)\n.*?```nginx\n(.*?)```").FindStringSubmatch(string(page))

	command, block := strings.Replace(documented[1], ":8081", ":0", 1), documented[2]
	if base == "" {
		command = strings.Replace(command, "--base-path /files", "", 1)
		block = regexp.MustCompile(`location .* \{`).ReplaceAllString(block, "location / {")
	}
	server := start(t, dir, strings.Fields(command)...)
	t.Cleanup(func() { _ = server.Wait() }) // the test's context kills it
	server.expect(t, "created the database")
	line, err := server.stderr.ReadString('\n')
	p.must(err)
	go func() { _, _ = io.Copy(io.Discard, server.stderr) }()

	// nginx inherits its listener, so nobody can take the port, and nobody has to wait.
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	p.must(err)
	defer listener.Close()
	inherited, err := listener.File()
	p.must(err)
	defer inherited.Close()
	p.origin = "https://" + listener.Addr().String()
	configuration := "daemon off; pid nginx.pid; error_log stderr warn; events {} http { access_log off;"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		configuration += kind + "_temp_path " + kind + ";"
	}
	configuration += strings.NewReplacer(
		"listen 443", "listen "+listener.Addr().String(), "/etc/ssl", dir,
		"127.0.0.1:8081", regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(line),
	).Replace(block) + "}"
	p.must(os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(configuration), 0o600))
	proxy := exec.CommandContext(t.Context(), nginx, "-e", "stderr", "-p", dir, "-c", "nginx.conf")
	proxy.Env, proxy.ExtraFiles, proxy.Stderr = []string{"NGINX=3;"}, []*os.File{inherited}, t.Output()
	proxy.Cancel = func() error { return proxy.Process.Signal(syscall.SIGTERM) } // so that it ends its worker
	p.must(proxy.Start())
	t.Cleanup(func() { _ = proxy.Wait() })
	return p
}

// from returns a client with the address 127.0.0.N.
func (p *proxied) from(n byte) *http.Client {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, n)}}
	return &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext, TLSClientConfig: p.tls, DisableKeepAlives: true}}
}

// want makes a request as ann, from 127.0.0.2, to a path of the host.
func (p *proxied) want(status int, method, path, body string, header ...string) (*http.Response, string) {
	p.t.Helper()
	r, err := http.NewRequestWithContext(p.t.Context(), method, p.origin+path, strings.NewReader(body))
	p.must(err)
	r.SetBasicAuth("ann", "correct horse")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	resp, err := p.from(2).Do(r)
	p.must(err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status {
		p.t.Fatalf("%s %s: %s %s, %v", method, path, resp.Status, text, err)
	}
	return resp, string(text)
}

func TestEverythingWorksBehindNginx(t *testing.T) {
	for name, base := range map[string]string{"host": "", "sub-path": "/files"} {
		t.Run(name, func(t *testing.T) {
			p := startProxied(t, base)
			p.lockOutOneClient()
			p.useThePage()
			p.useTheAPI()
			p.useWebDAV()
			p.useS3()
			p.refuseAnUpload()
		})
	}
}

func (p *proxied) lockOutOneClient() {
	var status int
	for i := range 21 {
		r, err := http.NewRequestWithContext(p.t.Context(), http.MethodGet, p.origin+p.base+"/v1/info", nil)
		p.must(err)
		r.Header = http.Header{"X-Forwarded-For": {fmt.Sprint("192.0.2.", i)}}
		r.SetBasicAuth("nobody", "a guess")
		resp, err := p.from(3).Do(r)
		p.must(err)
		p.must(resp.Body.Close())
		status = resp.StatusCode
	}
	if status != http.StatusTooManyRequests {
		p.t.Errorf("the last guess: %d", status)
	}
}

func (p *proxied) useThePage() {
	p.want(200, "GET", p.base+"/", "")
	p.want(200, "GET", p.base+"/static/app.js", "")
	resp, _ := p.want(204, "POST", p.base+"/v1/session", `{"user":"ann","password":"correct horse"}`, "Origin", p.origin)
	cookies := resp.Cookies()
	if len(cookies) != 1 || !cookies[0].Secure || cookies[0].Path != p.base+"/" {
		p.t.Fatalf("the cookies: %v", cookies)
	}
	p.want(201, "PUT", p.base+"/v1/files/bucket/a%20b%25", "shared", "Authorization", "", "Cookie", cookies[0].Name+"="+cookies[0].Value)
	_, text := p.want(201, "POST", p.base+"/v1/shares", `{"path":"bucket/a b%"}`)
	var link struct{ Path string }
	p.must(json.Unmarshal([]byte(text), &link))
	p.want(200, "GET", strings.TrimSuffix(link.Path, "/"), "")
	p.want(200, "GET", link.Path+"v1/files/", "", "Authorization", "")
}

func (p *proxied) useTheAPI() {
	resp, _ := p.want(201, "POST", p.base+"/v1/payloads", strings.Repeat("more than nginx takes by default", 1<<16))
	p.want(200, "GET", resp.Header.Get("Location"), "")
	resp, _ = p.want(201, "POST", p.base+"/v1/uploads", "", "Tus-Resumable", "1.0.0", "Upload-Length", "1", "Upload-Metadata", "path dHVz")
	upload, err := resp.Location()
	p.must(err)
	p.want(204, "PATCH", upload.Path, "x", "Tus-Resumable", "1.0.0", "Upload-Offset", "0", "Content-Type", "application/offset+octet-stream")
	c, err := client.New(p.origin+p.base, &client.Options{Token: p.secret, HTTP: p.from(2)})
	p.must(err)
	for _, err := range c.Changes(p.t.Context(), "tus", 1) {
		p.must(err)
		break // an event came while the stream is open
	}
}

func (p *proxied) useWebDAV() {
	dav := p.base + "/dav/"
	p.want(201, "PUT", dav+"old", "x")
	p.want(201, "MOVE", dav+"old", "", "Destination", p.origin+dav+"new%20name")
	if _, text := p.want(207, "PROPFIND", dav, "", "Depth", "1"); !strings.Contains(text, "<D:href>"+dav+"new%20name</D:href>") {
		p.t.Errorf("the listing: %s", text)
	}
}

func (p *proxied) useS3() {
	ctx, bucket, key := p.t.Context(), new("bucket"), new("a b/ü+%")
	c := awss3.New(awss3.Options{
		BaseEndpoint: new(p.origin + p.base), Region: "us-east-1", UsePathStyle: true, HTTPClient: p.from(2),
		Credentials: credentials.NewStaticCredentialsProvider("key", p.secret, ""),
	})
	_, err := c.PutObject(ctx, &awss3.PutObjectInput{Bucket: bucket, Key: key, Body: strings.NewReader("object"), Metadata: map[string]string{"a_b.c": "d"}})
	p.must(err)
	p.want(200, "GET", p.base+"/v1/files/bucket/a%20b/ü+%25", "")
	buckets, err := c.ListBuckets(ctx, nil)
	p.must(err)
	signed, err := awss3.NewPresignClient(c).PresignGetObject(ctx, &awss3.GetObjectInput{Bucket: bucket, Key: key})
	p.must(err)
	if _, text := p.want(200, "GET", strings.TrimPrefix(signed.URL, p.origin), "", "Authorization", ""); text != "object" || len(buckets.Buckets) != 1 {
		p.t.Errorf("the object is %q; buckets: %v", text, buckets.Buckets)
	}
}

func (p *proxied) refuseAnUpload() {
	conn, err := tls.Dial("tcp", strings.TrimPrefix(p.origin, "https://"), p.tls)
	p.must(err)
	defer conn.Close()
	_, err = fmt.Fprintf(conn, "PUT %s/dav/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000\r\n\r\n", p.base)
	p.must(err)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	p.must(err)
	if p.must(resp.Body.Close()); resp.StatusCode != http.StatusUnauthorized {
		p.t.Errorf("the upload: %s", resp.Status)
	}
}
