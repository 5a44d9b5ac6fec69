package api_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	_ "time/tzdata" // as in the program, since Windows has no zone files

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/client"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/testing/kit"
)

func driveQueries(t *testing.T, c *pageClient) {
	t.Helper()
	ctx := t.Context()
	paths := []string{"bills/one", "bills/two"}
	for _, path := range paths {
		_, err := c.Write(ctx, path, strings.NewReader(""), nil)
		kit.Must(t, err)
	}
	kit.Must(t, c.PatchAll(ctx, &PatchRequest{Paths: paths, Add: map[string][]string{"labels": {"paid"}}}))
	tally, err := c.Tally(ctx, 0, "bills")
	if tally != (Tally{Directories: 1, FilesBeneath: 2}) {
		t.Errorf("the tally: %+v, %v", tally, err)
	}
	kit.Must(t, c.post(ctx, "/v1/locate", map[string]any{"paths": paths, "seen": 1}, new([]string)))
	kit.Must(t, c.post(ctx, "/v1/meanwhile", map[string]any{"paths": paths, "seen": 1, "beneath": true}, new(api.Meanwhile)))
	kit.Must(t, c.post(ctx, "/v1/values", map[string]any{"texts": []string{"9,5", "1.250"}}, new([]any)))
	words, err := c.ConditionsAsWords(ctx, "bills", "PAID two", 0)
	kit.Must(t, err)
	withWords, err := c.Count(ctx, "bills", nil, &client.FindOptions{Words: words.Words})
	if withWords != 1 {
		t.Errorf("%q are in %d files: %v", words.Words, withWords, err)
	}
	suggestions, err := c.Suggestions(ctx, "bills", "two labels=p", 0)
	if len(suggestions) != 1 {
		t.Fatalf("suggestions: %v, %v", suggestions, err)
	}
	conditions, errConditions := c.Conditions(ctx, "bills", suggestions[0].Text, 0)
	count, errCount := c.Count(ctx, "bills", nil, &client.FindOptions{Where: conditions.Where, Name: conditions.Name})
	facets, errFacets := c.Facets(ctx, "labels", "bills", nil, nil)
	listing, errListing := c.Listing(ctx, "bills", &ListingOptions{Select: "labels"})
	commits, errCommits := c.Commits(ctx, "bills", 0, 1)
	kit.Must(t, cmp.Or(errConditions, errCount, errFacets, errListing, errCommits))
	first := listing.Entries[0]
	got := fmt.Sprint(count, facets, commits[0].Attributes[first.Entity])
	if got != "1 [{paid 2}] [labels]" || !strings.Contains(first.Attributes.String(), "paid") {
		t.Errorf("the count, the facets and the changed attributes: %s; listed: %v", got, first.Attributes)
	}
}

func TestTheClientCountsExactValuesInAnyRevision(t *testing.T) {
	db := openDB(t)
	putWithAttributes(t, db, "docs/in/a", "v [9007199254740993 paid paid]")
	past, err := db.Snapshot()
	kit.Must(t, err)
	putWithAttributes(t, db, "docs/b", "v [paid true]")
	c, err := newClient(serve(t, api.New(db, nil), &grant.Grant{}), nil)
	kit.Must(t, err)
	for want, options := range []*client.FindOptions{{Where: []string{"v=1"}}, {Kind: "file", At: past.Revision()}, {Kind: "file", Limit: 1}, nil} {
		got, err := c.Count(t.Context(), "docs", stardust.Filter{"archived": stardust.Filter{"$ne": true}}, options)
		if got != int64(want) || err != nil {
			t.Errorf("%+v counts %d: %v", options, got, err)
		}
	}
	got, err := c.Facets(t.Context(), "v", "docs", nil, &client.FindOptions{Limit: 2})
	if !slices.Equal(got, []stardust.Facet{{Value: "paid", Count: 2}, {Value: json.Number("9007199254740993"), Count: 1}}) {
		t.Errorf("the facets: %v, %v", got, err)
	}
}

