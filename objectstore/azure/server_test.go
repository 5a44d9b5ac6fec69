package azure_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/azure"
)

func TestAnUploadWhosePartsAnotherWriteDiscardedFails(t *testing.T) {
	// Mimic the service when an object is written during an upload to it. The emulator
	// keeps the blocks instead.
	s := fake(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch {
		case r.Method == http.MethodHead:
			w.Header().Set("ETag", `"other"`)
		case r.URL.Query().Get("comp") == "blocklist":
			w.Header().Set("x-ms-error-code", "InvalidBlockList")
			w.WriteHeader(http.StatusBadRequest)
		default:
			w.WriteHeader(http.StatusCreated)
		}
	})
	for mode, want := range map[objectstore.PutMode]error{
		objectstore.Overwrite: objectstore.ErrInvalidPart,
		objectstore.Create:    objectstore.ErrAlreadyExists,
		objectstore.Update:    objectstore.ErrPrecondition,
	} {
		upload, err := s.PutMultipart(t.Context(), "object", &objectstore.MultipartOptions{
			Mode: mode, UpdateVersion: objectstore.UpdateVersion{ETag: "mine"},
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := upload.PutPart(t.Context(), 1, objectstore.Bytes([]byte("parts"))); err != nil {
			t.Fatal(err)
		}
		if _, err := upload.Complete(t.Context()); !errors.Is(err, want) {
			t.Errorf("%v: %v, want %v", mode, err, want)
		}
	}
}

// fake returns a store backed by a server that responds with handle.
func fake(t *testing.T, handle http.HandlerFunc) *azure.Store {
	t.Helper()
	server := httptest.NewServer(handle)
	t.Cleanup(server.Close)
	s, err := azure.New(azure.Options{Container: "container", Account: "account", Endpoint: server.URL, Anonymous: true})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestErrorsOfTheServiceAreTold(t *testing.T) {
	for status, want := range map[int]error{
		401: objectstore.ErrUnauthenticated, 403: objectstore.ErrPermissionDenied, 404: objectstore.ErrNotFound,
		412: objectstore.ErrPrecondition, 416: objectstore.ErrInvalidRange, 304: objectstore.ErrNotModified,
	} {
		s := fake(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
		if _, err := s.Get(t.Context(), "object", nil); !errors.Is(err, want) || objectstore.IsTransient(err) {
			t.Errorf("%d: %v", status, err)
		}
	}
	for _, status := range []int{408, 429, 500, 503} {
		requests := 0
		s := fake(t, func(w http.ResponseWriter, _ *http.Request) {
			requests++
			w.Header().Set("Retry-After", "7")
			w.WriteHeader(status)
		})
		_, err := s.Get(t.Context(), "object", nil)
		if !objectstore.IsTransient(err) || objectstore.RetryAfter(err).Seconds() != 7 || requests != 1 {
			t.Errorf("%d: %v after %v, %d requests", status, err, objectstore.RetryAfter(err), requests)
		}
	}
	s := fake(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("x-ms-error-code", "ContainerNotFound")
		w.WriteHeader(http.StatusNotFound)
	})
	if _, err := s.Get(t.Context(), "object", nil); !errors.Is(err, objectstore.ErrNoBucket) || errors.Is(err, objectstore.ErrNotFound) {
		t.Errorf("missing container: %v", err)
	}
}

func TestTheLoserOfACreateIsToldThatTheObjectExists(t *testing.T) {
	// The service answers 409, which elsewhere means: try again.
	s := fake(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("x-ms-error-code", "BlobAlreadyExists")
		w.WriteHeader(http.StatusConflict)
	})
	_, err := s.Put(t.Context(), "object", objectstore.Bytes([]byte("x")), &objectstore.PutOptions{Mode: objectstore.Create})
	if !errors.Is(err, objectstore.ErrAlreadyExists) || objectstore.IsTransient(err) {
		t.Fatal(err)
	}
}

func TestAnswersCutShortAreErrors(t *testing.T) {
	s := fake(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "100")
		_, _ = io.WriteString(w, "short")
	})
	if _, _, err := objectstore.ReadAll(t.Context(), s, "object"); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Fatal(err)
	}
}

