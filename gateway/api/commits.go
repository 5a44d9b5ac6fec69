package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust/gateway/grant"
	"github.com/stardustdb/stardust/history"
)

// maxPassedOver bounds how many commits that did nothing at its path one request reads.
const maxPassedOver = 5000

func (h *Handler) addCommits() {
	h.describe(huma.Operation{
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
	before, err := h.revisionOf(r, "before")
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
	if at := grant.From(r.Context()).At; at != 0 {
		before = min(cmp.Or(before, at+1), at+1)
	}
	if flag(r, "runs") {
		text := cmp.Or(r.URL.Query().Get("changes"), strconv.Itoa(maxChanges))
		changes, err := strconv.Atoi(text)
		if err != nil || changes < 1 || changes > maxAskedChanges {
			return nil, 0, badRequest(fmt.Sprintf("changes: %q is not a number from 1 to %d", text, maxAskedChanges))
		}
		return h.runsBefore(r.Context(), trim(pathOf(r)), before, limit, changes)
	}
	before = cmp.Or(before, latest.Revision()+1)
	return h.commitsBefore(r.Context(), trim(pathOf(r)), before, limit)
}

func (h *Handler) commitsBefore(ctx context.Context, path string, before int64, limit int) (page []Commit, next int64, err error) {
	top, since, err := h.visible(ctx, 0)
	if err != nil {
		return nil, 0, err
	}
	page, passed := []Commit{}, 0
	for c, err := range history.Commits(ctx, h.db, before, &history.ChangesOptions{Scope: top.scope(path), Limit: maxChanges}) {
		switch id := c.Transaction.ID; {
		case err != nil:
			return nil, 0, err
		case id <= since:
			return page, 0, nil
		case c.Changes.Total == 0 && passed < maxPassedOver:
			passed++
		case c.Changes.Total == 0, len(page) == limit:
			return page, id + 1, nil
		default:
			page = append(page, newCommit(ctx, &c.Transaction, c.Changes))
		}
	}
	return page, 0, nil
}
