package main

import (
	"archive/zip"
	"bufio"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// These tests follow docs/serve.md. e2e/page has the page, serve_proxy_linux_test.go the proxy, cmd_serve_test.go
// certificates, and cmd_mount_test.go the mount.

const revisionInJSON = `"revision":(\d+)`

// post sends a JSON document.
func (c *caller) post(status int, path, document string) *reply {
	c.t.Helper()
	return c.want(status, "POST "+path, document, "Content-Type", "application/json")
}

// put writes a file through the API, and returns the revision.
func (c *caller) put(path, content string) string {
	c.t.Helper()
	return c.want(201, "PUT /v1/files/"+path, content).find(revisionInJSON)
}

// comesTo waits until a request gets a status, as it must after a change of the accounts file.
func (c *caller) comesTo(status int, line string) {
	c.t.Helper()
	kit.Eventually(c.t, fmt.Sprint(line, " gets ", status), func() bool { return c.send(line, nil).status == status })
}

func TestTheProgramEnforcesItsAccounts(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	p := newProgram(t)
	const password = "a long password"
	p.feed(password, "user add accounts ann")
	p.serve("db")
	anybody := p.nobody()
	ann := &caller{program: p, authorize: func(r *http.Request) { r.SetBasicAuth("ann", password) }}
	anybody.want(200, "GET /", "").has("<html")
	anybody.want(401, "GET /v1/files/", "")
	ann.put("team/a", "content")
	ann.put("private", "secret")
	ann.want(200, "GET /v1/commits/private", "").has(`"author":"ann"`)

	member := p.token("member --root /team --read-only")
	member.comesTo(200, "GET /v1/files/a")
	member.want(404, "GET /v1/files/private", "")
	member.want(403, "PUT /v1/files/a", "x")
	member.want(403, "GET /metrics", "")
	p.run("token rm accounts member")
	member.comesTo(401, "GET /v1/files/a")

	anybody.want(200, "GET /healthz", "")
	anybody.want(200, "GET /readyz", "")
	anybody.want(401, "GET /metrics", "")
	ann.want(200, "GET /metrics", "").has("# TYPE stardust_")

	login := anybody.post(204, "/v1/session", `{"user": "ann", "password": "`+password+`"}`)
	cookie, _, _ := strings.Cut(login.header.Get("Set-Cookie"), ";")
	anybody.want(200, "GET /v1/files/private", "", "Cookie", cookie).is("secret")
	p.stop()
	p.serve("db --read-only")
	anybody.want(401, "GET /v1/files/private", "", "Cookie", cookie)
	p.feed("beside the server", "put db - /private")
	ann.want(200, "GET /v1/files/private", "").is("beside the server")
	ann.want(403, "PUT /v1/files/private", "x")
}

func TestTheProgramLetsNobodyInWithoutItsAccounts(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	p := newProgram(t)
	p.feed("a long password", "user add accounts ann")
	ann, leaked, key, anybody := p.loggedInAs("ann", "a long password"), p.token("leaked"), p.s3Key("key"), p.nobody()
	p.serve("db")
	ann.put("docs/report", "figures")
	link := "GET " + p.run("share accounts /docs/report --server "+p.url) + "v1/files/"
	path := filepath.Join(p.dir, "accounts")
	intact, err := os.ReadFile(path)
	kit.Must(t, err, os.WriteFile(path, append(intact, ','), 0o600))
	kit.Eventually(t, "the log says why, without a request", func() bool { return strings.Contains(p.log.String(), "is not an accounts file") })
	anybody.want(503, "GET /readyz", "")
	anybody.want(200, "GET /healthz", "")
	anybody.want(503, link, "")
	key.want(503, "GET /docs/report", "").has("<Code>ServiceUnavailable</Code>")
	leaked.want(503, "GET /v1/files/docs/report", "").has("accounts_unreadable")
	for range 21 { // none counts as a guess
		ann.want(503, "GET /dav/docs/report", "")
		ann.want(503, "GET /metrics", "")
	}

	kit.Must(t, os.WriteFile(path, intact, 0o600))
	ann.want(200, "GET /dav/docs/report", "")
	anybody.want(200, link, "")
	anybody.want(200, "GET /readyz", "")
}

func TestTheProgramEndsShareLinks(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	p := newProgram(t)
	owner, maker, anybody := p.token("owner"), p.token("maker"), p.nobody()
	p.serve("db")
	share := func(c *caller, document string) string {
		return "GET " + c.post(201, "/v1/shares", document).find(`"path":"(.*?)"`) + "v1/files/"
	}
	then := owner.put("out/offer", "for the first customer")
	owner.want(204, "DELETE /v1/files/out/offer", "")
	owner.put("out/offer", "for the second customer")
	owner.put("out/other", "other")

	folder := "GET " + p.run("share accounts /out --server "+p.url) + "v1/files/"
	anybody.comesTo(200, folder+"other")
	anybody.want(403, strings.Replace(folder, "GET", "PUT", 1)+"other", "x")
	p.run("share accounts --revoke")
	anybody.comesTo(404, folder+"other")

	pinned := share(owner, `{"path": "out/offer", "at": `+then+`}`)
	offer, moved := share(owner, `{"path": "out/offer"}`), share(owner, `{"path": "out/other"}`)
	ofMaker, brief := share(maker, `{"path": "out"}`), share(owner, `{"path": "out", "seconds": 1}`)
	anybody.want(200, pinned, "").is("for the first customer")
	anybody.want(200, offer, "").is("for the second customer")
	anybody.want(200, moved, "")
	anybody.want(200, ofMaker, "")
	anybody.comesTo(404, brief)
	p.run("token rm accounts maker")
	anybody.comesTo(404, ofMaker)
	p.run("mv db /out/other /out/elsewhere")
	anybody.want(404, moved, "")

	owner.post(204, "/v1/restore", `{"paths": ["out"], "exact": true, "at": `+then+`}`)
	owner.want(200, "GET /v1/files/out/offer", "").is("for the first customer")
	anybody.want(404, offer, "")
}

func TestTheProgramServesTheAPI(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	p := newProgram(t)
	c := p.token("app")
	p.serve("db --max-upload 1KiB")
	c.want(200, "GET /v1/openapi.json", "").has("/v1/restore")
	first := c.put("notes/a", "first")
	c.want(412, "PUT /v1/files/notes/a", "x", "If-None-Match", "*")
	c.want(412, "PUT /v1/files/notes/a", "x", "If-Match", fmt.Sprintf(`"%x"`, sha256.Sum256([]byte("other"))))
	c.want(413, "PUT /v1/files/notes/a", strings.Repeat("x", 1025))
	second := c.want(200, "PUT /v1/files/notes/a", "second", "If-Match", fmt.Sprintf(`"%x"`, sha256.Sum256([]byte("first")))).find(revisionInJSON)
	c.want(206, "GET /v1/files/notes/a", "", "Range", "bytes=0-2").is("sec")
	c.want(200, "GET /v1/files/notes/a?at="+first, "").is("first")
	c.want(200, "GET /v1/history/notes/a", "").has(`"revision":`+first, `"revision":`+second)
	c.post(204, "/v1/undo", `{"revision": `+second+`}`)
	c.want(200, "GET /v1/files/notes/a", "").is("first")

	c.want(200, "PATCH /v1/attributes/notes/a", `{"owner": "ann"}`, "Content-Type", "application/merge-patch+json")
	c.post(200, "/v1/copy", `{"from": "notes/a", "to": "notes/copy"}`)
	c.post(200, "/v1/move", `{"from": "notes/copy", "to": "notes/b"}`)
	c.want(200, "GET /v1/attributes/notes/b", "").has(`"owner":"ann"`)
	at := c.want(200, "GET /v1/files/notes?limit=1", "").has(`"name":"a"`).lacks(`"name":"b"`).header.Get("Stardust-At")
	archive := c.want(200, "GET /v1/files/notes?format=zip", "").body
	zipped, err := zip.NewReader(strings.NewReader(archive), int64(len(archive)))
	kit.Must(t, err)
	if len(zipped.File) < 2 || !strings.HasSuffix(zipped.File[len(zipped.File)-1].Name, "b") {
		t.Errorf("the archive has %d entries", len(zipped.File))
	}
	p.run("tag db kept")
	c.want(200, "GET /v1/commits/notes?runs=true", "").has("kept")

	events, err := http.DefaultTransport.RoundTrip(c.newRequest("GET /v1/changes/notes", nil))
	kit.Must(t, err)
	defer events.Body.Close()
	c.want(400, "DELETE /v1/files/notes", "").has(`"code":"not_empty"`, `"status":`, `"message":`)
	c.want(204, "DELETE /v1/files/notes?recursive=true", "")
	lines := bufio.NewScanner(events.Body)
	for !strings.Contains(lines.Text(), "removed") {
		if !lines.Scan() {
			t.Fatal("no event tells of the removal: ", lines.Err())
		}
	}
	c.want(404, "GET /v1/files/notes/b", "")
	c.post(204, "/v1/restore", `{"paths": ["notes"], "at": `+at+`}`)
	c.want(200, "GET /v1/files/notes/b", "").is("first")
}

func TestTheProgramKeepsUploadsAndLocksThroughARestart(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	p := newProgram(t)
	c, other := p.token("app"), p.token("other")
	p.serve("db")
	tus := func(status int, line, body string, header ...string) *reply {
		t.Helper()
		return c.want(status, line, body, append(header, "Tus-Resumable", "1.0.0", "Content-Type", "application/offset+octet-stream")...)
	}
	begin := func() string {
		created := c.want(201, "POST /v1/uploads", "", "Tus-Resumable", "1.0.0", "Upload-Length", "4", "Upload-Metadata", "path dHVz")
		_, id, _ := strings.Cut(created.header.Get("Location"), "uploads/")
		return "/v1/uploads/" + id
	}
	upload, abandoned := begin(), begin()
	tus(204, "PATCH "+upload, "ab", "Upload-Offset", "0")

	c.want(201, "MKCOL /dav/docs", "")
	c.want(201, "PUT /dav/docs/draft", "one", "X-Oc-Mtime", "1000000000")
	c.want(412, "PUT /dav/docs/draft", "x", "If-None-Match", "*")
	c.want(201, "MOVE /dav/docs/draft", "", "Destination", p.url+"/dav/docs/a")
	c.want(207, "PROPFIND /dav/docs/", "", "Depth", "1").has("/dav/docs/a", "09 Sep 2001")
	const exclusive = `<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>`
	token := c.want(200, "LOCK /dav/docs/a", exclusive, "Timeout", "Infinite").has("Second-86400").header.Get("Lock-Token")
	p.stop()

	p.serve("db")
	tus(200, "HEAD "+upload, "").hasHeader("Upload-Offset", "2")
	tus(204, "PATCH "+upload, "cd", "Upload-Offset", "2")
	c.want(200, "GET /v1/files/tus", "").is("abcd")
	other.want(423, "PUT /dav/docs/a", "x")
	other.want(200, "PUT /v1/files/docs/a", "no WebDAV client")
	c.want(204, "UNLOCK /dav/docs/a", "", "Lock-Token", token)
	other.want(204, "PUT /dav/docs/a", "two")
	c.want(200, "GET /dav/docs/a", "").is("two")
	tus(200, "HEAD "+abandoned, "")
	p.stop()

	p.serve("db --keep-uploads 1s")
	kit.Eventually(t, "the abandoned upload is removed", func() bool {
		begin()
		return c.send("HEAD "+abandoned, nil, "Tus-Resumable", "1.0.0").status == 404
	})
}

func TestTheProgramLimitsItsClients(t *testing.T) {
	need.NoRace(t)
	need.SlowUnderWine(t)
	p := newProgram(t)
	c := p.token("app")
	// stall sends half of a PUT.
	stall := func() net.Conn {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", strings.TrimPrefix(p.url, "http://"))
		kit.Must(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		authorization := c.newRequest("GET /", nil).Header.Get("Authorization")
		_, err = fmt.Fprintf(conn, "PUT /v1/files/half HTTP/1.1\r\nHost: localhost\r\nAuthorization: %s\r\nContent-Length: 4\r\n\r\nab", authorization)
		kit.Must(t, err)
		return conn
	}
	p.serve("db --max-connections 1")
	stall()
	c.want(503, "GET /v1/files/", "").hasHeader("Retry-After", "1")
	p.stop()

	p.serve("db --max-requests 1")
	feed, err := http.DefaultTransport.RoundTrip(c.newRequest("GET /v1/changes/", nil)) // it stays open
	kit.Must(t, err)
	defer feed.Body.Close()
	c.want(503, "GET /v1/files/", "")
	p.stop()

	t.Setenv("GOMEMLIMIT", "") // it would take the flag's place
	p.serve("db --memory 128MiB")
	c.want(200, "GET /metrics", "").has(fmt.Sprintf("go_gc_gomemlimit_bytes %g\n", float64(96<<20)))
	p.stop()

	p.serve("db --stall 100ms")
	answer, _ := io.ReadAll(stall()) // the server may reset the connection
	if strings.Contains(string(answer), " 201 ") {
		t.Errorf("half a body got %s", answer)
	}
	if got := p.run("ls db"); got != "" {
		t.Errorf("the interrupted PUTs have stored %q", got)
	}
}
