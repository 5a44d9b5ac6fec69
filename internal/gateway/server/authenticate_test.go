package server_test

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/gateway/server"
	"github.com/stardustdb/stardust/internal/nodes"
)

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// share returns the path of a link.
func (w *world) share(request string) string {
	w.t.Helper()
	_, text := w.want(201, "POST", "/v1/shares", request, "user", "ann")
	var link struct{ Path string }
	w.must(json.Unmarshal([]byte(text), &link))
	return link.Path
}

// follow opens a stream of changes.
func (w *world) follow(path string, header http.Header) io.Reader {
	w.t.Helper()
	r, err := http.NewRequestWithContext(w.t.Context(), http.MethodGet, w.base+path, nil)
	w.must(err)
	maps.Copy(r.Header, header)
	resp, err := (&http.Client{Timeout: time.Minute}).Do(r)
	if err != nil || resp.StatusCode != http.StatusOK {
		w.t.Fatal(resp, err)
	}
	w.t.Cleanup(func() { _ = resp.Body.Close() })
	return resp.Body
}

func TestATokenDoesNotLogInTheUserOfItsName(t *testing.T) {
	w := run(t, false, server.Options{}, server.ServerOptions{})
	token, err := w.people.AddToken(accounts.Token{Name: "ann", Root: "/public"}, false)
	w.must(err)
	w.want(401, "POST", "/v1/session", `{"user":"ann","password":"`+token+`"}`)
}

func TestWhatIsRevokedEndsSessionsAndStreams(t *testing.T) {
	w := run(t, false, server.Options{}, server.ServerOptions{})
	token, err := w.people.AddToken(accounts.Token{Name: "program"}, false)
	w.must(err)
	resp, _ := w.want(204, "POST", "/v1/session", `{"user":"ann","password":"`+password+`"}`)
	cookie, _, _ := strings.Cut(resp.Header.Get("Set-Cookie"), ";")
	streams := map[string]io.Reader{
		"token":   w.follow("/v1/changes/", http.Header{"Authorization": {"Bearer " + token}}),
		"session": w.follow("/v1/changes/", http.Header{"Cookie": {cookie}}),
		"link":    w.follow(w.share(`{"path":"/"}`)+"v1/changes/", nil),
	}
	w.must(errors.Join(w.people.RemoveToken("program"), w.people.Revoke(), w.people.SetUser(accounts.User{Name: "ann", Write: true}, "another password")))
	for name, stream := range streams {
		if _, err := io.ReadAll(stream); err != nil {
			t.Fatalf("the stream of the %s goes on: %v", name, err)
		}
	}
	w.want(401, "GET", "/v1/info", "", "Cookie", cookie)
}

func TestALinkShowsNothingThatWasGoneWhenItWasMade(t *testing.T) {
	w := run(t, false, server.Options{}, server.ServerOptions{})
	tree := w.db.Tree()
	gone, err := tree.Put("public/embarrassing", strings.NewReader("x"), nil)
	w.must(err)
	tidy, err := tree.Move(gone.Entity, gone.Parent, "tidy", 0, false)
	w.must(err)
	present, fixed := w.share(`{"path":"/public"}`), w.share(fmt.Sprintf(`{"path":"/public","at":%d}`, tidy.Revision))
	_, err = tree.Put("public/later", strings.NewReader("x"), nil)
	w.must(err)
	for _, link := range []string{present, fixed} {
		w.want(403, "GET", fmt.Sprint(link, "v1/files/embarrassing?at=", gone.Revision), "")
		w.want(200, "GET", link+"v1/files/tidy", "")
		w.want(403, "GET", link+"v1/commits/", "")
		w.want(403, "GET", link+"v1/history/tidy", "")
	}
	streams := []io.Reader{w.follow(present+"v1/changes/?from=1", nil), w.follow(present+"v1/changes/", http.Header{"Last-Event-Id": {"1"}})}
	w.put("public/news", "x")
	for _, stream := range streams {
		for lines := bufio.NewScanner(stream); !strings.Contains(lines.Text(), "news"); {
			if !lines.Scan() || strings.Contains(lines.Text(), "embarrassing") || strings.Contains(lines.Text(), "later") {
				t.Fatal(lines.Text(), lines.Err())
			}
		}
	}
	w.want(403, "GET", w.share(`{"path":"/"}`)+"v1/transactions", "")
}

