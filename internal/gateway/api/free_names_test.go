package api_test

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

func TestEqualNamesGetNumbersOnlyOnRequest(t *testing.T) {
	long := strings.Repeat("é", 125)
	sources := map[string]string{ // the names that they get
		"a/x.txt": "x (3).txt", "b/x.txt": "x (4).txt", "b/x (2).txt": "x (2).txt", "a/.env": ".env", "b/.env": ".env (2)",
		"a/v.tar.gz": "v.tar.gz", "b/v.tar.gz": "v (2).tar.gz", "a/1.5 km": "1.5 km", "b/1.5 km": "1.5 km (2)",
		"a/" + long + ".txt": long + ".txt", "b/" + long + ".txt": long[:246] + " (2).txt",
	}
	for route, inPlace := range map[string][]string{"move-into": {"x.txt"}, "copy-into": {"x.txt", "x copy.txt"}} {
		db := openDB(t)
		paths, want := []string{"out/x.txt"}, inPlace
		for path, name := range sources {
			paths, want = append(paths, path), append(want, name)
		}
		slices.Sort(paths)
		for _, path := range paths {
			putWithAttributes(t, db, "home/"+path, `v 1`)
		}
		base := serve(t, api.New(db, nil), &grant.Grant{Root: "home", Write: true})
		for _, freeNames := range []bool{false, true} {
			request, err := json.Marshal(map[string]any{"paths": paths, "into": "/out", "freeNames": freeNames})
			kit.Must(t, err)
			resp, body := do(t, http.MethodPost, base+"/v1/"+route, string(request), "Content-Type", "application/json")
			if resp.StatusCode != map[bool]int{false: http.StatusConflict, true: http.StatusNoContent}[freeNames] {
				t.Fatalf("%s with freeNames=%v: %d %s", route, freeNames, resp.StatusCode, body)
			}
		}
		var findings api.Findings
		getJSON(t, base+"/v1/search/out", url.Values{"kind": {"file"}}, &findings)
		var got []string
		for _, one := range findings.Found {
			got = append(got, one.Record.Name)
		}
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Errorf("%s makes %q; want %q", route, got, want)
		}
	}
}
