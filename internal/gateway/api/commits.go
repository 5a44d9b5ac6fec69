package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/gateway/grant"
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
	Revision   int64                 `json:"revision"`
	Time       time.Time             `json:"time" doc:"By the writer's clock; nothing is ordered by it."`
	Author     string                `json:"author,omitempty" doc:"The user or token that made it. Links are not told."`
	Changes    []Change              `json:"changes"`
	More       int                   `json:"more,omitempty" doc:"How many changes are left out."`
	Attributes map[string][]string   `json:"attributes,omitempty" doc:"By the entity of a listed change: the names of the attributes that were set or removed, as far as the account may read them. New and removed nodes have none."`
	Merges     []history.LoggedMerge `json:"merges,omitempty" nullable:"false" doc:"The merges that it made, for those who see the whole database. A path is empty if no kept revision tells it."`

	First      int64          `json:"first,omitempty" doc:"With runs=true: the revision of the run's first commit."`
	Command    string         `json:"command,omitempty" doc:"With runs=true: what made the run, such as import."`
	Host       string         `json:"host,omitempty" doc:"With runs=true: the machine that made the run."`
	Tags       []string       `json:"tags,omitempty" nullable:"false" doc:"With runs=true: the revision's tags other than those of branches, for those who see the whole database."`
	Message    string         `json:"message,omitempty" doc:"With runs=true: the run's message, for those who see the whole database."`
	Counts     map[string]int `json:"counts,omitempty" doc:"With runs=true: how many changes have each action, also those that are left out."`
	Incomplete bool           `json:"incomplete,omitempty" doc:"With runs=true: a run at this path was unfinished at the revision."`
}

// maxChanges is how many changes of a commit are listed, and maxAskedChanges how many a request for runs may ask for.
const maxChanges, maxAskedChanges = 200, 100_000

func newCommit(ctx context.Context, t *stardust.Commit, changes history.Changes) Commit {
	c := Commit{Revision: t.ID, Time: t.Time.UTC(), Changes: []Change{}, More: changes.Total - len(changes.List)}
	if !isShareLinkRequest(ctx) { // a visitor must not learn the names with which people log in
		c.Author = t.Author()
	}
	if !grant.From(ctx).Bounded() { // a branch may lie outside the account's directory
		c.Merges = changes.Merges
	}
	for _, one := range changes.List {
		c.Changes = append(c.Changes, Change{string(one.Action), one.Record.Entity, string(one.Record.Kind), one.Path, one.From, one.Record.Size})
	}
	c.Attributes = changedAttributes(ctx, changes)
	return c
}

// changedAttributes returns the value of [Commit.Attributes].
func changedAttributes(ctx context.Context, changes history.Changes) map[string][]string {
	byEntity := make(map[string][]string)
	for _, one := range changes.List {
		names := slices.Clone(changes.Attributes[one.Record.Entity])
		names = slices.DeleteFunc(names, func(name string) bool { return checkReadable(ctx, name) != nil })
		if len(names) > 0 {
			byEntity[strconv.FormatInt(one.Record.Entity, 10)] = names
		}
	}
	return byEntity
}

// maxSkippedCommits is the most commits that one request skips because they changed nothing at its path.
const maxSkippedCommits = 5000

func (h *Handler) addCommitRoutes() {
	h.addRawRoute(huma.Operation{
		OperationID: "commits-list", Method: http.MethodGet, Path: "/v1/commits/{path}", Tags: []string{"history"},
		Summary:     "List what commits did beneath a path, the newest first.",
		Description: "Commits that did nothing there are left out. Only the lack of a Link header of rel=next says that there are no more: a page may be short, or empty.",
		Parameters: []*huma.Param{
			pathParam(),
			queryParam("before", revisionSchema(), "Only commits before this revision; 0 begins with the latest."),
			queryParam("limit", integerSchema(1), "The most to return; the default is 100."),
			queryParam("runs", &huma.Schema{Type: "boolean"}, "Join the commits of each run under its last revision, and list tagged revisions too."),
			queryParam("changes", integerSchema(1), "With runs=true: the most changes to list of each run, up to 100,000; the default is 200."),
		},
		Responses: h.responses(h.schema([]Commit{}), "200"),
	}, h.commits)
}

func (h *Handler) commits(w http.ResponseWriter, r *http.Request) {
	page, next, err := h.commitsPage(r)
	if err != nil {
		writeProblem(w, r, err)
		return
	}
	w.Header().Set("Cache-Control", "no-cache")
	if next > 0 {
		query := r.URL.Query()
		query.Set("before", strconv.FormatInt(next, 10))
		w.Header().Set("Link", "<?"+query.Encode()+`>; rel="next"`)
	}
	writeValue(w, r, http.StatusOK, page)
}

