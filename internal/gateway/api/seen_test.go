package api_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

func lastRevisionOf(t *testing.T, db *stardust.DB) int64 {
	t.Helper()
	latest, err := db.Snapshot()
	kit.Must(t, err)
	return latest.Revision()
}

func TestARequestIsRefusedIfWhatItHasSeenHasChanged(t *testing.T) {
	for _, c := range []struct{ route, members, changed, want string }{
		{"remove", `"paths":["d"],"recursive":true`, "d/new", `{"action":"created","path":"/d/new","kind":"file"}`},
		{"remove", `"paths":["d"],"recursive":true`, "d/a", `{"action":"changed","path":"/d/a","kind":"file"}`},
		{"remove", `"paths":["d"],"recursive":true`, "e/b", ""},
		{"move", `"from":"d/a","to":"d/z"`, "d/a", `"action":"changed"`},
		{"move", `"from":"d","to":"z"`, "d/new", ""},
		{"move-into", `"paths":["d"],"into":"e"`, "d/new", `"action":"created"`},
		{"move-into", `"paths":["d"],"into":"e"`, "d/a", ""}, // so a folder with a growing log can be moved
		{"copy-into", `"paths":["d"],"into":"e"`, "d/new", `"action":"created"`},
		{"patch", `"paths":["d/a"],"patch":{"v":2}`, "d/a", `"action":"changed"`},
		{"restore", `"paths":["d"],"at":FIRST`, "d/a", `"action":"changed"`},
		{"restore-deleted", `"paths":["gone"]`, "gone", `"action":"created"`},
	} {
		for _, isGuest := range []bool{false, true} {
			t.Run(fmt.Sprint(c.route, " after ", c.changed, " guest ", isGuest), func(t *testing.T) {
				if isGuest {
					need.NotOnWindows(t, need.NoGuests)
				}
				open := func(path string) *stardust.DB {
					db, err := stardust.Open(path, &stardust.Options{Shared: true, Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}})
					kit.Must(t, err)
					t.Cleanup(func() { _ = db.Close() })
					return db
				}
				path := filepath.Join(kit.PlainDir(t), "db")
				db := open(path)
				served := db
				if isGuest {
					served = open(path)
				}
				write := func(path, content string) {
					_, err := db.Tree().WriteFile(path, []byte(content), &stardust.PutOptions{Parents: true})
					kit.Must(t, err)
				}
				for _, path := range []string{"d/a", "e/b", "gone"} {
					write(path, "first")
				}
				members := strings.ReplaceAll(c.members, "FIRST", fmt.Sprint(lastRevisionOf(t, db)))
				kit.Must(t, db.Tree().Delete("gone", nil))
				request := fmt.Sprintf(`{%s,"seen":%d}`, members, lastRevisionOf(t, db))
				write(c.changed, "theirs")
				before := lastRevisionOf(t, db)

				answer, body := do(t, http.MethodPost, serve(t, api.New(served, nil), &grant.Grant{Write: true})+"/v1/"+c.route, request, "Content-Type", "application/json")
				isRefused := answer.StatusCode == http.StatusConflict && strings.Contains(body, "changed_meanwhile") && strings.Contains(body, c.want)
				if hasWritten := lastRevisionOf(t, db) != before; isRefused != (c.want != "") || hasWritten == isRefused {
					t.Errorf("%s %s, written: %t; want the change %q", answer.Status, body, hasWritten, c.want)
				}
			})
		}
	}
}

func TestWhatHappenedMeanwhileIsToldOnlyWithinTheRoot(t *testing.T) {
	db := openDB(t)
	putWithAttributes(t, db, "other", `v 1`)
	beforeRoot := lastRevisionOf(t, db)
	for _, path := range []string{"home/a", "home/b"} {
		putWithAttributes(t, db, path, `v 1`)
	}
	seen := lastRevisionOf(t, db)
	for from, to := range map[string]string{"home/a": "home/renamed", "home/b": "secret"} {
		_, err := db.Tree().Rename(from, to, nil)
		kit.Must(t, err)
	}
	ask := func(g *grant.Grant, seen int64) string {
		_, body := do(t, http.MethodPost, serve(t, api.New(db, nil), g)+"/v1/meanwhile", fmt.Sprintf(`{"paths":["a","b"],"seen":%d}`, seen), "Content-Type", "application/json")
		return body
	}
	want := `[{"action":"moved","path":"/a","to":"/renamed","kind":"file"},{"action":"removed","path":"/b","kind":"file"}]`
	if got := ask(&grant.Grant{Root: "home"}, seen); !strings.Contains(got, want) {
		t.Errorf("got %s; want %s", got, want)
	}
	for _, revision := range []int64{beforeRoot, seen + 1000} {
		if got := ask(&grant.Grant{Root: "home"}, revision); !strings.Contains(got, `"unknown":true,"changes":[]`) {
			t.Errorf("since revision %d: %s", revision, got)
		}
	}
	if got := ask(&grant.Grant{Root: "home", PresentOnly: true}, seen); !strings.Contains(got, `"bounded"`) {
		t.Errorf("a link is told %s", got)
	}
}

func TestARepeatedRequestHasNoSecondEffect(t *testing.T) {
	db := openDB(t)
	putWithAttributes(t, db, "d/a", `v 1`)
	handler := api.New(db, nil)
	ann, bob := serve(t, handler, &grant.Grant{Name: "ann", Write: true}), serve(t, handler, &grant.Grant{Name: "bob", Write: true})
	duplicate := func(base, path string) string {
		request := `{"paths":["` + path + `"],"into":"d","freeNames":true}`
		answer, _ := do(t, http.MethodPost, base+"/v1/copy-into", request, "Content-Type", "application/json", "Idempotency-Key", "one")
		return answer.Header.Get("Stardust-Commit")
	}
	if commit := duplicate(ann, "d/missing"); commit != "0" { // a refusal is not kept
		t.Fatalf("a missing file was copied in revision %s", commit)
	}
	var repeats sync.WaitGroup
	commits := make([]string, 4)
	for i := range commits {
		repeats.Go(func() { commits[i] = duplicate(ann, "d/a") })
	}
	repeats.Wait()
	if want := fmt.Sprint(lastRevisionOf(t, db)); strings.Join(commits, "") != strings.Repeat(want, len(commits)) {
		t.Errorf("the answers have the commits %v; want %s", commits, want)
	}
	duplicate(bob, "d/a") // a key is the account's own
	_, body := do(t, http.MethodGet, ann+"/v1/files/d", "")
	var files []api.Record
	kit.Must(t, json.Unmarshal([]byte(body), &files))
	if len(files) != 3 {
		t.Errorf("the directory has %s; want one copy for each account", body)
	}
}
