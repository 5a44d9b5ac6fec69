package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/need"
)

// share runs stardust share, and returns the link's path on a server.
func (p *program) share(args string) string {
	p.t.Helper()
	return strings.TrimPrefix(p.run("share accounts --server http://server "+args), "http://server")
}

func TestALinkShowsNoEarlierVersionOrName(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	p := newProgram(t)
	owner, visitor := p.token("owner"), p.nobody()
	p.serve("db")
	owner.put("out/other", "other")
	present := p.share("/out")
	first := owner.put("out/lowest", "price 100, lowest 60")
	owner.post(200, "/v1/move", `{"from": "out/lowest", "to": "out/offer"}`)
	renamed := owner.want(200, "GET /v1/info", "").find(`"lastRevision":(\d+)`)
	corrected := owner.want(200, "PUT /v1/files/out/offer", "price 100").find(`"revision":(\d+)`)
	for _, link := range []string{present, p.share("/out --at " + corrected)} {
		visitor.want(200, "GET "+link+"v1/files/offer", "").is("price 100")
		visitor.want(200, "GET "+link+"v1/files/offer?at="+corrected, "").is("price 100")
		for _, route := range []string{
			"files/lowest?at=" + first, "files/offer?at=" + renamed, "files/?format=tar&at=" + renamed, "listing/?at=" + first, "search/?at=" + first,
			"history/offer", "history/offer?entity=true", "history/lowest", "commits/", "commits/?runs=true", "transactions",
		} {
			visitor.want(403, "GET "+link+"v1/"+route, "")
		}
	}
}

func TestALinkOpensOnlyItsOwnDatabase(t *testing.T) {
	need.NotOnWindows(t, need.NoGuests)
	need.NoRace(t)
	t.Parallel()
	public := newProgram(t)
	private := &program{t: t, dir: public.dir}
	owner := public.token("owner")
	public.feed("soup", "put public.db - /docs/a -p")
	public.feed("salaries", "put private.db - /docs/a -p")
	early := public.share("/docs") // as those of earlier releases, it names no database
	private.serve("private.db")
	public.serve("public.db")
	public.nobody().want(200, "GET "+early+"v1/files/a", "").is("soup")

	code, _, said := stardustCommand(t, public.dir, "share", "accounts", "/docs")
	if code != ui.ExitUsage || !strings.Contains(said, "public.db") || !strings.Contains(said, "private.db") {
		t.Errorf("share without --database: exit code %d, %s", code, said)
	}
	if code, _, said := stardustCommand(t, public.dir, "share", "accounts", "/docs", "--database", "public"); code != ui.ExitUsage {
		t.Errorf("share with a name that no server has: exit code %d, %s", code, said)
	}
	byAPI := owner.post(201, "/v1/shares", `{"path": "docs"}`).find(`"path":"(.*?)"`)
	for _, link := range []string{early, byAPI, public.share("/docs --database public.db")} {
		private.nobody().want(404, "GET "+link+"v1/files/a", "")
		public.nobody().want(200, "GET "+link+"v1/files/a", "").is("soup")
	}
	(&caller{program: private, authorize: owner.authorize}).want(200, "GET /v1/shares", "").lacks("docs")

	public.run("mv private.db /docs /moved") // which must not end the other database's links
	private.nobody().want(404, "GET "+byAPI+"v1/files/a", "")
	public.nobody().want(200, "GET "+byAPI+"v1/files/a", "")
}

func TestALinkWorksOnEveryCopyOfItsDatabase(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	p := newProgram(t)
	owner := p.token("owner")
	p.serve("db")
	whileEmpty := p.share("/")
	owner.put("first", "forgotten and purged")
	owner.put("docs/a", "old")
	link := p.share("/docs")
	owner.want(200, "PUT /v1/files/docs/a", "shared")
	wasNoted := regexp.MustCompile(`(?s)("databaseId": "\w{16}".*){2}`)
	kit.Eventually(t, "both links have the ID that comes from the first commit", func() bool {
		text, _ := os.ReadFile(filepath.Join(p.dir, "accounts"))
		return wasNoted.Match(text)
	})
	p.stop()
	for _, command := range []string{
		"backup db backup.db", "forget db --keep-last 1", "forget db --path /first", "compact db", "clone db clone.db", "salvage db salvaged.db",
		"push db file:bucket", "gc file:bucket --keep 0s", "clone file:bucket replica.db",
	} {
		p.run(command)
	}
	for _, database := range []string{"db", "backup.db", "clone.db", "salvaged.db", "replica.db"} {
		p.serve(database)
		p.nobody().want(200, "GET "+link+"v1/files/a", "").is("shared")
		p.nobody().want(200, "GET "+whileEmpty+"v1/files/docs/a", "").is("shared")
		p.stop()
	}
	p.share("/docs") // copies count as one database
}
