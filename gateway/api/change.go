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
	Author   string    `json:"author,omitempty" doc:"The user or token that made it. Links are not told."`
	Changes  []Change  `json:"changes"`
	More     int       `json:"more,omitempty" doc:"How many changes are left out."`

	First      int64          `json:"first,omitempty" doc:"With runs=true: the revision of the run's first commit."`
	Command    string         `json:"command,omitempty" doc:"With runs=true: what made the run, such as import."`
	Host       string         `json:"host,omitempty" doc:"With runs=true: the machine that made the run."`
	Tags       []string       `json:"tags,omitempty" nullable:"false" doc:"With runs=true: the revision's tags, for those who see the whole database."`
	Message    string         `json:"message,omitempty" doc:"With runs=true: the run's message, for those who see the whole database."`
	Counts     map[string]int `json:"counts,omitempty" doc:"With runs=true: how many changes have each action, also those that are left out."`
	Incomplete bool           `json:"incomplete,omitempty" doc:"With runs=true: a run at this path was unfinished at the revision."`
}

// maxChanges is how many changes of a commit are listed, and maxAskedChanges how many a request for runs may ask for.
const maxChanges, maxAskedChanges = 200, 100_000

func newCommit(ctx context.Context, t *stardust.Transaction, changes history.Changes) Commit {
	c := Commit{Revision: t.ID, Time: t.Time.UTC(), Changes: []Change{}, More: changes.Total - len(changes.List)}
	if !isLink(ctx) {
		c.Author = t.Author()
	}
	for _, one := range changes.List {
		c.Changes = append(c.Changes, Change{string(one.Action), one.Record.Entity, string(one.Record.Kind), one.Path, one.From, one.Record.Size})
	}
	return c
}

// author returns who committed a revision, as far as a request is told: the holder of a link
// must not learn the names with which people log in.
func (h *Handler) author(ctx context.Context, revision int64) (string, error) {
	if isLink(ctx) {
		return "", nil
	}
	return h.db.RevisionAuthor(revision)
}
