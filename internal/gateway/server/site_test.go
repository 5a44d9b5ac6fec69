package server_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/gateway/server"
)

// eventsUntil returns a stream of changes up to the line that has a word.
func (w *world) eventsUntil(word, path string, header http.Header) (told string) {
	w.t.Helper()
	for lines := bufio.NewScanner(w.follow(path, header)); !strings.Contains(told, word); told += lines.Text() {
		if !lines.Scan() {
			w.t.Fatal(told, lines.Err())
		}
	}
	return told
}

// bearer adds a token that may write beneath a root, and returns its Authorization header.
func (w *world) bearer(name, root string) string {
	w.t.Helper()
	token, err := w.people.AddToken(accounts.Token{Name: name, Root: root, Write: true}, false)
	w.must(err)
	return "Bearer " + token
}

func TestARootHasNoHistoryOfAnEarlierDirectoryOfItsName(t *testing.T) {
	w := run(t, false, server.Options{}, server.ServerOptions{})
	const as = "Authorization"
	newcomer := w.bearer("newcomer", "home/intern")
	old, kept := w.put("home/intern/review", "of the predecessor"), w.put("home/intern/handed", "review")
	w.put("home/intern/handed", "handed on")
	if _, err := w.db.Tree().Move(kept.Entity, 0, kept.Name, 0, false); err != nil {
		t.Fatal(err)
	}
	w.must(w.db.Tree().RemoveAll(old.Parent))
	refused := func() {
		t.Helper()
		for _, path := range []string{"files/review", "files/", "outline/", "history/review", "largest/", "sharing/review"} {
			w.want(404, "GET", fmt.Sprint("/v1/", path, "?at=", old.Revision), "", as, newcomer)
		}
		w.want(404, "POST", "/v1/copy", fmt.Sprintf(`{"from":"review","to":"mine","at":%d}`, old.Revision), as, newcomer)
		w.want(404, "POST", "/v1/shares", fmt.Sprintf(`{"path":"review","at":%d}`, old.Revision), as, newcomer)
	}
	refused()
	own := w.put("home/intern/own", "1")
	if _, err := w.db.Tree().Move(kept.Entity, own.Parent, kept.Name, 0, false); err != nil {
		t.Fatal(err)
	}
	w.must(w.db.Tree().Remove(own.Entity, 0))
	refused()
	w.want(200, "GET", fmt.Sprint("/v1/files/own?at=", own.Revision), "", as, newcomer)
	_, commits := w.want(200, "GET", "/v1/commits/", "", as, newcomer)
	_, versions := w.want(200, "GET", "/v1/history/handed", "", as, newcomer)
	events := w.eventsUntil("/own", "/v1/changes/?from=1", http.Header{as: {newcomer}})
	if told := commits + versions + events; strings.Contains(told, "review") || strings.Contains(told, kept.Digest.String()) || !strings.Contains(commits, "/own") {
		t.Errorf("the newcomer is told %s", told)
	}
}

func TestNoAnswerNamesWhatIsAboveTheRoot(t *testing.T) {
	w := run(t, false, server.Options{Uploads: t.TempDir()}, server.ServerOptions{})
	long := strings.Repeat("hidden", 20) // messages cut it short
	for i, root := range []string{"hidden/own", long + "/own", `hidden "é"/own`, "hidden-missing/hidden/own", "hidden/own/file/own"} {
		if i < 3 {
			w.put(root+"/file", "x")
			w.put(root+"/directory/file", "x")
		}
		header := []string{"Authorization", w.bearer(fmt.Sprint(i), root), "Tus-Resumable", "1.0.0", "Upload-Length", "1", "Upload-Metadata", "path ZmlsZS94"}
		for _, request := range [][4]string{
			{"GET", "/v1/files/missing/x"},
			{"GET", "/v1/files/file/x"},
			{"GET", "/v1/files/%00"},
			{"GET", "/v1/files/missing?at=1"},
			{"GET", "/v1/history/missing"},
			{"PUT", "/v1/files/directory/file/"},
			{"PUT", "/v1/files/file/x", "x"},
			{"PUT", "/v1/files/file/x", "x", "If-None-Match"},
			{"PUT", "/v1/files/missing", "x", "If-Match"},
			{"PUT", "/v1/directories/file/x"},
			{"POST", "/v1/move", `{"from":"missing","to":"x"}`},
			{"POST", "/v1/copy", `{"from":"file","to":"missing/x"}`},
			{"POST", "/v1/remove", `{"paths":["missing"]}`},
			{"POST", "/v1/shares", `{"path":"missing"}`},
			{"POST", "/v1/shares", `{"path":"file"}`},
			{"GET", "/v1/shares"},
			{"POST", "/v1/uploads"},
			{"GET", "/dav/file/x"},
			{"PROPFIND", "/dav/file/x"},
			{"PUT", "/dav/directory", "x"},
			{"DELETE", "/dav/file/x", "", "If-Match"},
		} {
			more := header
			if request[3] != "" {
				more = append(slices.Clip(more), request[3], "*")
			}
			if i >= 3 && request[0] == "PUT" {
				continue // it would make the root
			}
			if resp, text := w.do(request[0], request[1], request[2], more...); strings.Contains(text+fmt.Sprint(resp.Header), "hidden") {
				t.Errorf("%s: %q: %s", root, request, text)
			}
		}
	}
	if _, text := w.do("GET", "/v1/files/a/b", "", "user", "guest"); !strings.Contains(text, `path \"/a/b\": \"/a\" does not exist`) {
		t.Errorf("the message: %s", text)
	}
}