func TestGuessesSentTogetherAreCountedAndLockNoTokenOut(t *testing.T) {
	now := time.Now()
	w := run(t, false, server.Options{Now: func() time.Time { return now }}, server.ServerOptions{})
	token, err := w.people.AddToken(accounts.Token{Name: "program"}, false)
	w.must(err)
	for range 19 {
		w.want(401, "GET", "/v1/info", "", "user", "nobody")
	}
	var answered atomic.Int64
	var group sync.WaitGroup
	for range 4 {
		group.Go(func() {
			if resp, _ := w.do("POST", "/v1/session", `{"user":"ann","password":"guess"}`); resp.StatusCode != http.StatusTooManyRequests {
				answered.Add(1)
			}
		})
	}
	if group.Wait(); answered.Load() != 1 {
		t.Errorf("%d guesses were answered, where one was left", answered.Load())
	}
	w.want(200, "GET", "/v1/info", "", "Authorization", "Bearer "+token)
}

func TestALinkHidesWhatReachesTheServerLate(t *testing.T) {
	// By this clock every commit predates the link, as on a lagging replica.
	later := time.Now().Add(time.Hour)
	w := run(t, false, server.Options{Now: func() time.Time { return later }}, server.ServerOptions{})
	secret, err := w.db.Tree().Put("public/secret", strings.NewReader("x"), nil)
	w.must(err)
	link := w.share(`{"path":"/public"}`)
	w.want(200, "GET", link+"v1/files/", "")
	w.must(w.db.Tree().Remove(secret.Entity, 0))
	w.want(403, "GET", fmt.Sprint(link, "v1/files/secret?at=", secret.Revision), "")
}

// late is a body that does something when the server asks for it.
type late struct {
	io.Reader
	first func()
}

func (l late) Read(p []byte) (int, error) {
	l.first()
	return l.Reader.Read(p)
}

func TestAnUploadDoesNotOutliveItsToken(t *testing.T) {
	w := run(t, false, server.Options{Uploads: t.TempDir()}, server.ServerOptions{})
	patient := &http.Transport{ExpectContinueTimeout: time.Minute, DisableKeepAlives: true}
	var upload string
	for _, path := range []string{"/v1/files/a", "/dav/a", "tus"} {
		token, err := w.people.AddToken(accounts.Token{Name: "ann", Write: true}, false)
		w.must(err)
		method := "PUT"
		if path == "tus" {
			resp, _ := w.want(201, "POST", "/v1/uploads", "", "Authorization", "Bearer "+token, "Tus-Resumable", "1.0.0", "Upload-Length", "4", "Upload-Metadata", "path YQ==")
			location, err := resp.Location()
			w.must(err)
			method, path, upload = "PATCH", location.Path, location.Path
		}
		r, err := http.NewRequestWithContext(t.Context(), method, w.base+path, late{strings.NewReader("late"), sync.OnceFunc(func() { _ = w.people.RemoveToken("ann") })})
		w.must(err)
		r.ContentLength, r.Header = 4, http.Header{
			"Authorization": {"Bearer " + token}, "Expect": {"100-continue"},
			"Tus-Resumable": {"1.0.0"}, "Upload-Offset": {"0"}, "Content-Type": {"application/offset+octet-stream"},
		}
		resp, err := patient.RoundTrip(r)
		w.must(err)
		w.must(resp.Body.Close())
		if _, err := nodes.Resolve(w.db.Tree(), "a"); err == nil || resp.StatusCode < 400 || len(w.people.Tokens()) > 0 {
			t.Fatalf("%s: %s, %v", path, resp.Status, err)
		}
	}
	// Neither a new token nor a user of the same name inherits the upload.
	token, err := w.people.AddToken(accounts.Token{Name: "ann", Write: true}, false)
	w.must(err)
	w.want(404, "HEAD", upload, "", "Authorization", "Bearer "+token, "Tus-Resumable", "1.0.0")
	w.want(404, "HEAD", upload, "", "user", "ann", "Tus-Resumable", "1.0.0")
}
