package server_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/dbstore"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/gateway/webdav"
	"github.com/stardustdb/stardust/internal/nodes"
	"github.com/stardustdb/stardust/objectstore"
)

// pausable is a database whose clock can hold up a commit. It works in a bubble of synctest.
type pausable struct {
	*stardust.DB
	t      *testing.T
	left   atomic.Int64 // readings of the clock until the one that waits
	resume chan struct{}
}

// newPausable returns a database with some files, all of one revision. Each contains its first path.
func newPausable(t *testing.T, paths ...string) *pausable {
	p := &pausable{t: t, resume: make(chan struct{})}
	now := func() time.Time {
		if p.left.Add(-1) == 0 {
			<-p.resume
		}
		return time.Now()
	}
	var err error
	p.DB, err = stardust.Open(filepath.Join(t.TempDir(), "db"), &stardust.Options{Now: now, Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	p.transact(func(b *stardust.Batch) (err error) {
		for _, path := range paths {
			err = errors.Join(err, b.WriteFile(path, []byte(path), &stardust.PutOptions{Parents: true}))
		}
		return err
	})
	return p
}

func (p *pausable) transact(fn func(*stardust.Batch) error) {
	_, err := p.Tree().Transact(fn)
	if err != nil {
		p.t.Error(err)
	}
}

func (p *pausable) record(path string) stardust.Record {
	record, err := nodes.Resolve(p.Tree(), path)
	if err != nil {
		p.t.Error(err)
	}
	return record
}

// interleave holds first at its nth reading of the clock, until second waits too.
func (p *pausable) interleave(nth int64, first, second func()) {
	var both sync.WaitGroup
	p.left.Store(nth)
	both.Go(first)
	synctest.Wait()
	both.Go(second)
	synctest.Wait()
	close(p.resume)
	both.Wait()
}

// send returns the status of a request to the API or WebDAV.
func (p *pausable) send(method, url string, body io.Reader, header ...string) int {
	var h http.Handler = webdav.New(p.DB, &webdav.Options{Prefix: "/dav"})
	if strings.HasPrefix(url, "/v1/") {
		h = api.New(p.DB, nil)
	}
	r := httptest.NewRequestWithContext(p.t.Context(), method, url, body)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Code
}

// swap gives the path /b/live/f to another file of the same revision.
func (p *pausable) swap() {
	p.transact(func(b *stardust.Batch) error {
		return errors.Join(b.Rename("/b/live", "/b/old", nil), b.Rename("/b/next", "/b/live", nil))
	})
}

func (p *pausable) liveTag() string { return `"` + p.record("/b/live/f").Digest.String() + `"` }

// wantRefusedAfterSwap has the swap commit between a request's check and its commit.
func wantRefusedAfterSwap(t *testing.T, refused func(*pausable) bool) {
	synctest.Test(t, func(t *testing.T) {
		p := newPausable(t, "/b/live/f", "/b/next/f")
		other := p.record("/b/next/f")
		p.interleave(1, p.swap, func() {
			if !refused(p) {
				t.Error("the condition has not failed")
			}
		})
		if p.record("/b/live/f") != other {
			t.Error("the other file has changed")
		}
	})
}

func TestAConditionIsNotMetByAnotherFileOfTheSameRevision(t *testing.T) {
	for _, request := range []string{"PUT /v1/files", "DELETE /v1/files", "PUT /dav", "DELETE /dav", "MOVE /dav", "COPY /dav"} {
		t.Run(request, func(t *testing.T) {
			method, prefix, _ := strings.Cut(request, " ")
			wantRefusedAfterSwap(t, func(p *pausable) bool {
				status := p.send(method, prefix+"/b/live/f", http.NoBody, "If-Match", p.liveTag(), "Destination", "/dav/g")
				return status == http.StatusPreconditionFailed
			})
		})
	}
	t.Run("If of WebDAV", func(t *testing.T) {
		wantRefusedAfterSwap(t, func(p *pausable) bool {
			return p.send("DELETE", "/dav/b/live/f", http.NoBody, "If", "(["+p.liveTag()+"])") == http.StatusPreconditionFailed
		})
	})
	for name, change := range map[string]func(*testing.T, *dbstore.Store, string) error{
		"put of S3": func(t *testing.T, s *dbstore.Store, etag string) error {
			options := &objectstore.PutOptions{Mode: objectstore.Update, UpdateVersion: objectstore.UpdateVersion{ETag: etag}}
			_, err := s.Put(t.Context(), "live/f", objectstore.Bytes([]byte("edit")), options)
			return err
		},
		"delete of S3": func(t *testing.T, s *dbstore.Store, etag string) error {
			return s.DeleteMatching(t.Context(), "live/f", etag)
		},
	} {
		t.Run(name, func(t *testing.T) {
			wantRefusedAfterSwap(t, func(p *pausable) bool {
				s := dbstore.New(p.DB, "b", nil)
				head, err := s.Get(p.t.Context(), "live/f", &objectstore.GetOptions{Head: true})
				return err == nil && errors.Is(change(p.t, s, head.Meta.ETag), objectstore.ErrPrecondition)
			})
		})
	}
}

func TestAPatchDoesNotReachTheFileThatArrivesDuringItsBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPausable(t, "/b/live/f", "/b/next/f")
		other := p.record("/b/next/f")
		body, rest := io.Pipe()
		go func() {
			synctest.Wait()
			p.swap()
			_, err := io.WriteString(rest, `{"color": "red"}`)
			rest.CloseWithError(err)
		}()
		status := p.send("PATCH", "/v1/attributes/b/live/f", body, "If-Match", p.liveTag(), "Content-Type", "application/merge-patch+json")
		if status != http.StatusPreconditionFailed || p.record("/b/live/f") != other {
			t.Errorf("status %d; the file was %+v, and is %+v", status, other, p.record("/b/live/f"))
		}
	})
}

func TestAWebDAVCopyHasAllOfATransactionOrNothing(t *testing.T) {
	for nth := range int64(4) {
		synctest.Test(t, func(t *testing.T) {
			p := newPausable(t, "/d/a", "/d/b", "/d/c", "/d/sub/e", "/d/z")
			var status int
			p.interleave(nth+1, func() { status = p.send("COPY", "/dav/d", http.NoBody, "Destination", "/dav/copy") }, func() {
				p.transact(func(b *stardust.Batch) error {
					return errors.Join(b.WriteFile("/d/a", nil, nil), b.WriteFile("/d/z", nil, nil), b.Rename("/d/sub/e", "/d/e", nil))
				})
			})
			if status != http.StatusCreated {
				t.Errorf("paused at %d: status %d", nth, status)
			}
			for _, name := range []string{"/a", "/sub/e", "/z"} {
				if p.record("/copy"+name).Size == 0 {
					t.Errorf("paused at %d: %s is of a later revision", nth, name)
				}
			}
		})
	}
}
