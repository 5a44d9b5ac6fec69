package server_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/gateway/server"
	"github.com/stardustdb/stardust/internal/testing/signedlink"
)

func (w *world) put(path, content string) stardust.Record {
	w.t.Helper()
	record, err := w.db.Tree().Put(path, strings.NewReader(content), &stardust.PutOptions{Parents: true})
	w.must(err)
	return record
}

func (w *world) shareAs(request string, header ...string) (made api.NewShare) {
	w.t.Helper()
	_, text := w.want(201, "POST", "/v1/shares", request, header...)
	w.must(json.Unmarshal([]byte(text), &made))
	return made
}

// listed returns the maker and target of each link that a user sees.
func (w *world) listed(user string) (lines []string) {
	w.t.Helper()
	_, text := w.want(200, "GET", "/v1/shares", "", "user", user)
	var list []api.Share
	w.must(json.Unmarshal([]byte(text), &list))
	for _, share := range list {
		lines = append(lines, share.Maker+" "+share.Target)
	}
	return lines
}

// linksTo returns a link to a path from the API, one from the command line and a signed one.
func (w *world) linksTo(path string, at int64) []string {
	w.t.Helper()
	link := accounts.Link{Root: path, At: at, Made: time.Now(), Expires: time.Now().Add(time.Hour)}
	signed := signedlink.Sign(w.t, &link)
	stored, err := w.people.AddLink(&link)
	w.must(err)
	return []string{w.share(fmt.Sprintf(`{"path":%q,"at":%d}`, path, at)), "/s/" + stored + "/", "/s/" + signed + "/"}
}

func (w *world) wantAll(status int, links []string, path string) {
	w.t.Helper()
	for _, link := range links {
		w.want(status, "GET", link+path, "")
	}
}

func TestLinksAreListedAndRevokedOneByOne(t *testing.T) {
	w := run(t, false, server.Options{}, server.ServerOptions{})
	w.must(w.people.SetUser(accounts.User{Name: "link", Write: true}, password))
	anns, guests := w.shareAs(`{"path":"private"}`, "user", "link"), w.shareAs(`{"path":"readme.txt"}`, "user", "guest")
	if got := w.listed("ann"); !slices.Equal(got, []string{"link /private", "guest /public/readme.txt"}) {
		t.Errorf("ann sees %q", got)
	}
	if got := w.listed("guest"); !slices.Equal(got, []string{"guest /readme.txt"}) {
		t.Errorf("guest sees %q", got)
	}
	w.want(404, "GET", anns.Path+"v1/shares", "")
	w.want(404, "DELETE", anns.Path+"v1/shares/"+anns.ID, "")
	w.want(404, "DELETE", "/v1/shares/"+anns.ID, "", "user", "guest")
	w.want(204, "DELETE", "/v1/shares/"+guests.ID, "", "user", "guest")
	w.want(404, "GET", guests.Path+"v1/files/", "")
	w.want(200, "GET", anns.Path+"v1/files/secret.txt", "")
	w.want(404, "GET", "/s/"+anns.ID+"/v1/files/", "")
	w.want(204, "DELETE", "/v1/shares/"+anns.ID, "", "user", "ann")
	w.want(404, "GET", anns.Path+"v1/files/", "")
	w.want(404, "POST", "/v1/shares", `{"path":"missing"}`, "user", "ann")
	if got := w.listed("ann"); len(got) != 0 {
		t.Errorf("ann still sees %q", got)
	}
}

func TestALinkEndsWithItsMakersAccount(t *testing.T) {
	w := run(t, false, server.Options{}, server.ServerOptions{})
	token, err := w.people.AddToken(accounts.Token{Name: "guest"}, false)
	w.must(err)
	ofUser, ofToken := w.shareAs(`{"path":""}`, "user", "guest"), w.shareAs(`{"path":""}`, "Authorization", "Bearer "+token)
	others := w.linksTo("private", 0)
	guest := accounts.User{Name: "guest", Root: "public"}
	w.must(w.people.SetUser(guest, "another password"))
	w.wantAll(200, append(others, ofUser.Path), "v1/files/")

	w.must(w.people.RemoveUser("guest"))
	w.must(w.people.SetUser(guest, password))
	w.wantAll(404, []string{ofUser.Path, others[2]}, "v1/files/") // a signed link may be anybody's
	w.wantAll(200, []string{ofToken.Path, others[0], others[1]}, "v1/files/")

	w.must(w.people.RemoveToken("guest"))
	w.must(w.people.SetUser(accounts.User{Name: "ann", Root: "public"}, password))
	w.wantAll(404, []string{ofToken.Path, others[0]}, "v1/files/")
}

func TestALinkShowsNeitherADeletedFileNorItsSuccessor(t *testing.T) {
	w := run(t, false, server.Options{}, server.ServerOptions{})
	first := w.put("scan", "shared by mistake")
	links := append(w.linksTo("scan", 0), w.linksTo("scan", first.Revision)...)
	w.put("scan", "changed")
	w.wantAll(200, links, "v1/files/")
	w.must(w.db.Tree().Remove(first.Entity, 0))
	w.wantAll(404, links, fmt.Sprint("v1/files/?at=", first.Revision))
	w.wantAll(404, links, "v1/commits/")
	w.put("scan", "unrelated")
	w.wantAll(404, links, "v1/files/")
	w.wantAll(200, w.linksTo("scan", first.Revision), "v1/files/") // deleted already, so shared on purpose
}

func TestForgettingNeitherEndsALinkNorRevivesOne(t *testing.T) {
	w := run(t, false, server.Options{}, server.ServerOptions{})
	w.put("stays", "1")
	replaced := w.put("replaced", "1")
	alive, dead := append(w.linksTo("stays", 0)[:2], w.linksTo("public", 0)...), w.linksTo("replaced", 0)
	w.wantAll(200, alive[:2], "v1/files/")
	w.must(w.db.Tree().Remove(replaced.Entity, 0))
	w.put("replaced", "unrelated")
	w.put("stays", "2")
	w.put("public/later", "x")
	_, err := w.db.Forget(t.Context(), &stardust.ForgetOptions{KeepLast: 1})
	w.must(err)
	w.wantAll(200, alive, "v1/files/")
	w.wantAll(404, dead, "v1/files/")
}

func TestALinkToADirectoryHidesWhatLeftIt(t *testing.T) {
	w := run(t, false, server.Options{}, server.ServerOptions{})
	tree := w.db.Tree()
	for name, remove := range map[string]func(stardust.Record) error{
		"deleted": func(r stardust.Record) error { return tree.Remove(r.Entity, 0) },
		"moved": func(r stardust.Record) error {
			_, err := tree.Move(r.Entity, 0, r.Name, 0, false)
			return err
		},
		"nested": func(r stardust.Record) error { return tree.RemoveAll(r.Parent) },
	} {
		links := w.linksTo("public", 0)
		file := w.put("public/in/"+name, "x")
		past := fmt.Sprint("v1/files/in/", name, "?at=", file.Revision)
		w.wantAll(200, links, past)
		w.must(remove(file))
		later := w.put("public/later", name)
		w.wantAll(403, links, past)
		w.wantAll(403, links, fmt.Sprint("v1/files/?format=tar&at=", file.Revision))
		w.wantAll(200, links, fmt.Sprint("v1/files/later?at=", later.Revision))
	}
}
