package api

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/grant"
	"github.com/stardustdb/stardust/history"
)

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

func (h *Handler) addHistory() {
	huma.Register(h.api, huma.Operation{
		OperationID: "transactions-list", Method: http.MethodGet, Path: "/v1/transactions", Tags: []string{"history"},
		Summary:   "List what commits wrote, fact by fact, the oldest first.",
		Responses: map[string]*huma.Response{"default": h.problem()},
	}, func(ctx context.Context, in *transactionsInput) (*transactionsOutput, error) {
		page, err := h.transactions(ctx, in.From, min(in.Limit, maxTransactions))
		if err != nil {
			return nil, problemOf(err)
		}
		return &transactionsOutput{page}, nil
	})
	h.describe(huma.Operation{
		OperationID: "versions-list", Method: http.MethodGet, Path: "/v1/history/{path}", Tags: []string{"history"},
		Summary: "List the versions of a file or directory, the oldest first.",
		Description: "Every version that the path had, also if it was saved by renaming, or removed. " +
			"Where the file or a directory above it was moved, the versions of the earlier path are included. The last node is followed through its later names.",
		Parameters: []*huma.Param{
			pathParam(), atParam(),
			queryParam("entity", &huma.Schema{Type: "boolean"}, "Follow the node that has the path, now or at the revision, instead of the path."),
		},
		Responses: h.responses(h.schema([]Version{}), "200"),
	}, fresh(h.versions))
}

func (h *Handler) transactions(ctx context.Context, first revisionName, limit int) ([]Transaction, error) {
	if err := whole(ctx); err != nil {
		return nil, err
	}
	from, err := h.revision("from", first, http.StatusUnprocessableEntity)
	if err != nil {
		return nil, err
	}
	page := []Transaction{}
	for t, err := range h.db.Transactions(from) {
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

func newTransaction(t *stardust.Transaction) Transaction {
	out := Transaction{Revision: t.ID, Time: t.Time.UTC(), Facts: make([]Fact, len(t.Facts))}
	for i := range t.Facts {
		f := &t.Facts[i]
		out.Facts[i] = Fact{Entity: f.Entity, Attribute: f.Attribute, Value: f.Value, Retracted: f.Retracted}
	}
	return out
}

// timedVersion is a Version with what the database has.
type timedVersion struct {
	timedRecord
	Path    string `json:"path"`
	Since   int64  `json:"since"`
	Until   int64  `json:"until,omitempty"`
	Removed bool   `json:"removed,omitempty"`
	Author  string `json:"author,omitempty"`
}

func (h *Handler) versions(r *http.Request) ([]timedVersion, error) {
	ctx, g := r.Context(), grant.From(r.Context())
	_, record, absent := h.resolve(r)
	if absent != nil && (flag(r, "entity") || r.URL.Query().Has("at") || g.At != 0) {
		return nil, absent
	}
	if pathOf(r) == "" {
		return nil, badRequest("path: the root has no versions; see /v1/commits/")
	}
	top, err := h.root(ctx)
	if err != nil {
		return nil, err
	}
	var all []history.Version
	if flag(r, "entity") {
		all, err = history.EntityVersions(ctx, h.db, record.Entity, top.scope(top.path))
	} else {
		all, err = history.Versions(ctx, h.db, pathOf(r), top.scope(top.path))
	}
	if err != nil || len(all) == 0 {
		return []timedVersion{}, cmp.Or(absent, err)
	}
	since, err := h.since(ctx, top, all[0].Since)
	if err != nil {
		return nil, err
	}
	versions := []timedVersion{}
	for _, v := range all {
		if g.At != 0 && v.Since > g.At || v.Until != 0 && v.Until <= since {
			continue
		}
		author, err := h.author(ctx, v.Since)
		if err != nil {
			return nil, err
		}
		versions = append(versions, timedVersion{newTimedRecord(v.Record, v.Time.UTC()), cmp.Or(v.Path, "/"), v.Since, v.Until, v.Removed, author})
	}
	if len(versions) == 0 && absent != nil {
		return nil, absent
	}
	return versions, nil
}
