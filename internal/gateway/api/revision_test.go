package api_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/gateway/grant"
)

func TestTagsAndTimesNameRevisionsWithinTheGrant(t *testing.T) {
	db := openDB(t)
	old, err := db.Tree().Put("f", strings.NewReader("old"), nil)
	if err == nil {
		err = db.SetTag(t.Context(), "v1", old.Revision)
	}
	if err != nil {
		t.Fatal(err)
	}
	now, err := db.Tree().Put("f", strings.NewReader("new"), nil)
	if err != nil {
		t.Fatal(err)
	}
	when, err := (*core.DB)(db).RevisionTime(old.Revision)
	if err != nil {
		t.Fatal(err)
	}
	h := api.New(db, nil)
	all, present, pinned := serve(t, h, nil), serve(t, h, &grant.Grant{PresentOnly: true}), serve(t, h, &grant.Grant{At: now.Revision})
	unescaped := when.In(time.FixedZone("", 3600)).Format("2006-01-02T15:04:05.000000000Z07:00") // its + arrives as a space
	for _, name := range []string{"v1", unescaped, url.QueryEscape(unescaped)} {
		if _, body := do(t, "GET", all+"/v1/files/f?at="+name, ""); body != "old" {
			t.Errorf("at %s: %s", name, body)
		}
		for _, base := range []string{present, pinned} {
			if resp, body := do(t, "GET", base+"/v1/files/f?at="+name, ""); resp.StatusCode != http.StatusForbidden {
				t.Errorf("at %s, which the grant hides: %s: %s", name, resp.Status, body)
			}
		}
	}
	if _, body := do(t, "POST", all+"/v1/objects/lookup?at=v1", `{"parent":0,"name":"f"}`); !strings.Contains(body, old.Digest.String()) {
		t.Errorf("lookup: %s", body)
	}
	for path, refusal := range map[string]int{"/v1/commits/?before=": 400, "/v1/transactions?from=": 422} {
		if resp, body := do(t, "GET", all+path+"v1", ""); resp.StatusCode != http.StatusOK {
			t.Errorf("%s: %s: %s", path, resp.Status, body)
		}
		if resp, body := do(t, "GET", all+path+"01/02/2026", ""); resp.StatusCode != refusal || !strings.Contains(body, "2026-02-01") {
			t.Errorf("%s: %s: %s", path, resp.Status, body)
		}
	}
}
