package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust/history"
)

// UndoRequest says which commit to take back.
type UndoRequest struct {
	Revision int64  `json:"revision" minimum:"1" doc:"The commit's revision."`
	Path     string `json:"path,omitempty" doc:"Take back only what it did at and beneath this path."`
	Run      bool   `json:"run,omitempty" doc:"Take back all commits of its run."`
}

func (h *Handler) addUndo() {
	huma.Register(h.api, h.withoutAnswer(h.operation("undo", "/v1/undo", UndoRequest{}, "Take back what a commit did, by new commits.",
		"It is a conflict, with the code changed_since, if a later commit changed the same files, and with nothing_to_undo if nothing is left to take back.")),
		func(ctx context.Context, in *struct{ Body UndoRequest }) (*struct{}, error) {
			return nil, problemOrNil(h.undo(ctx, &in.Body))
		})
}

func (h *Handler) undo(ctx context.Context, in *UndoRequest) error {
	after := in.Revision - 1
	if in.Run { // the run may begin far earlier
		after = 0
	}
	top, since, err := h.visible(ctx, after)
	if err != nil {
		return err
	}
	if in.Revision <= since {
		return hiddenRevision(in.Revision - 1)
	}
	scope := top.scope(top.path)
	scope.Since = since
	return history.Undo(ctx, h.db, in.Revision, &history.UndoOptions{Scope: scope, Path: in.Path, Run: in.Run})
}