func (h *Handler) commitsPage(r *http.Request) (page []Commit, next int64, err error) {
	limit, err := limitOf(r.URL.Query(), 100)
	if err != nil {
		return nil, 0, err
	}
	before, err := h.revisionParam(r, "before")
	if err != nil {
		return nil, 0, err
	}
	latest, err := h.db.Snapshot()
	if err != nil {
		return nil, 0, err
	}
	if before > latest.Revision() {
		before = 0
	}
	if boolParam(r, "runs") {
		text := cmp.Or(r.URL.Query().Get("changes"), strconv.Itoa(maxChanges))
		changes, err := strconv.Atoi(text)
		if err != nil || changes < 1 || changes > maxAskedChanges {
			return nil, 0, badRequest(fmt.Sprintf("changes: %q is not a number from 1 to %d", text, maxAskedChanges))
		}
		return h.runsBefore(r.Context(), trimSlashes(pathOf(r)), before, limit, changes)
	}
	before = cmp.Or(before, latest.Revision()+1)
	return h.commitsBefore(r.Context(), trimSlashes(pathOf(r)), before, limit)
}

func (h *Handler) commitsBefore(ctx context.Context, path string, before int64, limit int) (page []Commit, next int64, err error) {
	top, err := h.historyRoot(ctx)
	if err != nil {
		return nil, 0, err
	}
	page, passed := []Commit{}, 0
	for c, err := range history.Commits(ctx, h.db, before, &history.ChangesOptions{Scope: top.scope(path), Limit: maxChanges}) {
		switch id := c.Commit.ID; {
		case err != nil:
			return nil, 0, err
		case c.Changes.Total == 0 && passed < maxSkippedCommits:
			passed++
		case c.Changes.Total == 0, len(page) == limit:
			return page, id + 1, nil
		default:
			page = append(page, newCommit(ctx, &c.Commit, c.Changes))
		}
	}
	return page, 0, nil
}

// maxChangesPerPage is the number of changes after which a page of runs ends.
const maxChangesPerPage = 20_000

// runsBefore returns a page of the log before a revision, with one entry for each run. changes limits the changes
// listed per entry.
func (h *Handler) runsBefore(ctx context.Context, path string, before int64, limit, changes int) (page []Commit, next int64, err error) {
	top, err := h.historyRoot(ctx)
	if err != nil {
		return nil, 0, err
	}
	options := &history.ChangesOptions{Scope: top.scope(path), Limit: changes}
	page, passed, counted := []Commit{}, 0, 0
	for run, err := range history.Runs(ctx, h.db, before, options) {
		if err != nil {
			return page, 0, err
		}
		c := newRun(ctx, &run)
		if run.Changes.Total == 0 && c.Tags == nil {
			passed++
		} else {
			c.Incomplete, err = history.IsIncomplete(h.db, c.Revision, path)
			page = append(page, c)
			counted += run.Changes.Total
		}
		if err != nil || len(page) == limit || passed == maxSkippedCommits || counted >= maxChangesPerPage {
			return page, c.Revision, err
		}
	}
	return page, 0, nil
}

func newRun(ctx context.Context, run *history.RunEntry) Commit {
	c := newCommit(ctx, &run.Commit, run.Changes)
	c.First = run.First
	c.Counts = make(map[string]int)
	for action, n := range run.Changes.Counts {
		c.Counts[string(action)] = n
	}
	if !grant.From(ctx).Bounded() { // a tag or a message may tell of other people's files
		c.Tags, c.Message = run.Tags, run.Commit.Message()
	}
	if run.Run != nil {
		c.Command, c.Host = run.Run.Command, run.Run.Host
	}
	return c
}

// maxTransactions bounds one page of transactions.
const maxTransactions = 1000

// Fact is one thing that a commit wrote.
type Fact struct {
	Entity    int64  `json:"entity"`
	Attribute string `json:"attribute" example:"stardust/object/digest"`
	Value     any    `json:"value,omitempty" doc:"A number, text, a digest or a document."`
	Retracted bool   `json:"retracted,omitempty" doc:"The entity no longer has the attribute."`
}

// Transaction is what one commit wrote.
type Transaction struct {
	Revision int64     `json:"revision"`
	Time     time.Time `json:"time" doc:"By the writer's clock; nothing is ordered by it."`
	Facts    []Fact    `json:"facts"`
}

