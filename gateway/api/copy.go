package api

import (
	"context"
	"errors"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/grant"
	"github.com/stardustdb/stardust/history"
)

func (h *Handler) copy(ctx context.Context, in *CopyRequest) (record stardust.Record, err error) {
	if err := mayWrite(ctx); err != nil {
		return record, err
	}
	past, err := h.view(ctx, in.At)
	if err != nil {
		return record, err
	}
	g := grant.From(ctx)
	if g.Path(in.From) == "" {
		return record, badRequest("from: the root cannot be copied")
	}
	if _, _, err := destination(ctx, h.now(ctx), in.To); err != nil {
		return record, err
	}
	report, err := history.Copy(ctx, h.db, past.Tree(), g.Path(in.From), g.Path(in.To), &history.CopyOptions{Merge: in.Replace})
	if err == nil && len(report.Conflicts) > 0 {
		err = report.Conflicts[0]
	}
	return report.Top, err
}

func isNotFound(err error) bool { return errors.Is(err, stardust.StatusNotFound) }