func TestOptionsThatCannotBeAreRefused(t *testing.T) {
	t.Setenv(azure.AccountVariable, "")
	t.Setenv(azure.KeyVariable, "")
	t.Setenv(azure.SASVariable, "")
	t.Setenv("AZURE_CLIENT_ID", "")
	t.Setenv("AZURE_TOKEN_CREDENTIALS", "")
	for want, cases := range map[error][]azure.Options{
		objectstore.ErrInvalidOption: {
			{},
			{Container: "a/b", Account: "a"},
			{Container: "c"},
			{Container: "c", Account: "a.b"},
			{Container: "c", Account: "a", Key: "not base64!"},
			{Container: "c", Account: "a", Endpoint: "127.0.0.1:1", Anonymous: true},
		},
		objectstore.ErrUnauthenticated: {{Container: "c", Account: "a"}},
	} {
		for _, options := range cases {
			_, err := azure.New(options)
			if !errors.Is(err, want) {
				t.Errorf("%+v: %v, want %v", options, err, want)
			}
			if err != nil && strings.Contains(err.Error(), "not base64!") {
				t.Errorf("the error repeats the key: %v", err)
			}
		}
	}
}

func TestASuccessWithoutAListIsRetried(t *testing.T) {
	s := fake(t, func(http.ResponseWriter, *http.Request) {})
	_, delimited := s.ListWithDelimiter(t.Context(), nil)
	var flat error
	for _, err := range s.List(t.Context(), nil) {
		flat = err
	}
	if !objectstore.IsTransient(delimited) || !objectstore.IsTransient(flat) {
		t.Errorf("%v; %v", delimited, flat)
	}
}

func TestAListBeginsAtItsOffset(t *testing.T) {
	s := fake(t, func(w http.ResponseWriter, r *http.Request) {
		if got := r.URL.Query().Get("startFrom"); got != "log/7" {
			t.Errorf("it starts from %q", got)
		}
		_, _ = w.Write([]byte(`<EnumerationResults><Blobs><Blob><Name>log/7</Name></Blob><Blob><Name>log/8</Name></Blob></Blobs></EnumerationResults>`))
	})
	var listed string
	for meta, err := range s.List(t.Context(), &objectstore.ListOptions{Prefix: "log/", Offset: "log/7"}) {
		if listed += string(meta.Path); err != nil {
			t.Fatal(err)
		}
	}
	if listed != "log/8" {
		t.Error(listed)
	}
}

func TestARangeTakesOneRequest(t *testing.T) {
	s := fake(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet || r.Header.Get("X-Ms-Range") != "bytes=2-4" {
			t.Errorf("%s of %q", r.Method, r.Header.Get("X-Ms-Range"))
		}
		w.Header().Set("Content-Range", "bytes 2-4/10")
		w.WriteHeader(http.StatusPartialContent)
		_, _ = w.Write([]byte("234"))
	})
	result, err := s.Get(t.Context(), "k", &objectstore.GetOptions{Range: objectstore.Bounded(2, 5)})
	if err != nil {
		t.Fatal(err)
	}
	defer result.Body.Close()
	if result.Start != 2 || result.End != 5 || result.Meta.Size != 10 {
		t.Errorf("%+v", result)
	}
}

// TestLockedAndArchivedObjectsAreToldApart also checks that neither is tried again.
func TestLockedAndArchivedObjectsAreToldApart(t *testing.T) {
	for code, want := range map[string]error{
		"BlobImmutableDueToPolicy": objectstore.ErrLocked, "BlobImmutableDueToLegalHold": objectstore.ErrLocked, "BlobArchived": objectstore.ErrArchived,
	} {
		s := fake(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("x-ms-error-code", code)
			w.WriteHeader(http.StatusConflict)
		})
		if _, err := s.Put(t.Context(), "object", objectstore.Bytes(nil), nil); !errors.Is(err, want) || !errors.Is(err, objectstore.ErrPermissionDenied) || objectstore.IsTransient(err) {
			t.Errorf("%s: %v", code, err)
		}
		_, err := s.Put(t.Context(), "object", objectstore.Bytes(nil), &objectstore.PutOptions{Mode: objectstore.Create})
		if errors.Is(err, objectstore.ErrAlreadyExists) != errors.Is(want, objectstore.ErrLocked) {
			t.Errorf("%s, for a create-only write: %v", code, err)
		}
	}
}
