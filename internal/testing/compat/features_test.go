package compat

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust/internal/base/fileurl"
)

// checkBranches merges each recorded branch, which must bring exactly the one change that it has left.
func (p program) checkBranches() {
	const db = "branches.db"
	listed := p.run("branch", db, "--json")
	if bytes.Count(listed, []byte("\n")) != 3 || bytes.Count(listed, []byte(`"unmerged":1}`)) != 3 {
		p.t.Errorf("the branches are %s", listed)
	}
	p.run("rm", db, "app/first") // a merge that began again at the branch's creation would bring it back
	for _, branch := range []string{"merged", "undone", "tagged"} {
		p.run("merge", db, branch, "app")
	}
	if got := string(p.run("ls", db, "app")); got != "config\nsecond\nthird\n" {
		p.t.Errorf("after the merges, the target has %q", got)
	}
	p.checkOutput("new", "cat", db, "app/config")
	p.run("check", db)
}

// checkPolicies applies the stored policies.
func (p program) checkPolicies() {
	const db = "series.db"
	report := string(p.run("forget", db))
	for _, want := range []string{"/home from laptop (last 2): 2 of 3", "/mail from laptop (last 1): 1 of 3", "named nightly (last 2): 2 of 3"} {
		if !strings.Contains(report, want) {
			p.t.Errorf("the report lacks %q:\n%s", want, report)
		}
	}
	if strings.Contains(report, "/retired") {
		p.t.Errorf("an ended series is back:\n%s", report)
	}
	p.run("check", db)
}

// checkLiveReplica reads a live replica's content from its bucket, and writes to that bucket.
func (p program) checkLiveReplica() {
	live := []string{"replicate", "--live", "live.db", "file:live-bucket", "--", p.path}
	p.checkOutput("live", append(live, "cat", "live.db", "live.txt")...)
	p.checkOutput("appended", append(live, "cat", "live.db", "docs/moved")...)
	p.write("new.txt", "written live")
	p.run(append(live, "put", "live.db", "new.txt", "later.txt")...)
	p.checkOutput("written live", "cat", "file:live-bucket", "later.txt")
	p.checkRevisions("file:live-bucket")
}

// checkPartialFile pushes the commit that only a partial file has, and reads what only its bucket has.
func (p program) checkPartialFile() {
	p.checkOutput("second", "cat", "partial.db", "docs/note.txt")
	p.run("push", "partial.db", "file:partial-bucket")
	p.checkOutput("unpushed", "cat", "file:partial-bucket", "unpushed.txt")
	p.checkRevisions("partial.db", "--upstream=file:partial-bucket")
}

// checkCache brings back a commit that only a URL's cache has.
func (p program) checkCache() {
	dir, err := filepath.EvalSymlinks(p.dir)
	must(p.t, err)
	url := fileurl.Of(filepath.Join(dir, "url-bucket"), "").String()
	recorded, err := filepath.Glob(filepath.Join(dir, "url-cache", "stardust", "replicas", "[0-9a-f]*"))
	must(p.t, err)
	replicas := filepath.Join(dir, "home", ".cache", "stardust", "replicas")
	name := fmt.Sprintf("%.16x", sha256.Sum256([]byte(url+"\x00"))) // as that release would name it in this place
	must(p.t, errors.Join(os.MkdirAll(replicas, 0o700), os.Rename(recorded[0], filepath.Join(replicas, name))))
	p.checkOutput("second", "cat", url, "docs/note.txt")
	p.run("check", "--repair", url)
	p.checkOutput("only the cache has this", "cat", url, "lost.txt")
	p.checkRevisions(url)
}

// checkAccounts uses a password, a restricted token and two links.
func (p program) checkAccounts() {
	secret := func(name string) string { return readLines(p.t, filepath.Join(p.dir, "secrets", name))[0] }
	server := p.serve("serve", filepath.Join(p.dir, "served.db"), "--users", filepath.Join(p.dir, "accounts"), "--listen")
	as := func(login string) string { return strings.Replace(server, "//", "//"+login+"@", 1) }
	link := func(name string) string { return strings.Replace(secret(name), "http://server", server, 1) }
	for url, want := range map[string]string{
		as("ada:a%20long%20password") + "/v1/files/docs/note.txt": "second\n",
		as("reader:"+secret("token")) + "/v1/files/note.txt":      "second\n",
		link("current-link") + "v1/files/":                        "second\n",
		link("earlier-link") + "v1/files/":                        "first\n",
	} {
		if status, got := request(p.t, http.MethodGet, url, ""); string(got) != want {
			p.t.Errorf("%s: %d %.200s, want %q", url, status, got, want)
		}
	}
	if status, _ := request(p.t, http.MethodPut, as("reader:"+secret("token"))+"/v1/files/new", ""); status != http.StatusForbidden {
		p.t.Errorf("a write with a read-only token: %d", status)
	}
}
