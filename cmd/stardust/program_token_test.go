package main

import (
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/serve"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// newBrowser returns a client that keeps cookies and follows redirects.
func newBrowser(t *testing.T) *http.Client {
	t.Helper()
	jar, err := cookiejar.New(nil)
	kit.Must(t, err)
	return &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}
}

// visit opens an address, which must answer with a status.
func visit(t *testing.T, browser *http.Client, status int, address string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	kit.Must(t, err)
	answer, err := browser.Do(r)
	kit.Must(t, err)
	kit.Must(t, answer.Body.Close())
	if answer.StatusCode != status || answer.Request.URL.RawQuery != "" {
		t.Errorf("%s: %s at %s, want %d without a query", address, answer.Status, answer.Request.URL, status)
	}
}

func readToken(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	kit.Must(t, err)
	return strings.TrimSpace(string(text))
}

func TestAServerWithoutAccountsAsksForItsToken(t *testing.T) {
	t.Setenv(cli.EnvAccessKey, "key")
	t.Setenv(cli.EnvSecretKey, "a-secret-of-the-test")
	p := newProgram(t)
	p.feed("private words", "put db - /docs/diary -p")
	p.serveWithoutAccounts("db")
	token := readToken(t, p.dir, "db.token")
	for _, request := range []string{"GET /v1/files/docs/diary", "GET /dav/docs/diary", "GET /docs/diary", "GET /metrics", "DELETE /v1/files/docs/diary"} {
		for _, stranger := range []*caller{p.nobody(), p.bearing(token + "x"), p.bearing(""), p.loggedInAs(token, "")} {
			stranger.want(401, request, "").lacks("private words")
		}
	}
	p.nobody().want(401, "GET /v1/files/docs/diary?token="+token, "")
	p.nobody().want(403, "GET /docs/diary", "", "Amz-Sdk-Invocation-Id", "1")
	p.nobody().want(200, "GET /readyz", "")
	p.signingAs("key", "a-secret-of-the-test").want(200, "GET /docs/diary", "").is("private words")
	p.loggedInAs("anybody", token).want(200, "GET /dav/docs/diary", "").is("private words")
	p.nobody().want(303, "GET /?token="+token, "").hasHeader("Location", "/")
	p.stop()
	if said := p.log.String(); strings.Contains(said, token) || !strings.Contains(said, "the token in db.token") {
		t.Errorf("the log has the token, or not its place: %s", said)
	}
	p.serveWithoutAccounts("db")
	p.bearing(token).want(201, "PUT /v1/files/new", "after a restart")
}

func TestLoginAddressesOpenEveryDatabaseOfSeveralServers(t *testing.T) {
	t.Parallel()
	one, two, browser := newProgram(t), newProgram(t), newBrowser(t)
	one.serveWithoutAccounts("db")
	two.serveWithoutAccounts("first.db second.db --base-path /files")
	visit(t, browser, 200, two.url+"/files/?token="+readToken(t, one.dir, "db.token"))
	visit(t, browser, 401, two.url+"/files/first/v1/info")
	visit(t, browser, 200, two.url+"/files/?token="+readToken(t, two.dir, "first.db.token"))
	visit(t, browser, 200, one.url+"/?token="+readToken(t, one.dir, "db.token"))
	for _, site := range []string{one.url, two.url + "/files/first", two.url + "/files/second"} {
		visit(t, browser, 200, site+"/v1/info")
	}

	three := newProgram(t)
	three.serveWithoutAccounts("db")
	visit(t, browser, 200, three.url+"/?token="+readToken(t, three.dir, "db.token"))
	visit(t, browser, 200, one.url+"/v1/info") // its cookie has the same host and path
}

func TestTheTokenCanBeChosenOrTurnedOff(t *testing.T) {
	p := newProgram(t)
	t.Setenv(serve.EnvToken, "hunter2")
	code, _, said := stardustCommand(t, p.dir, "serve", "db", "--listen", "127.0.0.1:0")
	if left, _ := os.ReadDir(p.dir); code != ui.ExitUsage || strings.Contains(said, "hunter2") || len(left) > 0 {
		t.Errorf("a short token: exit code %d, files %v, %s", code, left, said)
	}
	const chosen = "a-token-that-somebody-chose"
	t.Setenv(serve.EnvToken, chosen)
	p.serveWithoutAccounts("db")
	p.nobody().want(401, "GET /v1/info", "")
	p.bearing(chosen).want(200, "GET /v1/info", "")
	p.stop()
	p.serveWithoutAccounts("db --anonymous")
	p.nobody().want(201, "PUT /v1/files/new", "text")
	p.stop()
	if _, err := os.Stat(filepath.Join(p.dir, "db.token")); err == nil {
		t.Error("a token was made that nobody needs")
	}
	p.run("token add accounts program")
	p.serve("db")
	p.bearing(chosen).want(401, "GET /v1/info", "")
}

func TestATokenThatOthersCouldKnowIsNotUsed(t *testing.T) {
	need.NotOnWindows(t, "modes do not say who may read a file there")
	p, known := newProgram(t), accounts.NewSecret()
	t.Setenv("HOME", p.dir)
	t.Setenv("XDG_CONFIG_HOME", "")
	beside := filepath.Join(p.dir, "db.token")
	kit.Must(t, os.WriteFile(beside, []byte(known), 0o600), os.Chmod(beside, 0o644))
	p.serveWithoutAccounts("db")
	p.bearing(known).want(401, "GET /v1/info", "")
	config, err := os.UserConfigDir()
	kit.Must(t, err)
	kept, _ := filepath.Glob(filepath.Join(config, "stardust", "tokens", "*"))
	if len(kept) != 1 {
		t.Fatalf("the tokens in the configuration directory: %v", kept)
	}
	if info, err := os.Stat(kept[0]); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the token's file: %v, %v", info, err)
	}
	p.bearing(readToken(t, kept[0])).want(200, "GET /v1/info", "")
}

func TestASocketNeedsTheTokenOnlyBehindAProxy(t *testing.T) {
	for want, flags := range map[int][]string{200: {"--listen=127.0.0.1:0"}, 401: {"--trusted-proxy=127.0.0.1"}} {
		client := serveSocket(t, append(flags, filepath.Join(t.TempDir(), "db"))...)
		if status, text := fetch(t, client, "GET", "/v1/info", ""); status != want {
			t.Errorf("%v: %d %s", flags, status, text)
		}
	}
}

func TestWrongTokensLockOutNoPassword(t *testing.T) {
	t.Parallel()
	p := newProgram(t)
	p.feed("a long password\n", "user add accounts ann")
	outdated := p.run("token add accounts backup")
	p.run("token rm accounts backup")
	p.serve("db")
	for range 21 {
		p.bearing(outdated).want(401, "GET /v1/info", "")
		p.loggedInAs("backup", outdated).want(401, "GET /dav/", "")
	}
	p.loggedInAs("ann", "a long password").want(200, "GET /v1/info", "")
}
