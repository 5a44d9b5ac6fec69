package api

import (
	"context"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
)

// Change is what a commit did to one node.
type Change struct {
	Action string `json:"action" enum:"created,changed,moved,removed,patched" doc:"patched: an attribute other than its name and content."`
	Entity int64  `json:"entity"`
	Kind   string `json:"kind" enum:"file,directory"`
	Path   string `json:"path" doc:"The path after the commit, or before it for a removed node. It begins with a slash."`
	From   string `json:"from,omitempty" doc:"The previous path of a moved node."`
	Size   int64  `json:"size,omitempty" doc:"A file's size in bytes."`
}

// Commit is what one transaction did, by path.
type Commit struct {
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time" doc:"By the writer's clock; nothing is ordered by it."`
	Changes  []Change  `json:"changes"`
	More     int       `json:"more,omitempty" doc:"How many changes are left out."`
}

// maxChanges bounds how many changes of a commit are listed.
const maxChanges = 200

// tellChanges returns what a transaction did beneath a path within a root, with
// paths relative to the path. ok reports whether it did anything there.
func (h *Handler) tellChanges(ctx context.Context, t *stardust.Transaction, top root, path string) (c Commit, ok bool, err error) {
	changes, err := history.ChangesOf(ctx, h.db, t, &history.ChangesOptions{Scope: top.scope(path), Limit: maxChanges})
	c = Commit{Revision: t.ID, Time: t.Time.UTC(), Changes: []Change{}, More: changes.Total - len(changes.List)}
	for _, one := range changes.List {
		c.Changes = append(c.Changes, Change{string(one.Action), one.Record.Entity, string(one.Record.Kind), one.Path, one.From, one.Record.Size})
	}
	return c, len(c.Changes) > 0, err
}
