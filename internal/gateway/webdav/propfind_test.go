package webdav_test

import (
	"encoding/xml"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/webdav"
)

// meddler runs a hook when the first bytes of a response are sent.
type meddler struct {
	*httptest.ResponseRecorder
	once func()
}

func (m *meddler) Write(p []byte) (int, error) {
	if once := m.once; once != nil {
		m.once = nil
		once()
	}
	return m.ResponseRecorder.Write(p)
}

const manyChildren = 1200

// listWhile lists a large directory, and calls meddle once the answer has begun.
func listWhile(t *testing.T, meddle func(db *stardust.DB, directory int64) error) (body []byte, abort any) {
	t.Helper()
	db := run(t, nil, nil).db
	nodes := []stardust.NewNode{{Name: "d"}}
	for i := range manyChildren {
		nodes = append(nodes, stardust.NewNode{Name: fmt.Sprint(i), Under: 1})
	}
	made, err := db.Tree().Create(nodes...)
	if err != nil {
		t.Fatal(err)
	}
	w := &meddler{httptest.NewRecorder(), func() {
		if err := meddle(db, made[0].Entity); err != nil {
			t.Error(err)
		}
	}}
	defer func() { body, abort = w.Body.Bytes(), recover() }()
	r := httptest.NewRequest("PROPFIND", "/d", nil)
	r.Header.Set("Depth", "1")
	webdav.New(db, nil).ServeHTTP(w, r)
	return nil, nil
}

func hrefs(body []byte) ([]string, error) {
	var answer struct {
		Hrefs []string `xml:"response>href"`
	}
	err := xml.Unmarshal(body, &answer)
	return answer.Hrefs, err
}

func TestAListingIsOfOneRevision(t *testing.T) {
	body, abort := listWhile(t, func(db *stardust.DB, directory int64) error {
		_, err := db.Tree().Move(directory, 0, "elsewhere", 0, false)
		return err
	})
	if listed, err := hrefs(body); err != nil || abort != nil || len(listed) != manyChildren+1 {
		t.Errorf("%d entries, %v, %v", len(listed), err, abort)
	}
}

// A sync client would delete its copies of files missing from a truncated listing.
func TestAListingThatFailsNeverLooksWhole(t *testing.T) {
	body, abort := listWhile(t, func(db *stardust.DB, _ int64) error { return db.Close() })
	if listed, err := hrefs(body); err == nil || abort != http.ErrAbortHandler {
		t.Errorf("%d entries, %v, ended by %v", len(listed), err, abort)
	}
}

func TestAListingHasTheDepthThatIsAskedFor(t *testing.T) {
	w := run(t, &webdav.Options{Prefix: "/dav"}, nil)
	w.want(201, "MKCOL", "/dav/a%20&b", "")
	w.want(201, "PUT", "/dav/a%20&b/%3C%01%3F", "x")
	all := []string{"/dav/", "/dav/a%20&b/", "/dav/a%20&b/%3C%01%3F"}
	for depth, n := range map[string]int{"0": 1, "1": 2, "infinity": 3} {
		if got, err := hrefs([]byte(w.want(207, "PROPFIND", "/dav/", "", "Depth", depth))); err != nil || !slices.Equal(got, all[:n]) {
			t.Errorf("depth %s: %q, %v", depth, got, err)
		}
	}
	w.want(400, "PROPFIND", "/dav/", "", "Depth", "2")
	w.want(404, "PROPFIND", "/dav/none", "")
	for _, bad := range []string{"", "<prop/>", "<allprop/><propname/>", "<propname/><include><a/></include>", "<prop>"} {
		w.want(400, "PROPFIND", "/dav/", `<propfind xmlns="DAV:">`+bad+`</propfind>`)
	}
}

func FuzzAPropfindIsRefusedOrAnsweredInXML(f *testing.F) {
	for _, seed := range []string{`<propname/>`, `<prop><getetag/><x xmlns="a&quot;b"/></prop>`, `<allprop/><include><y xmlns=""/></include>`} {
		f.Add(`<propfind xmlns="DAV:">` + seed + `</propfind>`)
	}
	h := webdav.New(run(f, nil, nil).db, nil)
	f.Fuzz(func(t *testing.T, question string) {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("PROPFIND", "/", strings.NewReader(question)))
		if listed, err := hrefs(w.Body.Bytes()); w.Code != http.StatusBadRequest && (err != nil || len(listed) != 1) {
			t.Errorf("%d %s: %v", w.Code, w.Body, err)
		}
	})
}