// operation is what the tests read of the OpenAPI document.
type operation struct {
	RequestBody struct{ Content map[string]any }
}

func TestEveryRouteIsDocumentedAndTakesOnlyItsMembers(t *testing.T) {
	w := run(t, false, server.Options{Uploads: t.TempDir()}, server.ServerOptions{})
	_, text := w.want(200, "GET", "/v1/openapi.json", "", "user", "ann")
	var document struct {
		Paths map[string]map[string]operation
	}
	w.must(json.Unmarshal([]byte(text), &document))
	for _, path := range []string{"/healthz", "/readyz", "/metrics"} {
		if _, ok := document.Paths[path]["get"]; !ok {
			t.Errorf("%s is not in the document", path)
		}
	}
	file := w.put("file", "x")
	entity, digest := fmt.Sprint(`"entity":`, file.Entity), fmt.Sprintf(`"digest":{"#sha256":"%v"}`, file.Digest)
	valid := map[string]string{
		"session": `"user":"ann","password":"` + password + `"`, "shares": `"path":"public"`,
		"move": `"from":"a","to":"b"`, "copy": `"from":"a","to":"b"`, "remove": `"paths":["a"]`, "move-into": `"paths":["a"],"into":""`,
		"copy-into": `"paths":["a"],"into":""`, "restore": `"paths":["a"],"at":1`, "restore-deleted": `"paths":["a"]`, "undo": `"revision":99`,
		"patch": `"paths":["a"]`, "tally": `"paths":["a"]`, "locate": `"paths":["a"],"seen":1`, "meanwhile": `"paths":["a"],"seen":1`, "values": `"texts":["a"]`,
		"objects/get": entity, "objects/path": entity, "objects/files": digest, "objects/manifest": digest,
		"objects/lookup": `"name":"file","parent":0`, "objects/children": `"parent":0`, "objects/create": `"nodes":[{"name":"new"}]`,
		"objects/update": entity + `,"expectedRevision":0,` + digest, "objects/remove": entity + `,"expectedRevision":1`,
		"objects/move": entity + `,"expectedRevision":0,"parent":0,"name":"file","replace":false`,
	}
	for path, operations := range document.Paths {
		for method, op := range operations {
			if op.RequestBody.Content["application/json"] == nil {
				continue
			}
			members, ok := valid[strings.TrimPrefix(path, "/v1/")]
			if !ok {
				t.Fatalf("%s has no valid request here", path)
			}
			first := regexp.MustCompile(`^"\w+"`).FindString(members)
			refused := func(body string) bool {
				resp, _ := w.do(strings.ToUpper(method), path, body, "user", "ann", "Content-Type", "application/json")
				return resp.StatusCode == 400 || resp.StatusCode == 422
			}
			for _, body := range []string{
				`{"unknown":1,` + members + `}`,
				`{` + members + `,` + strings.Replace(members, first, strings.ToUpper(first), 1) + `}`,
				`{` + strings.ToUpper(first) + `:null}`,
				`{` + members + `,` + members + `}`,
				`{` + members + `}{}`,
				`{` + members + `} x`,
				`{` + first + `:null}`,
				`null`, `[]`, ``,
			} {
				if !refused(body) {
					t.Errorf("%s takes %s", path, body)
				}
			}
			if refused("\ufeff{" + members + "}\r\n") {
				t.Errorf("%s refuses a byte order mark", path)
			}
		}
	}
	w.want(422, "POST", "/v1/shares", `{}`, "user", "ann")
	if got := w.listed("ann"); len(got) != 1 {
		t.Errorf("the links: %q", got)
	}
}

