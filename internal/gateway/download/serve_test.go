package download

import (
	"bytes"
	"errors"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

// Status, header and bytes are the same for every range.
func TestServeAnswersAsServeContentDoes(t *testing.T) {
	db := open(t)
	data := noise.Bytes(1, 5<<20+7) // several chunks
	record, err := db.Tree().Put("file", bytes.NewReader(data), nil)
	if err != nil {
		t.Fatal(err)
	}
	request := httptest.NewRequest(http.MethodGet, "/", nil)
	request.Header.Set("Range", "bytes=-0")
	reader, err := db.Tree().Waiting().Open(record.Digest)
	if err != nil {
		t.Fatal(err)
	}
	none := httptest.NewRecorder()
	if err := Serve(none, request, time.Time{}, reader); err != nil || none.Code != http.StatusRequestedRangeNotSatisfiable {
		t.Errorf("the last no bytes: %d, %v", none.Code, err) // http.ServeContent sends an impossible range
	}
	_ = reader.Close()
	for _, header := range []http.Header{
		{},
		{"Range": {"bytes=0-0"}},
		{"Range": {"bytes=100-"}},
		{"Range": {"bytes=-100"}},
		{"Range": {"bytes=1000000-4000000"}},
		{"Range": {"bytes=0-9,2000000-3000000"}},
		{"Range": {"bytes=9999999-"}},
		{"Range": {"bytes=5-2"}},
		{"If-None-Match": {`"tag"`}},
	} {
		request := httptest.NewRequest(http.MethodGet, "/", nil)
		request.Header = header
		reader, err := db.Tree().Waiting().Open(record.Digest)
		if err != nil {
			t.Fatal(err)
		}
		got, want := httptest.NewRecorder(), httptest.NewRecorder()
		for _, w := range []*httptest.ResponseRecorder{got, want} {
			w.Header().Set("ETag", `"tag"`)
			w.Header().Set("Content-Type", "text/plain")
		}
		if err := Serve(got, request, time.Time{}, reader); err != nil {
			t.Errorf("%v: %v", header, err)
		}
		_ = reader.Close()
		http.ServeContent(want, request, "", time.Time{}, bytes.NewReader(data))
		if got.Code != want.Code || got.Header().Get("Content-Range") != want.Header().Get("Content-Range") || got.Body.Len() != want.Body.Len() {
			t.Errorf("%v: %d %v with %d bytes, want %d %v with %d", header, got.Code, got.Header(), got.Body.Len(), want.Code, want.Header(), want.Body.Len())
		}
		// Each multi-range response has its own generated boundary.
		if got.Header().Get("Content-Range") != "" && !bytes.Equal(got.Body.Bytes(), want.Body.Bytes()) {
			t.Errorf("%v: other bytes", header)
		}
	}
}

func TestAReadThatFailsAtOnceLeavesTheAnswerToTheCaller(t *testing.T) {
	db := open(t)
	record, err := db.Tree().Put("file", bytes.NewReader(noise.Bytes(1, 100)), nil)
	if err != nil {
		t.Fatal(err)
	}
	reader, err := db.Tree().Waiting().Open(record.Digest)
	if err := errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "text/plain")
	w.Header().Set("Cache-Control", "immutable")
	_, unsent := errors.AsType[*UnsentError](Serve(w, httptest.NewRequest(http.MethodGet, "/", nil), time.Time{}, reader))
	if w.WriteHeader(http.StatusServiceUnavailable); !unsent || w.Code != http.StatusServiceUnavailable || w.Header().Get("Cache-Control")+w.Header().Get("Content-Length") != "" {
		t.Errorf("%v, %d, %v", unsent, w.Code, w.Header())
	}
}

func open(t *testing.T) *stardust.DB {
	t.Helper()
	db, _, err := stardust.OpenTree(filepath.Join(t.TempDir(), "db"), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return db
}
