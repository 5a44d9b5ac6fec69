package api_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/gateway/grant"
)

func TestADocumentIsRefusedBeforeItCostsMemory(t *testing.T) {
	db := openDB(t)
	writer, reader := serve(t, api.New(db, nil), nil), serve(t, api.New(db, nil), &grant.Grant{})
	numbers := func(n int) string { return `{"paths":[` + strings.Repeat("0,", n) + `0]}` }
	for _, c := range []struct {
		url, body string
		status    int
	}{
		{reader + "/v1/remove", numbers(4000), http.StatusForbidden},
		{writer + "/v1/remove", numbers(4000), http.StatusUnprocessableEntity},
		{writer + "/v1/remove", numbers(60_000), http.StatusRequestEntityTooLarge},
		{reader + "/v1/objects/get", "[" + strings.Repeat("[]", 60_000) + "]", http.StatusRequestEntityTooLarge},
	} {
		if resp, body := do(t, "POST", c.url, c.body, "Content-Type", "application/json"); resp.StatusCode != c.status || len(body) > 4<<10 {
			t.Errorf("%s with %d bytes: %s with %d bytes: %.200s", c.url, len(c.body), resp.Status, len(body), body)
		}
	}
}

func TestTheLargestCreateIsAdmitted(t *testing.T) {
	db := openDB(t)
	file, err := db.Tree().Put("file", strings.NewReader("x"), nil)
	if err != nil {
		t.Fatal(err)
	}
	nodes := make([]string, stardust.MaxNodes)
	for i := range nodes {
		nodes[i] = fmt.Sprintf(`{"name": "\"[ [ [ [ [ %d", "parent": 0, "digest": {"#sha256": "%v"}}`, i, file.Digest)
	}
	resp, body := do(t, "POST", serve(t, api.New(db, nil), nil)+"/v1/objects/create", `{"nodes":[`+strings.Join(nodes, ",")+`]}`, "Content-Type", "application/json")
	if resp.StatusCode != http.StatusOK {
		t.Errorf("%s: %.200s", resp.Status, body)
	}
}

func post(t *testing.T, h http.Handler, w http.ResponseWriter, name, path string, body io.Reader) {
	t.Helper()
	r := httptest.NewRequestWithContext(grant.With(t.Context(), &grant.Grant{Name: name, Write: true}), http.MethodPost, path, body)
	r.Header.Set("Content-Type", "application/json")
	h.ServeHTTP(w, r)
}

func TestASlowDocumentKeepsNoOtherAccountWaiting(t *testing.T) {
	h, padding := api.New(openDB(t), nil), strings.Repeat(" ", 32<<10)
	var group sync.WaitGroup
	defer group.Wait()
	body, slow := io.Pipe()
	defer slow.Close()
	group.Go(func() { post(t, h, httptest.NewRecorder(), "slow", "/v1/objects/children", body) })
	if _, err := io.WriteString(slow, padding); err != nil {
		t.Fatal(err)
	}
	answer := httptest.NewRecorder()
	if post(t, h, answer, "other", "/v1/objects/children", strings.NewReader(padding+`{"parent":0}`)); answer.Code != http.StatusOK {
		t.Error(answer.Code, answer.Body)
	}
}

// deadlined is a response with a read deadline, like a real connection's.
type deadlined struct {
	*httptest.ResponseRecorder
	deadline time.Time
}

func (d *deadlined) SetReadDeadline(at time.Time) error {
	d.deadline = at
	return nil
}

// net/http cancels a request when that deadline passes, even after its body was read.
func TestAWriteMayTakeAsLongAsItNeeds(t *testing.T) {
	h := api.New(openDB(t), nil)
	for _, path := range []string{"/v1/copy", "/v1/move", "/v1/remove", "/v1/move-into", "/v1/patch", "/v1/objects/create"} {
		answer := &deadlined{ResponseRecorder: httptest.NewRecorder()}
		if post(t, h, answer, "", path, strings.NewReader("{}")); !answer.deadline.IsZero() {
			t.Errorf("%s would be canceled at %v", path, answer.deadline)
		}
	}
}