// expectAnswer checks the status and a part of the body of a GET. Its query is written without escapes.
func expectAnswer(t *testing.T, base, request string, status int, want string) (body string) {
	t.Helper()
	route, query, _ := strings.Cut(request, "?")
	values := url.Values{}
	for pair := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(pair, "=")
		values.Add(name, value)
	}
	resp, body := do(t, http.MethodGet, base+"/v1/"+route+"?"+values.Encode(), "")
	if resp.StatusCode != status || !strings.Contains(body, want) {
		t.Errorf("%s: %d %s", request, resp.StatusCode, body)
	}
	return body
}

func TestCountsAndSuggestionsRevealOnlyWhatAnAccountMayRead(t *testing.T) {
	db := openDB(t)
	putWithAttributes(t, db, "homely/hidden", "owner hidden labels [hidden]")
	putWithAttributes(t, db, "home/a=b", `labels [paid] "app/state" hidden`)
	putWithAttributes(t, db, "home/a=b", `owner ada "app/hidden" 1`)
	h := api.New(db, nil)
	owner := serve(t, h, &grant.Grant{})
	confined, link := serve(t, h, &grant.Grant{Root: "home"}), serve(t, h, &grant.Grant{Root: "home", PresentOnly: true})
	for _, c := range []struct{ request, confined, link string }{ // an empty answer is a refusal
		{"count/?", `"count":1,`, `"count":1,`},
		{"count/?where=owner!=x", `"count":1,`, ""},
		{"count/?where=owner=x or app/state=h", "", ""},
		{"facets/?attribute=owner", `[{"value":"ada","count":1}]`, ""},
		{"facets/?attribute=app/state", "", ""},
		{"facets/?attribute=owner&where=app/state>a", "", ""},
		{"search/?orderBy=-$size", `"owner":"ada"`, `"path":"/a=b"`},
		{"search/?name=a&select=owner", `"attributes":{"owner":"ada"}`, ""},
		{"search/?name=a&select=app/state", "", ""},
		{"listing/?select=owner", `"attributes":{"owner":"ada"}`, ""},
		{"listing/?select=app/state", "", ""},
		{"conditions/?text=a=b", `"name":"a=b"`, `"name":"a=b"`},
		{"conditions/?text=app/state>a", "", `"where":[]`},
		{"suggestions/?", `"value":"paid"`, ""},
		{"suggestions/?text=app/state=", "", ""},
		{"suggestions/?text=app/state>a owner=", "", ""},
		{"commits/?runs=true", `["owner"]`, ""},
	} {
		expectAnswer(t, owner, c.request, http.StatusOK, "")
		for base, want := range map[string]string{confined: c.confined, link: c.link} {
			status := http.StatusOK
			if want == "" {
				status = http.StatusForbidden
			}
			body := expectAnswer(t, base, c.request, status, want)
			if strings.Contains(body, "hidden") || base == link && strings.Contains(body, "owner") {
				t.Errorf("%s reveals %s", c.request, body)
			}
		}
	}
}

