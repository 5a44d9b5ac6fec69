package api

import (
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust/history"
)

// Deletion is a file or directory that was deleted.
type Deletion struct {
	Path     string    `json:"path" doc:"Where it would be now. It begins with a slash."`
	From     string    `json:"from" doc:"Where it was at the revision in at; another path if its directory has moved since."`
	At       int64     `json:"at" doc:"The last revision that has it."`
	Kind     string    `json:"kind" enum:"file,directory"`
	Size     int64     `json:"size,omitempty" doc:"A file's size in bytes."`
	Revision int64     `json:"revision" doc:"The revision that deleted it."`
	Time     time.Time `json:"time,omitzero" required:"false" doc:"When that was committed."`
	Author   string    `json:"author,omitempty" doc:"The user or token that deleted it."`
}

// Deletions are what was deleted beneath a path.
type Deletions struct {
	Deleted  []Deletion `json:"deleted" nullable:"false"`
	Complete bool       `json:"complete" doc:"There are no earlier ones."`
}

func (h *Handler) addDeleted() {
	h.describe(huma.Operation{
		OperationID: "deleted-list", Method: http.MethodGet, Path: "/v1/deleted/{path}", Tags: []string{"history"},
		Summary:     "List what was deleted beneath a directory and can be restored, the latest first.",
		Description: "A deleted directory stands for its contents. A name that is in use again is left out: versions-list has its past. Links see none.",
		Parameters:  []*huma.Param{pathParam(), queryParam("limit", integerSchema(1), "The most to return; the default is 1000.")},
		Responses:   h.responses(h.schema(Deletions{}), "200"),
	}, fresh(h.deleted))
}

func (h *Handler) deleted(r *http.Request) (*Deletions, error) {
	ctx, out := r.Context(), &Deletions{Deleted: []Deletion{}, Complete: true}
	limit, err := limitOf(r.URL.Query(), 1000)
	if err != nil || isLink(ctx) {
		return out, err
	}
	top, since, err := h.visible(ctx, 0)
	if err != nil {
		return nil, err
	}
	var last Deletion // those of one commit follow each other
	for d, err := range history.Deletions(ctx, h.db, pathOf(r), top.scope(top.path)) {
		if err != nil {
			return nil, err
		}
		if d.At < since {
			break
		}
		if len(out.Deleted) == limit {
			out.Complete = false
			break
		}
		if d.Revision != last.Revision {
			if last.Time, err = h.times.Of(h.db, d.Revision); err != nil {
				return nil, err
			}
			if last.Author, err = h.author(ctx, d.Revision); err != nil {
				return nil, err
			}
		}
		last = Deletion{d.Path, d.From, d.At, string(d.Record.Kind), d.Record.Size, d.Revision, last.Time, last.Author}
		out.Deleted = append(out.Deleted, last)
	}
	return out, nil
}
