package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/api"
	"github.com/stardustdb/stardust/gateway/grant"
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
