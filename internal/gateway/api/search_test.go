package api_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/client"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/gateway/grant"
)

func putWithAttributes(t *testing.T, db *stardust.DB, path, attributes string) {
	t.Helper()
	_, err := db.Tree().Put(path, strings.NewReader(""), &stardust.PutOptions{Parents: true, Attributes: dustOf(t, attributes)})
	if err != nil {
		t.Fatal(err)
	}
}

func TestTheClientFindsAllMatchesOfOneRevision(t *testing.T) {
	db := openDB(t)
	const files = 2100 // more than two pages
	b := db.Tree().NewBatch(nil)
	var err error
	for i := 0; i < files && err == nil; i++ {
		err = b.Put(fmt.Sprint("docs/", i), strings.NewReader(""), &stardust.PutOptions{Parents: true, Attributes: dustOf(t, fmt.Sprint("n ", i))})
	}
	if err == nil {
		_, err = b.Commit()
	}
	if err != nil {
		t.Fatal(err)
	}
	c, err := newClient(serve(t, api.New(db, &api.Options{Uploads: t.TempDir()}), &grant.Grant{Write: true}), nil)
	if err != nil {
		t.Fatal(err)
	}
	want := files
	for match, err := range c.Find(t.Context(), "docs", stardust.Filter{"n": stardust.Filter{"$gte": 10}}, &client.FindOptions{OrderBy: "-n"}) {
		want--
		if err != nil || match.Path != fmt.Sprint("/", want) || !strings.Contains(match.Attributes.String(), fmt.Sprint("n ", want)) {
			t.Fatalf("in place of %d: %+v, %v", want, match, err)
		}
		if want == files-1 {
			putWithAttributes(t, db, "docs/10", "n 9")
		}
	}
	if want != 10 {
		t.Errorf("the last match is %d", want)
	}

	options := &client.WriteOptions{Attributes: dustOf(t, `owner "Zoë & co"`)}
	_, err = c.Write(t.Context(), "whole", strings.NewReader("a"), options)
	if err != nil {
		t.Fatal(err)
	}
	id, err := c.BeginUpload(t.Context(), "parts", 1, options)
	if err == nil {
		err = c.ContinueUpload(t.Context(), id, strings.NewReader("b"))
	}
	if err != nil {
		t.Fatal(err)
	}
	var paths []string
	for match, err := range c.Find(t.Context(), "", nil, &client.FindOptions{Where: []string{"owner=Zoë & co"}}) {
		if err != nil {
			t.Fatal(err)
		}
		paths = append(paths, match.Path)
	}
	if !slices.Equal(paths, []string{"/parts", "/whole"}) {
		t.Errorf("written with attributes: %q", paths)
	}
}

func TestASearchShowsAnAccountOnlyWhatItMayRead(t *testing.T) {
	db := openDB(t)
	putWithAttributes(t, db, "home/hidden-earlier", "owner ada")
	putWithAttributes(t, db, "home/hidden-earlier-too", "owner ada")
	h := api.New(db, nil)
	var early api.Findings
	_, body := do(t, http.MethodGet, serve(t, h, &grant.Grant{})+"/v1/search/home?where=owner%3Dada&limit=1", "")
	err := json.Unmarshal([]byte(body), &early)
	if err != nil || early.Next == "" {
		t.Fatalf("%s: %v", body, err)
	}
	_, err = db.Tree().Rename("home", "hidden-elsewhere", nil)
	if err != nil {
		t.Fatal(err)
	}
	putWithAttributes(t, db, "home/mine", `owner ada "program/state" hidden`)
	putWithAttributes(t, db, "homely/hidden", `owner ada "not owner" ada`)
	confined := serve(t, h, &grant.Grant{Root: "home", Write: true})
	link := serve(t, h, &grant.Grant{Root: "home", PresentOnly: true})
	for _, c := range []struct {
		base, name, value string
		status            int
		want              string
	}{
		{confined, "where", "owner=ada", 200, `"attributes":{"owner":"ada"}`},
		{confined, "orderBy", "owner", 200, `"path":"/mine"`},
		{confined, "where", "program/state=h", 403, "may not read"},
		{confined, "where", `{"program/state": {"$exists": true}}`, 403, "may not read"},
		{confined, "where", `{"$or": [{"owner": "x"}, {"program/state": "h"}]}`, 403, "may not read"},
		{confined, "where", "owner=x or program/state=h", 403, "may not read"},
		{confined, "orderBy", "-program/state", 403, "may not read"},
		{confined, "where", `{"owner": {"$not": 1}}`, 400, "$not"},
		{confined, "where", `{"owner": {"$icontains": "AD"}}`, 200, `"path":"/mine"`},
		{confined, "where", `{"program/state": {"$icontains": "h"}}`, 403, "may not read"},
		{confined, "where", "not owner=ada", 400, "no file has the attribute"}, // only one outside has it
		{confined, "where", "1<program/state", 200, `"found":[]`},
		{confined, "after", early.Next, 404, "does not exist"}, // the directory of that revision was somebody else's
		{confined, "after", "nonsense", 400, "cursor"},
		{link, "where", "owner=ada", 403, "a link shows no attributes"},
		{link, "orderBy", "owner", 403, "a link shows no attributes"},
		{link, "after", early.Next, 200, `"path":"/mine"`},
	} {
		resp, body := do(t, http.MethodGet, c.base+"/v1/search/?"+url.Values{"name": {"e"}, c.name: {c.value}}.Encode(), "")
		if resp.StatusCode != c.status || !strings.Contains(body, c.want) || strings.Contains(body, "hidden") {
			t.Errorf("%s=%s: %d %s", c.name, c.value, resp.StatusCode, body)
		}
	}
	for attributes, want := range map[string]int{`{"stardust/file": {"type": "symlink"}}`: 403, `[1]`: 400, `{"a"`: 400, `{"a": 1}`: 201} {
		resp, body := do(t, http.MethodPut, confined+"/v1/files/"+fmt.Sprint(want)+"?attributes="+url.QueryEscape(attributes), "")
		if resp.StatusCode != want {
			t.Errorf("a write with %s: %d %s", attributes, resp.StatusCode, body)
		}
	}
}