func TestTheSearchBoxIsReadAndCompleted(t *testing.T) {
	db := openDB(t)
	putWithAttributes(t, db, "report", `owner "Ada Lovelace" year 2026 "due date" soon seen "2026-05-01T20:00:00.000Z"`)
	putWithAttributes(t, db, "letter", `owner "Ada Lovelace" year 2019`)
	var many strings.Builder
	for i := range stardust.MaxFacets {
		fmt.Fprint(&many, "a", i, " ")
	}
	putWithAttributes(t, db, "many", "labels ["+many.String()+"rare]")
	base := serve(t, api.New(db, nil), &grant.Grant{})
	for request, want := range map[string]string{
		"conditions/?text=year=2026 rep":               `"where":["year=2026"],"name":"rep","attributes":["year"]`,
		"suggestions/?text=owner = love":               `"text":"owner = \"Ada Lovelace\"","attribute":"owner","value":"Ada Lovelace","count":2`,
		"suggestions/?text=year=2026 and owner=\"A":    `"count":1`,
		"suggestions/?text=year=2026 or owner=":        `"count":2`,
		"suggestions/?text=rep year=":                  `[{"text":"rep year=2026"`,
		"suggestions/?text=due date=":                  `"value":"soon"`,
		"suggestions/?text=ra":                         `"text":"labels=\"rare\""`,
		"suggestions/?text=year>":                      `[]`,
		"suggestions/?text==":                          `[]`,
		"count/?where=seen=2026-05-02&zone=Asia/Tokyo": `"count":1`,
		"count/?where=seen=2026-05-02&zone=UTC":        `"count":0`,
	} {
		expectAnswer(t, base, request, http.StatusOK, want)
	}
	for request, want := range map[string]string{
		"count/?zone=Nowhere": "time zone", "facets/?": "attribute", "facets/?attribute=a&limit=1001": "at most 1000", "conditions/?text=year>1,000": "1,000",
	} {
		expectAnswer(t, base, request, http.StatusBadRequest, want)
	}
}

func TestSeveralNodesArePatchedInOneCommitOrNotAtAll(t *testing.T) {
	db := openDB(t)
	putWithAttributes(t, db, "home/a", `labels [9007199254740993 old] scan {b 1 a 2}`)
	putWithAttributes(t, db, "home/b", `labels single`)
	putWithAttributes(t, db, "home/in/c", `labels [old]`)
	base := serve(t, api.New(db, nil), &grant.Grant{Root: "home", Write: true})
	patch := func(members string) (*http.Response, string) {
		return do(t, http.MethodPost, base+"/v1/patch", "{"+members+"}", "Content-Type", "application/json")
	}
	for _, c := range []struct {
		members string
		refusal int
	}{
		{`"paths":["a","absent"],"add":{"labels":["x"]}`, 404},
		{`"paths":["b","a"],"add":{"labels":["x"]},"expected":{"scan":null}`, 409},
		{`"paths":["a"],"add":{"labels":["x"]},"patch":{"labels":null}`, 400},
		{`"paths":["a"],"patch":{"app/state":1}`, 403},
		{`"paths":["a"],"remove":{"app/state":["x"]}`, 403},
		{`"paths":["a"],"expected":{"app/state":null}`, 403},
		{`"paths":["in"],"patch":{"stardust/tags":{"a":"b"}}`, 403},
		{`"paths":["a"],"patch":{"id":9007199254740993,"scan":null},"expected":{"scan":{"a":2,"b":1},"id":null}`, 0},
		{`"paths":["a","b","a"],"add":{"labels":["new","old"]}`, 0},
		{`"paths":["a","b","in","in/c"],"remove":{"labels":["old"]}`, 0},
	} {
		resp, body := patch(c.members)
		hasCommitted := resp.Header.Get("Stardust-Commit") != "0"
		if resp.StatusCode != cmp.Or(c.refusal, 204) || hasCommitted != (c.refusal == 0) || strings.Contains(body, "home") {
			t.Errorf("%s: %d %s", c.members, resp.StatusCode, body)
		}
	}
	expectAnswer(t, base, "attributes/a", 200, `{"id":9007199254740993,"labels":[9007199254740993,"new"],"stardust/`)
	expectAnswer(t, base, "attributes/b", 200, `{"labels":["single","new"]`)
	expectAnswer(t, base, "attributes/in/c", 200, `{"stardust/`)

	var writers sync.WaitGroup
	for _, label := range []string{"w", "x", "y", "z"} {
		writers.Go(func() { patch(`"paths":["a","b"],"add":{"labels":["` + label + `"]}`) })
	}
	writers.Wait()
	expectAnswer(t, base, `count/?where={"labels":{"$all":["w","x","y","z"]}}`, 200, `"count":2`)
}
