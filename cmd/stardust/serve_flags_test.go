package main

import (
	"crypto/tls"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stardustdb/stardust/gateway/accounts"
	"github.com/stardustdb/stardust/internal/testing/need"
)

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
	t.Setenv(envAccessKey, "access")
	t.Setenv(envSecretKey, "secret")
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