func TestARefusedUploadIsAnsweredBeforeItsBody(t *testing.T) {
	refusing := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	w := run(t, false, server.Options{MaxUpload: 2000, Uploads: t.TempDir(), S3: refusing}, server.ServerOptions{Stall: time.Hour})
	reader, err := w.people.AddToken(accounts.Token{Name: "reader"}, false)
	w.must(err)
	const length, tus = "Content-Length: 1000\r\n", "Tus-Resumable: 1.0.0\r\nContent-Type: application/offset+octet-stream\r\n"
	asWriter, asReader := "Authorization: "+w.bearer("writer", "")+"\r\n", "Authorization: Bearer "+reader+"\r\n"
	for _, c := range []struct {
		request, header string
		status          int
	}{
		{"PUT /v1/files/a", length, 401},
		{"PUT /v1/files/a", "Transfer-Encoding: chunked\r\n", 401},
		{"PUT /v1/files/a", asReader + length, 403},
		{"PUT /v1/files/a", asWriter + "Content-Length: 3000\r\n", 413},
		{"PUT /v1/files/public/readme.txt", asWriter + length + "If-None-Match: *\r\n", 412},
		{"POST /v1/payloads", asReader + length, 403},
		{"PUT /dav/a", length, 401},
		{"PUT /dav/a", asReader + length, 403},
		{"PUT /dav/a", asWriter + "Content-Length: 1000000000\r\n", 413},
		{"PUT /dav/missing/a", asWriter + length, 409},
		{"POST /v1/uploads", asReader + length + tus + "Upload-Length: 1000\r\nUpload-Metadata: path YQ==\r\n", 403},
		{"POST /v1/uploads", asWriter + length + tus + "Upload-Length: 3000\r\nUpload-Metadata: path YQ==\r\n", 413},
		{"PATCH /v1/uploads/missing", asWriter + length + tus + "Upload-Offset: 0\r\n", 404},
		{"PUT /bucket/a", "Authorization: AWS4-HMAC-SHA256 x\r\n" + length, 403},
	} {
		for _, expect := range []string{"", "Expect: 100-continue\r\n"} {
			conn, err := net.Dial("tcp", strings.TrimPrefix(w.base, "http://"))
			w.must(err)
			w.must(conn.SetDeadline(time.Now().Add(time.Minute)))
			_, err = fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: localhost\r\n%s%s\r\n", c.request, c.header, expect)
			w.must(err)
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil || resp.StatusCode != c.status {
				t.Fatalf("%s %q %q: %v, %v", c.request, c.header, expect, resp, err)
			}
			t.Cleanup(func() { _ = conn.Close() })
		}
	}
	w.must(w.stop()) // although the connections are open
}

func TestWhatS3ServesIsSandboxed(t *testing.T) {
	w := run(t, true, server.Options{S3: http.NotFoundHandler()}, server.ServerOptions{})
	w.put("page.html", "<script></script>")
	for _, path := range []string{"/bucket/key?X-Amz-Signature=x", "/dav/page.html", "/v1/files/page.html?inline=true"} {
		resp, _ := w.do("GET", path, "")
		if !strings.Contains(resp.Header.Get("Content-Security-Policy"), "sandbox") || resp.Header.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s: %v", path, resp.Header)
		}
	}
}

func TestARefusedRequestLogsNoLink(t *testing.T) {
	w := run(t, false, server.Options{BasePath: "/files"}, server.ServerOptions{})
	secret, err := w.people.AddLink(&accounts.Link{Expires: time.Now().Add(time.Hour)})
	w.must(err)
	w.want(200, "GET", "/files/s/"+secret+"/v1/files/", "")
	w.want(403, "POST", "/files/s/"+secret+"/v1/move", "", "Sec-Fetch-Site", "cross-site")
	w.want(404, "GET", "/s/"+secret+"/", "")
	w.want(401, "GET", "/files/other/s/"+secret+"/", "")
	w.must(w.stop())
	if log := w.log.String(); strings.Contains(log, secret) {
		t.Errorf("the log: %s", log)
	}
}

// Go's structs without tags send such members.
func TestTheCaseOfAMemberDoesNotMatter(t *testing.T) {
	w := run(t, false, server.Options{}, server.ServerOptions{})
	ann := []string{"user", "ann", "Content-Type", "application/json"}
	w.want(200, "POST", "/v1/move", `{"From":"public/readme.txt","TO":"moved","Replace":false}`, ann...)
	w.want(200, "GET", "/v1/files/moved", "", ann...)
	w.want(422, "POST", "/v1/undo", `{"Revision":0}`, ann...)
	if made := w.shareAs(`{"Path":"private"}`, ann...); made.Target != "/private" {
		t.Errorf("the link shows %s", made.Target)
	}
}
