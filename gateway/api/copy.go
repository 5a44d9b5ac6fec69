package api

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/grant"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/treepath"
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
	if err := checkDestination(ctx, h.now(ctx), in.To); err != nil {
		return record, err
	}
	report, err := history.Copy(ctx, h.db, past.Tree(), g.Path(in.From), g.Path(in.To), &history.CopyOptions{Merge: in.Replace})
	if err == nil && len(report.Conflicts) > 0 {
		err = report.Conflicts[0]
	}
	return report.Top, err
}

func (h *Handler) copyInto(ctx context.Context, in *CopyIntoRequest) error {
	g, pairs := grant.From(ctx), make([]history.Pair, len(in.Paths))
	for i, from := range in.Paths {
		if trim(from) == "" {
			return badRequest("paths: the root cannot be copied")
		}
		pairs[i] = history.Pair{From: g.Path(from), To: g.Path(in.Into + "/" + path.Base(from))}
	}
	return h.copyAll(ctx, in.At, pairs, nil)
}

func (h *Handler) restore(ctx context.Context, in *RestoreRequest) error {
	paths := make([]string, len(in.Paths))
	for i, one := range in.Paths {
		paths[i] = strings.Join(split(grant.From(ctx).Path(one)), "/")
	}
	slices.SortFunc(paths, treepath.Compare)
	var pairs []history.Pair
	for _, one := range paths {
		if n := len(pairs); n == 0 || pairs[n-1].To != "" && !strings.HasPrefix(one+"/", pairs[n-1].To+"/") { // or it comes with that
			pairs = append(pairs, history.Pair{From: one, To: one})
		}
	}
	return h.copyAll(ctx, in.At, pairs, &history.CopyOptions{Merge: true, Parents: true, Exact: in.Exact, Revision: in.At})
}

func (h *Handler) copyAll(ctx context.Context, at int64, pairs []history.Pair, options *history.CopyOptions) error {
	source, err := h.snapshotAt(ctx, at)
	if err != nil {
		return err
	}
	report, err := history.CopyAll(ctx, h.db, source.Tree(), pairs, options)
	if err == nil && len(report.Conflicts) > 0 {
		err = report.Conflicts[0]
	}
	return err
}

func isNotFound(err error) bool { return errors.Is(err, stardust.StatusNotFound) }
