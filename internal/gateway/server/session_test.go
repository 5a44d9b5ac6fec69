package server_test

import (
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/server"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

func TestASessionEndsAfterTwelveHoursAlsoIfItIsUsed(t *testing.T) {
	start := time.Now()
	var elapsed atomic.Int64
	w := run(t, false, server.Options{Now: func() time.Time { return start.Add(time.Duration(elapsed.Load())) }}, server.ServerOptions{})
	resp, _ := w.want(204, "POST", "/v1/session", `{"user":"ann","password":"`+password+`"}`)
	cookie, err := http.ParseSetCookie(resp.Header.Get("Set-Cookie"))
	kit.Must(t, err)
	if life := time.Duration(cookie.MaxAge) * time.Second; life != 12*time.Hour {
		t.Errorf("the browser keeps the cookie for %v", life)
	}
	elapsed.Store(int64(12*time.Hour - time.Second))
	w.want(200, "GET", "/v1/info", "", "Cookie", cookie.Name+"="+cookie.Value)
	elapsed.Store(int64(12*time.Hour + time.Second))
	w.want(401, "GET", "/v1/info", "", "Cookie", cookie.Name+"="+cookie.Value)
}

func TestALogoutEndsEveryLoginOfABrowser(t *testing.T) {
	w := run(t, false, server.Options{}, server.ServerOptions{})
	sites := []*server.Site{
		server.NewSite(w.db, &server.Options{Name: "one", Accounts: w.people}),
		server.NewSite(w.db, &server.Options{Name: "two", Accounts: w.people}),
	}
	both := httptest.NewServer(server.NewServer(sites, nil))
	defer both.Close()
	jar, err := cookiejar.New(nil)
	w.must(err)
	browser := &http.Client{Jar: jar}
	// Each request has ann's password, as those of a browser do once it has asked for that.
	visit := func(want int, method, path, body string) (string, []*http.Cookie) {
		t.Helper()
		request, err := http.NewRequestWithContext(t.Context(), method, both.URL+path, strings.NewReader(body))
		w.must(err)
		request.SetBasicAuth("ann", password)
		resp, err := browser.Do(request)
		w.must(err)
		defer func() { _ = resp.Body.Close() }()
		text, err := io.ReadAll(resp.Body)
		if resp.StatusCode != want || err != nil {
			t.Fatalf("%s %s: %d %s, %v; want %d", method, path, resp.StatusCode, text, err, want)
		}
		return string(text), resp.Cookies()
	}

	visit(200, "GET", "/one/v1/files/private/secret.txt", "")
	const asGuest = `{"user":"guest","password":"` + password + `"}`
	visit(204, "POST", "/one/v1/session", asGuest)
	_, second := visit(204, "POST", "/two/v1/session", asGuest)
	for _, site := range []string{"/one", "/two"} {
		if info, _ := visit(200, "GET", site+"/v1/info", ""); !strings.Contains(info, `"name":"guest"`) {
			t.Errorf("%s serves the login as %s", site, info)
		}
	}
	visit(204, "DELETE", "/one/v1/session", "")
	visit(401, "GET", "/one/v1/info", "")
	visit(401, "GET", "/two/v1/info", "")
	w.base = both.URL
	w.want(401, "GET", "/two/v1/info", "", "Cookie", second[0].Name+"="+second[0].Value)
}

func TestARequestForOneAccountDoesNotRunAsAnother(t *testing.T) {
	w := run(t, false, server.Options{}, server.ServerOptions{})
	resp, _ := w.want(200, "GET", "/v1/info", "", "user", "guest")
	access := resp.Header.Get("Stardust-Access")
	w.want(200, "GET", "/v1/info", "", "user", "guest", "Stardust-Access", access)
	w.want(401, "PUT", "/v1/files/readme.txt", "x", "user", "ann", "Stardust-Access", access)
}

func TestARequestForOneDatabaseDoesNotRunOnAnother(t *testing.T) {
	db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	kit.Must(t, err)
	defer db.Close()
	w := &world{t: t, db: db, base: kit.Serve(t, server.NewSite(db, nil))}
	resp, _ := w.want(200, "GET", "/v1/info", "")
	access := resp.Header.Get("Stardust-Access")
	w.want(201, "PUT", "/v1/files/first", "x", "Stardust-Access", access)
	resp, _ = w.want(201, "PUT", "/v1/files/second", "x", "Stardust-Access", access)
	if resp.Header.Get("Stardust-Access") != access {
		t.Error("the first commit has made it another database")
	}
	run(t, true, server.Options{}, server.ServerOptions{}).want(401, "PUT", "/v1/files/third", "x", "Stardust-Access", access)
	w.base = kit.Serve(t, server.NewSite(db, &server.Options{ReadOnly: true}))
	w.want(401, "GET", "/v1/info", "", "Stardust-Access", access) // so the page loads anew, without its buttons for writing
}
