package api_test

import (
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/storage/container"
	"github.com/stardustdb/stardust/internal/testing/access"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

// On a full disk, a change is refused with the code that the page explains, and files can be read. The same request
// succeeds once there is room.
func TestAFullDiskRefusesChangesUntilThereIsRoom(t *testing.T) {
	var isFull atomic.Bool
	options := &stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}}
	access.SetHook(options, func(op container.Op, do func() error) error {
		if isFull.Load() && op.Kind == container.OpWrite {
			return syscall.ENOSPC
		}
		return do()
	})
	db, err := stardust.Open(filepath.Join(t.TempDir(), "db"), options)
	kit.Must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	_, err = db.Tree().WriteFile("a", []byte("first"), nil)
	kit.Must(t, err)
	base := serve(t, api.New(db, &api.Options{Uploads: filepath.Join(t.TempDir(), "uploads")}), nil)
	upload := begin(t, base, "a", 1, nil)
	content := func() string {
		resp, body := do(t, "GET", base+"/v1/files/a", "")
		if resp.StatusCode != http.StatusOK {
			return resp.Status
		}
		return body
	}

	for _, change := range []struct {
		name, leaves string
		request      func() (*http.Response, string)
	}{
		{"an upload", "second", func() (*http.Response, string) { return do(t, "PUT", base+"/v1/files/a", "second") }},
		{"the end of a resumable upload", "3", func() (*http.Response, string) {
			return tus(t, "PATCH", upload, addition(0), strings.NewReader("3"))
		}},
		{"a deletion", "404 Not Found", func() (*http.Response, string) {
			return do(t, "POST", base+"/v1/remove", `{"paths":["a"]}`, "Content-Type", "application/json", "Idempotency-Key", "the-same")
		}},
	} {
		before := content()
		isFull.Store(true)
		if resp, body := change.request(); resp.StatusCode != http.StatusInsufficientStorage || !strings.Contains(body, `"code":"no_space"`) {
			t.Errorf("%s on a full disk: %s %s", change.name, resp.Status, body)
		}
		if got := content(); got != before {
			t.Errorf("%s on a full disk leaves %q, want %q", change.name, got, before)
		}
		isFull.Store(false)
		if resp, body := change.request(); content() != change.leaves {
			t.Errorf("%s with room: %s %s leaves %q, want %q", change.name, resp.Status, body, content(), change.leaves)
		}
	}
}