// Version is a node as it was from its revision on.
type Version struct {
	TimedRecord
	Path    string `json:"path" doc:"Where it was from the revision in since on. It begins with a slash."`
	Since   int64  `json:"since" doc:"Its own revision, or the later one that moved a directory above it there."`
	Until   int64  `json:"until,omitempty" doc:"The revision that ended it; absent for the current version."`
	Removed bool   `json:"removed,omitempty" doc:"The revision in until removed the node rather than changing it."`
	Author  string `json:"author,omitempty" doc:"The user or token that committed the revision in since."`
}

type transactionsInput struct {
	From  revisionName `query:"from" doc:"The first revision."`
	Limit int          `query:"limit" minimum:"1" maximum:"1000" default:"100"`
}

type transactionsOutput struct{ Body []Transaction }

func (h *Handler) addHistoryRoutes() {
	huma.Register(h.api, huma.Operation{
		OperationID: "transactions-list", Method: http.MethodGet, Path: "/v1/transactions", Tags: []string{"history"},
		Summary:   "List what commits wrote, fact by fact, the oldest first.",
		Responses: map[string]*huma.Response{"default": h.problemResponse()},
	}, func(ctx context.Context, in *transactionsInput) (*transactionsOutput, error) {
		page, err := h.transactions(ctx, in.From, min(in.Limit, maxTransactions))
		if err != nil {
			return nil, problemOf(err)
		}
		return &transactionsOutput{page}, nil
	})
	h.addRawRoute(huma.Operation{
		OperationID: "versions-list", Method: http.MethodGet, Path: "/v1/history/{path}", Tags: []string{"history"},
		Summary: "List the versions of a file or directory, the oldest first.",
		Description: "Every version that the path had, also if it was saved by renaming, or removed. " +
			"Where the file or a directory above it was moved, the versions of the earlier path are included. The last node is followed through its later names.",
		Parameters: []*huma.Param{
			pathParam(), atParam(),
			queryParam("entity", &huma.Schema{Type: "boolean"}, "Follow the node that has the path, now or at the revision, instead of the path."),
		},
		Responses: h.responses(h.schema([]Version{}), "200"),
	}, serveUncached(h.versions))
}

func (h *Handler) transactions(ctx context.Context, first revisionName, limit int) ([]Transaction, error) {
	if err := requireWholeTree(ctx); err != nil {
		return nil, err
	}
	from, err := h.resolveRevision("from", first, http.StatusUnprocessableEntity)
	if err != nil {
		return nil, err
	}
	page := []Transaction{}
	for t, err := range h.db.Tree().Commits(from) {
		if err != nil {
			return nil, err
		}
		page = append(page, newTransaction(&t))
		if len(page) == limit {
			break
		}
	}
	return page, nil
}

func newTransaction(t *stardust.Commit) Transaction {
	out := Transaction{Revision: t.ID, Time: t.Time.UTC(), Facts: make([]Fact, len(t.Facts))}
	for i := range t.Facts {
		f := &t.Facts[i]
		out.Facts[i] = Fact{Entity: f.Entity, Attribute: f.Attribute, Value: f.Value, Retracted: f.Retracted}
	}
	return out
}

// timedVersion has the JSON form of Version, but holds the database's own types.
type timedVersion struct {
	timedRecord
	Path    string `json:"path"`
	Since   int64  `json:"since"`
	Until   int64  `json:"until,omitempty"`
	Removed bool   `json:"removed,omitempty"`
	Author  string `json:"author,omitempty"`
}

func (h *Handler) versions(r *http.Request) ([]timedVersion, error) {
	ctx := r.Context()
	top, err := h.historyRoot(ctx)
	if err != nil {
		return nil, err
	}
	_, record, absent := h.resolve(r)
	if absent != nil && (boolParam(r, "entity") || r.URL.Query().Has("at")) {
		return nil, absent
	}
	if pathOf(r) == "" {
		return nil, badRequest("path: the root has no versions; see /v1/commits/")
	}
	var all []history.Version
	if boolParam(r, "entity") {
		all, err = history.EntityVersions(ctx, h.db, record.Entity, top.scope(top.path))
	} else {
		all, err = history.Versions(ctx, h.db, pathOf(r), top.scope(top.path))
	}
	if err != nil || len(all) == 0 {
		return []timedVersion{}, cmp.Or(absent, err)
	}
	versions := []timedVersion{}
	for _, v := range all {
		author, err := (*core.DB)(h.db).RevisionAuthor(v.Since)
		if err != nil {
			return nil, err
		}
		versions = append(versions, timedVersion{newTimedRecord(v.Record, v.Time.UTC()), cmp.Or(v.Path, "/"), v.Since, v.Until, v.Removed, author})
	}
	return versions, nil
}
