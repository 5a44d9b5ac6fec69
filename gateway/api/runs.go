package api

import (
	"context"

	"github.com/stardustdb/stardust/gateway/grant"
	"github.com/stardustdb/stardust/history"
)

// maxCounted is the number of changes after which a page of runs ends.
const maxCounted = 20_000

// runsBefore is commitsBefore by whole runs. It lists so many changes of each.
func (h *Handler) runsBefore(ctx context.Context, path string, before int64, limit, changes int) (page []Commit, next int64, err error) {
	top, since, err := h.visible(ctx, 0)
	if err != nil {
		return nil, 0, err
	}
	options := &history.ChangesOptions{Scope: top.scope(path), Limit: changes}
	options.Scope.Since = since
	page, passed, counted := []Commit{}, 0, 0
	for run, err := range history.Runs(ctx, h.db, before, options) {
		if err != nil || run.Transaction.ID <= since {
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
		if err != nil || len(page) == limit || passed == maxPassedOver || counted >= maxCounted {
			return page, c.Revision, err
		}
	}
	return page, 0, nil
}

func newRun(ctx context.Context, run *history.RunEntry) Commit {
	c := newCommit(ctx, &run.Transaction, run.Changes)
	c.First = run.First
	c.Counts = make(map[string]int)
	for action, n := range run.Changes.Counts {
		c.Counts[string(action)] = n
	}
	if !grant.From(ctx).Bounded() { // a tag or a message may tell of other people's files
		c.Tags, c.Message = run.Tags, run.Transaction.Message()
	}
	if run.Run != nil && !isLink(ctx) {
		c.Command, c.Host = run.Run.Command, run.Run.Host
	}
	return c
}
