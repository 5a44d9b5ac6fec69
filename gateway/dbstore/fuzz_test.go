package dbstore_test

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

// An id names one version of one key, or is the client's mistake.
func FuzzVersionID(f *testing.F) {
	db := openDB(f)
	makeBucket(f, db, "data")
	handler := anonymous(f, db)
	do := func(method, target, body string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(method, "http://localhost/data"+target, strings.NewReader(body)))
		return w
	}
	write := func(method, target, body string) string {
		id := do(method, target, body).Header().Get("X-Amz-Version-Id")
		if id == "" {
			f.Fatalf("%s %s made no version", method, target)
		}
		f.Add(id)
		return id
	}
	versions := map[string]string{write("PUT", "/key", "first"): "first", write("PUT", "/key", "second"): "second"}
	write("PUT", "/other", "secret")
	write("DELETE", "/key", "")
	for _, seed := range []string{"", "null", "-1.1", "99999999999999999999.", "\x00"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, id string) {
		want, known := versions[id]
		w := do("GET", "/key?versionId="+url.QueryEscape(id), "")
		if known && w.Body.String() != want || !known && w.Code/100 != 4 {
			t.Errorf("version %q: %d %s", id, w.Code, w.Body)
		}
		if w := do("GET", "?versions&key-marker=key&version-id-marker="+url.QueryEscape(id), ""); w.Code >= http.StatusInternalServerError {
			t.Errorf("versions after %q: %d %s", id, w.Code, w.Body)
		}
	})
}
