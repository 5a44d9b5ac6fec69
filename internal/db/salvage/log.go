package salvage

import (
	"context"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// PlanOfLog is NewPlan where only transactions are known, as in a bucket; complete says that none
// is missing. Nodes stay where they were last known to be, unless their directory is lost. The
// plan has only Transactions, Gaps and Unsure.
func PlanOfLog(ctx context.Context, log map[int64]*catalog.Transaction, gaps catalog.Gaps, complete bool, whole func(digest.Digest) bool) (*Plan, error) {
	f := &Found{SalvagedRows: catalog.NewSalvagedRows(), LogWhole: complete}
	f.Log, f.Gaps = log, gaps
	e, plan := newEvents(f, nil), new(Plan)
	t, err := plan.replay(ctx, e, e.transactions(), whole)
	if err != nil {
		return nil, err
	}
	t.resolveSlots()
	plan.Unsure = t.detached()
	for _, entity := range plan.Unsure {
		t.toLostAndFound(entity)
	}
	plan.finish(t)
	return plan, nil
}
