package main

import (
	"bufio"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/nodes"
)

// smallCall is a command line, a request, or a key of libraryCalls. world.age says what the words in capitals stand for.
type smallCall struct {
	line string
	// growsWith has the dimensions in which the call is known to grow, though no faster than they do.
	// docs/reference/growth.md tells users of each cause.
	growsWith string
}

// logLength has the dimensions that add many commits.
const logLength = "forgotten revisions versions runs dated mounted tags branches"

// smallCalls are made in order, so the later ones see what the earlier ones have written.
var smallCalls = []smallCall{
	{line: "cat DB /work/box/f", growsWith: "dated"}, // it looks for an unfinished run among those of all destinations
	{line: "cat DB /work/box/f --at OLD"},
	{line: "cat DB /work/box/f --at old"},
	{line: "cat DB /work/box/f --at TIME", growsWith: logLength}, // clocks may go backward
	{line: "get DB /work/box/gone LOCAL --deleted"},
	{line: "export DB /work/docs LOCAL"},
	{line: "tar DB /work/docs"},
	{line: "ls DB /work/docs -l", growsWith: "dated"},
	{line: "ls DB /work/box --at OLD", growsWith: "wide removed versions"}, // no index has the names of one revision
	{line: "stat DB /work/box/f"},
	{line: "tree DB /work/docs", growsWith: "dated"},
	{line: "du DB /work/docs"},
	{line: "find DB --where owner=ada"},
	{line: "find DB --path /work/docs/*"},
	{line: "find DB /work/docs --size +1", growsWith: "dated"},
	{line: "log DB -n 2"},
	{line: "log DB /work/box/f -n 2"},
	{line: "log DB /work/box/f --from NEW --entity"},
	{line: "diff DB OLD latest /work/docs"},
	{line: "diff DB SOURCE /work/backup", growsWith: "runs dated"}, // the guards compare all jobs
	{line: "info DB", growsWith: "runs dated forgotten"},           // it lists the series
	{line: "tag DB", growsWith: "tags branches"},                   // it lists them all
	{line: "branch DB", growsWith: "tags branches"},
	{line: "compression DB"},
	{line: "forget DB --path /work/docs/gone -n", growsWith: logLength}, // its report lists all revisions
	{line: "forget of nothing", growsWith: logLength},
	{line: "log of a file"},
	{line: "log of a directory"},
	{line: "log of a backup", growsWith: "dated"}, // any later run may have changed it

	{line: "GET /v1/info"},
	{line: "GET /readyz"},
	{line: "GET /metrics"},
	{line: "GET /v1/files/work/box/f"},
	{line: "GET /v1/files/work/box?limit=2"},
	{line: "GET /v1/payloads/DIGEST"},
	{line: "GET /v1/attributes/work/box/f"},
	{line: "GET /v1/listing/work/docs"},
	{line: "GET /v1/listing/work/docs?at=NEW", growsWith: "dated"}, // any destination may be unfinished
	{line: "GET /v1/listing/work/box?limit=2", growsWith: "wide"},  // it sorts the directory
	{line: "GET /v1/outline/work/docs"},
	{line: "GET /v1/largest/work/docs"},
	{line: "GET /v1/count/work/docs"},
	{line: "GET /v1/facets/work/docs?attribute=owner"},
	{line: "GET /v1/search/?where=owner=ada"},
	{line: "GET /v1/conditions/work/docs?text=owner=ada"},
	{line: "GET /v1/suggestions/work/docs?text=owner="},
	{line: "GET /v1/history/work/docs/a"},
	{line: "GET /v1/commits/?runs=true&limit=2", growsWith: "dated"},
	{line: "GET /v1/commits/?limit=2"},
	{line: "GET /v1/commits/work/docs?runs=true&limit=1"},
	{line: "GET /v1/commits/work/backup?limit=1"},
	{line: "GET /v1/transactions?from=NEW&limit=2"},
	{line: "GET /v1/deleted/work/docs"},
	{line: "GET /v1/deleted/work/box?limit=1", growsWith: "wide removed"}, // it reads every name
	{line: `POST /v1/tally {"paths":["/work/docs"]}`},
	{line: `POST /v1/locate {"paths":["/work/docs"],"seen":OLD}`},
	{line: `POST /v1/meanwhile {"paths":["/work/docs"],"seen":OLD,"beneath":true}`},
	{line: `POST /v1/values {"texts":["9,5"]}`},
	{line: `POST /v1/objects/get {"entity":ENTITY}`},
	{line: `POST /v1/objects/path {"entity":ENTITY}`},
	{line: `POST /v1/objects/lookup {"parent":BOX,"name":"f"}`},
	{line: `POST /v1/objects/children {"parent":0}`},
	{line: `POST /v1/objects/files {"digest":{"#sha256":"DIGEST"}}`},
	{line: `POST /v1/objects/manifest {"digest":{"#sha256":"DIGEST"}}`},
	{line: `POST /v1/archive/work/docs only=["a"]`},
	{line: "PROPFIND /dav/work/docs/ 1"},
	{line: "GET /dav/work/box/f"},
	{line: "S3 GET /work/box/f"},
	{line: "S3 GET /work?list-type=2&max-keys=2&prefix=box/"},
	{line: "S3 GET /work?max-keys=2&prefix=box/f&versions="},
	{line: "S3 GET /work?max-keys=2&prefix=box/&versions="},

	{line: "undo DB latest"},
	{line: "undo DB OLD"},
	{line: "put DB SOURCE/a /work/box/f"},
	{line: "undo DB latest /work/box/f"},
	{line: "restore DB /work/box/f --previous"},
	{line: "restore DB /work/docs --at OLD --exact"},
	{line: `patch DB /work/box/f {"owner":"eve"}`},
	{line: "mkdir DB /work/box/made"},
	{line: "cp DB /work/box/f /work/box/copy"},
	{line: "mv DB /work/box/copy /work/box/moved"},
	{line: "tag DB mine", growsWith: "dated"},
	{line: "tag DB mine -d"},
	{line: "merge DB /work/try /work/site"},
	{line: "branch DB --delete /work/try"},
	{line: "branch DB /work/docs /work/try"},
	{line: "import DB SOURCE /work/backup --delete", growsWith: "runs dated"},
	{line: "untar of a directory"},

	{line: "PUT /v1/files/work/box/f one"},
	{line: `POST /v1/undo {"revision":LATEST,"run":true}`},
	{line: `PATCH /v1/attributes/work/box/f {"owner":"bob"}`},
	{line: `POST /v1/patch {"paths":["/work/box/f"],"patch":{"owner":"ann"}}`},
	{line: `POST /v1/restore {"paths":["/work/box/f"],"at":OLD}`},
	{line: `POST /v1/restore-deleted {"paths":["/work/box/gone"]}`},
	{line: "PUT /v1/directories/work/box/into"},
	{line: `POST /v1/copy {"from":"/work/box/f","to":"/work/box/c"}`},
	{line: `POST /v1/move {"from":"/work/box/c","to":"/work/box/d"}`},
	{line: `POST /v1/copy-into {"paths":["/work/box/f"],"into":"/work/box/into"}`},
	{line: `POST /v1/move-into {"paths":["/work/box/d"],"into":"/work/box/into"}`},
	{line: `POST /v1/remove {"paths":["/work/box/into"],"recursive":true}`},
	{line: "DELETE /v1/files/work/box/moved"},
	{line: "POST /v1/payloads new"},
	{line: `POST /v1/objects/create {"nodes":[{"parent":BOX,"name":"object","digest":{"#sha256":"DIGEST"}}]}`},
	{line: `POST /v1/objects/update {MADE,"digest":{"#sha256":"DIGEST"}}`},
	{line: `POST /v1/objects/move {MADE,"parent":BOX,"name":"object","replace":false}`},
	{line: `POST /v1/objects/remove {MADE}`},
	{line: `POST /v1/shares {"path":"/work/docs/a"}`},
	{line: "GET /v1/shares"},
	{line: "PUT /dav/work/box/f two"},
	{line: "S3 PUT /work/box/f three"},
	{line: "S3 DELETE /work/box/f"},
	{line: "S3 HEAD /work/box/f"},
	{line: "absent name"},
	{line: "restore DB /work/box/f --deleted"},
	{line: "rm DB /work/box/f"},
}

