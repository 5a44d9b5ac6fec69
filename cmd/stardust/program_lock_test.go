package main

import (
	"io"
	"strings"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// lock takes a WebDAV lock, and returns the value of the header If that submits it.
func (c *caller) lock(path string) string {
	c.t.Helper()
	const request = `<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>`
	return "(" + c.want(200, "LOCK /dav/"+path, request).header.Get("Lock-Token") + ")"
}

// interrupted is a body whose sender does something before its end.
type interrupted func()

func (do interrupted) Read([]byte) (int, error) {
	do()
	return 0, io.EOF
}

func TestALocksOwnerOverwritesNobodysChange(t *testing.T) {
	need.NoRace(t)
	t.Parallel()
	p := newProgram(t)
	owner, other := p.token("owner"), p.token("other")
	p.serve("db")
	owner.put("plan", "first")
	token := owner.lock("plan")
	saveByRenaming := func(status int, method, text string) {
		t.Helper()
		owner.send("PUT /dav/temporary", strings.NewReader(text))
		owner.want(status, method+" /dav/temporary", "", "Destination", "/dav/plan", "If", token)
	}

	// The owner's own saves, another's attributes and a restart are no reason to refuse.
	owner.want(204, "PUT /dav/plan", "second", "If", token)
	other.want(200, "PATCH /v1/attributes/plan", `{"status": "read"}`, "Content-Type", "application/merge-patch+json")
	saveByRenaming(204, "COPY", "third")
	saveByRenaming(204, "MOVE", "fourth")
	p.stop()
	p.serve("db")
	owner.want(204, "PUT /dav/plan", "fifth", "If", token)

	other.want(200, "PUT /v1/files/plan", "an upload")
	for range 2 {
		owner.want(412, "PUT /dav/plan", "sixth", "If", token).has("changed the file another way")
		saveByRenaming(412, "MOVE", "sixth")
		saveByRenaming(412, "COPY", "sixth")
		owner.want(412, "MOVE /dav/plan", "", "Destination", "/dav/plan.old", "If", token)
		owner.want(412, "DELETE /dav/plan", "", "If", token)
		owner.want(200, "LOCK /dav/plan", "", "If", token) // a renewal does not show the owner the change
		p.stop()
		p.serve("db")
	}
	read := owner.want(200, "GET /dav/plan", "").is("an upload")
	owner.want(204, "PUT /dav/plan", "merged", "If", token, "If-Match", read.header.Get("ETag"))

	// The first part is larger than a socket's buffers, so the server has begun to read it.
	slow := io.MultiReader(strings.NewReader(strings.Repeat("x", 32<<20)), interrupted(func() {
		other.want(200, "PUT /v1/files/plan", "during the save")
	}))
	owner.send("PUT /dav/plan", slow, "If", token).hasStatus(412)
	owner.want(200, "GET /dav/plan", "").is("during the save")
}
