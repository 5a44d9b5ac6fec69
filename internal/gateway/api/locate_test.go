package api_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

func TestWhatAClientHasSeenIsFollowedOnlyWithinItsRoot(t *testing.T) {
	db := openDB(t)
	for _, path := range []string{"home/renamed/a", "home/taken/b", "home/deleted/c"} {
		putWithAttributes(t, db, path, `v 1`)
	}
	seen, err := db.Snapshot()
	kit.Must(t, err)
	base := serve(t, api.New(db, nil), &grant.Grant{Write: true, Root: "home"})
	for from, to := range map[string]string{"home/renamed": "home/now", "home/taken": "secret"} {
		_, err := db.Tree().Rename(from, to, nil)
		kit.Must(t, err)
	}
	do(t, http.MethodDelete, base+"/v1/files/deleted?recursive=true", "")

	request := fmt.Sprintf(`{"paths":["renamed/a","taken/b","deleted/c","never"],"seen":%d}`, seen.Revision())
	_, body := do(t, http.MethodPost, base+"/v1/locate", request, "Content-Type", "application/json")
	if want := `["/now/a","/taken/b","/deleted/c","/never"]`; strings.TrimSpace(body) != want {
		t.Errorf("located %s; want %s", body, want)
	}
	for path, want := range map[string]string{"renamed/new/d": "now/new/d", "taken/d": "taken/d", "deleted/d": "deleted/d"} {
		do(t, http.MethodPut, base+"/v1/files/"+path, path, "Stardust-Seen", fmt.Sprint(seen.Revision()))
		expectAnswer(t, base, "files/"+want, http.StatusOK, path)
	}
}

func TestAnUploadFollowsADirectoryThatMovesMeanwhile(t *testing.T) {
	db := openDB(t)
	putWithAttributes(t, db, "before/a", `v 1`)
	seen, err := db.Snapshot()
	kit.Must(t, err)
	body, sender := io.Pipe()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "/v1/files/before/b", body)
	kit.Must(t, err)
	request.Header.Set("Stardust-Seen", fmt.Sprint(seen.Revision()))
	go func() {
		_, _ = sender.Write([]byte("content")) // which returns once the handler has begun to read
		_, err := db.Tree().Rename("before", "after", nil)
		sender.CloseWithError(err)
	}()
	api.New(db, nil).ServeHTTP(httptest.NewRecorder(), request)
	base := serve(t, api.New(db, nil), &grant.Grant{})
	expectAnswer(t, base, "files/after/b", http.StatusOK, "content")
	expectAnswer(t, base, "files/before", http.StatusNotFound, "")
}