// libraryCalls are what only the bindings ask for, and a command that needs input.
var libraryCalls = map[string]func(w *world) error{
	"log of a file":      func(w *world) error { return w.lastChange("/work/box/f") },
	"log of a directory": func(w *world) error { return w.lastChange("/work/site") },
	"log of a backup":    func(w *world) error { return w.lastChange("/work/backup") },
	"forget of nothing": func(w *world) error {
		_, err := w.db.Forget(w.Context(), &stardust.ForgetOptions{KeepWithin: 1000 * time.Hour})
		return err
	},
	"untar of a directory": func(w *world) error {
		e := w.env()
		e.Out = bufio.NewWriter(io.Discard)
		e.In = strings.NewReader(w.succeeds("tar", w.file, "/work/docs"))
		if run(w.Context(), e, []string{"untar", w.file, "/work/untarred"}) != 0 {
			return errors.New("untar has failed")
		}
		return nil
	},
	"absent name": func(w *world) error {
		latest, err := w.db.Snapshot()
		w.must(err)
		if _, err := nodes.Resolve(latest.Tree(), "/work/box/f"); !errors.Is(err, stardust.StatusNotFound) {
			return errors.Join(errors.New("the name is not absent"), err)
		}
		return nil
	},
}

func (w *world) lastChange(path string) error {
	for _, err := range history.Runs(w.Context(), w.db, 0, &history.ChangesOptions{Scope: history.Scope{Path: path}, OmitUnchanged: true}) {
		return err
	}
	return errors.New("the log is empty")
}

// jobsOnTheWholeDatabase read or follow all of a database, or all of its history.
var jobsOnTheWholeDatabase = []string{
	"backup", "check", "clone", "compact", "fsck", "gc", "heal", "pull", "push", "replicate", "salvage",
	"mount", "serve", "watch",
	"GET /v1/changes/", "GET /v1/growth", "GET /v1/sharing/",
}

// callsWithoutTables read none of a database's tables, or only those of a new one.
var callsWithoutTables = []string{
	"completion", "create", "demo", "help", "key", "man", "mirror", "share", "slatedb", "store", "token", "user", "version",
	"GET /healthz", "GET /v1/openapi.json", "GET /v1/openapi.yaml", "GET /v1/openapi-3.0.json", "GET /v1/openapi-3.0.yaml",
	"POST /v1/session", "DELETE /v1/session", "DELETE /v1/shares/ID",
	// An upload lies in a directory of its own until its last bytes make it a put.
	"GET /v1/uploads", "OPTIONS /v1/uploads", "POST /v1/uploads", "DELETE /v1/uploads/ID", "HEAD /v1/uploads/ID", "PATCH /v1/uploads/ID",
}
