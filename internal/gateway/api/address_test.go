package api_test

import (
	"encoding/base64"
	"net/http"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/gateway/api"
)

func TestOddNamesHeadersAndOffsetsAreRefusedAndStoreNothing(t *testing.T) {
	db := openDB(t)
	base := serve(t, api.New(db, &api.Options{Uploads: t.TempDir()}), nil)
	do(t, http.MethodPut, base+"/v1/files/dir/a", "0123456789")
	tus := func(length, metadata string) []string {
		return []string{"Tus-Resumable", "1.0.0", "Upload-Length", length, "Upload-Metadata", metadata}
	}
	encode := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	begun, _ := do(t, http.MethodPost, base+"/v1/uploads", "", tus("1", "path "+encode("b"))...)
	upload := "PATCH /v1/uploads/" + begun.Header.Get("Location")[strings.LastIndex(begun.Header.Get("Location"), "/")+1:]
	patch := func(offset string) []string {
		return []string{"x", "Tus-Resumable", "1.0.0", "Content-Type", "application/offset+octet-stream", "Upload-Offset", offset}
	}
	before, _ := db.Snapshot()
	const document = "application/json"
	for _, c := range [][]string{ // the request, its body, and its headers
		{"PUT /v1/files/dir/../b"},
		{"PUT /v1/files/dir/%2e%2e/b"},
		{"PUT /v1/files/./b"},
		{"DELETE /v1/files/b/../dir/a"},
		{"PUT /v1/files/b%00"},
		{"PUT /v1/files/b%ff"},
		{"PUT /v1/files/b/"},
		{"PUT /v1/files/dir/a/b"},
		{"PUT /v1/files/new/" + strings.Repeat("n", 4097)},
		{"PUT /v1/directories/new/.."},
		{"PUT /v1/directories/new/%00"},
		{"PUT /v1/files/b", "x", "Stardust-Modified", "yesterday"},
		{"PUT /v1/files/b", "x", "Stardust-Modified", "9999-12-31T23:59:59-12:00"},
		{"PUT /v1/files/b", "x", "Content-Range", "bytes 5-5/6"},
		{"PUT /v1/files/b", "x", "Content-Digest", "sha-256=:?:"},
		{"PUT /v1/files/dir/a", "x", "If-Match", "nonsense"},
		{"DELETE /v1/files/dir?recursive=true", "", "If-Match", `"other"`},
		{"DELETE /v1/files/dir/a?recursive=maybe"},
		{"GET /v1/files/dir/a?at=%zz"},
		{"GET /v1/files/dir/a?at=1&at=3"},
		{"GET /v1/files/dir/a?at=-1"},
		{"GET /v1/files/dir/a", "", "Range", "bytes=10-"},
		{"GET /v1/files/dir/a", "", "Range", "bytes=99999999999999999999-"},
		{"GET /v1/files/dir/a", "", "If-Match", `"other"`},
		{"GET /v1/files/dir?format=zip&only=.."},
		{"GET /v1/changes/", "", "Last-Event-ID", "9223372036854775807"},
		{"GET /v1/changes/", "", "Last-Event-ID", "last"},
		{"GET /v1/listing/?offset=-1"},
		{"GET /v1/listing/?offset=99999999999999999999"},
		{"GET /v1/listing/?sort=color"},
		{"GET /v1/listing/?limit=0"},
		{"GET /v1/commits/b%00"},
		{"GET /v1/deleted/b%00"},
		{"POST /v1/archive/", "only=a"},
		{"POST /v1/archive/", "only=[]"},
		{"POST /v1/archive/dir", `only=["../dir"]`},
		{"POST /v1/archive/dir", `only=[""]`},
		{"POST /v1/undo", `{"revision": -1}`, "Content-Type", document},
		{"POST /v1/undo", `{"revision": 99}`, "Content-Type", document},
		{"POST /v1/restore-deleted", `{"paths": [".."]}`, "Content-Type", document},
		{"POST /v1/restore", `{"paths": [".."], "at": 3}`, "Content-Type", document},
		{"POST /v1/copy-into", `{"paths": ["dir/a"], "into": "dir/a"}`, "Content-Type", document},
		{"POST /v1/move", `{"from": "dir/a", "to": "dir/.."}`, "Content-Type", document},
		append([]string{"POST /v1/uploads", ""}, tus("-1", "path "+encode("c"))...),
		append([]string{"POST /v1/uploads", ""}, tus("0", "path "+encode("../c"))...),
		append([]string{"POST /v1/uploads", ""}, tus("0", "path "+encode("c")+",stardust-modified "+encode("soon"))...),
		append([]string{upload}, patch("-1")...), append([]string{upload}, patch("7")...),
	} {
		method, path, _ := strings.Cut(c[0], " ")
		c = append(c, "")
		resp, body := do(t, method, base+path, c[1], c[2:]...)
		if resp.StatusCode/100 != 4 || resp.Header.Get("Content-Type") != "application/problem+json" {
			t.Errorf("%.100q: %d %s %.200s", c, resp.StatusCode, resp.Header.Get("Content-Type"), body)
		}
	}
	if after, _ := db.Snapshot(); after.Revision() != before.Revision() {
		t.Error("something was stored")
	}
}

func TestSearchFindsAnAccentInBothForms(t *testing.T) {
	base := serve(t, api.New(openDB(t), nil), nil)
	do(t, http.MethodPut, base+"/v1/files/Cafe\u0301", "")
	do(t, http.MethodPut, base+"/v1/files/caf\u00e9", "")
	if _, body := do(t, http.MethodGet, base+"/v1/search/?name=caf%C3%A9", ""); strings.Count(body, `"path"`) != 2 {
		t.Error(body)
	}
}
