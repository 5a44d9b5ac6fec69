package engine

import (
	"context"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/heap"
	"github.com/stardustdb/stardust/internal/payload"
	"github.com/stardustdb/stardust/internal/retain"
	"github.com/stardustdb/stardust/internal/tree"
)

// ForgetOptions are the options of [Engine.Forget].
type ForgetOptions struct {
	Policy  retain.Policy // an empty one keeps all revisions
	Unnamed bool          // payloads that no file ever named go, too
	DryRun  bool
}

// ForgetReport says what a forget did, or would do.
type ForgetReport struct {
	// Revisions lists all revisions that were readable before, oldest first.
	Revisions []RetainedRevision
	// Gone is the data removed along with the forgotten revisions.
	Gone *catalog.Forgetting
	// LeftChunks and LeftBytes count the chunks still stored.
	LeftChunks, LeftBytes int64
}

// RetainedRevision is a revision and the rules that keep it, none if it is forgotten.
type RetainedRevision struct {
	ID      int64
	Time    time.Time
	Reasons []string
}

// Forget drops, in one commit, the revisions that neither the policy nor a tag keeps. A
// dry run only reports them.
func (e *Engine) Forget(ctx context.Context, o ForgetOptions) (*ForgetReport, error) {
	f := forgetting{engine: e, options: o}
	if o.DryRun {
		return &f.report, e.Catalog.Read(ctx, catalog.Live, f.look)
	}
	return &f.report, f.run(ctx)
}

// forgetting is one forget under way.
type forgetting struct {
	engine  *Engine
	options ForgetOptions
	report  ForgetReport
}

func (f *forgetting) run(ctx context.Context) error {
	// With one page out of date, content in use could pass for unused.
	if err := f.engine.Catalog.Sound(ctx); err != nil {
		return err
	}
	// Determine the free space first, so that nothing freed now is reused before the
	// next open: file copies and other processes may still read it.
	if err := f.engine.Heap.Learn(); err != nil {
		return err
	}
	_, err := f.engine.Queue.Commit(ctx, commit.Write{Plan: func(p *commit.Plan) error {
		tx := p.Tx()
		if err := f.look(&tx.View); err != nil {
			return err
		}
		if err := f.engine.Payloads.Depart(&tx.View, f.report.Gone.Payloads); err != nil {
			return err
		}
		return tx.Forget(f.report.Gone)
	}})
	if err != nil {
		return err
	}
	gone := make([]heap.Location, 0, len(f.report.Gone.Chunks))
	for i := range f.report.Gone.Chunks {
		if c := &f.report.Gone.Chunks[i]; c.Local() {
			gone = append(gone, payload.Place(c))
		}
	}
	f.engine.Heap.Retire(gone)
	return nil
}

// look determines what to remove, and reports it.
func (f *forgetting) look(v *catalog.View) error {
	f.report = ForgetReport{}
	keep, err := f.choose(v)
	if err != nil {
		return err
	}
	r := &f.report
	if r.Gone, err = v.Forgetting(keep, f.options.Unnamed); err != nil {
		return err
	}
	totals, err := v.ChunkTotals()
	r.LeftChunks, r.LeftBytes = totals.Chunks-int64(len(r.Gone.Chunks)), totals.Stored-r.Gone.ChunkBytes
	return err
}

// choose returns the revisions to keep, ascending.
func (f *forgetting) choose(v *catalog.View) (keep []int64, err error) {
	all, err := v.Revisions() // the last one first
	if err != nil || len(all) == 0 {
		return nil, err
	}
	reasons := f.reasons(all)
	err = tree.Tags(v, func(t tree.Tag) bool {
		i := slices.IndexFunc(all, func(r catalog.Revision) bool { return r.ID <= t.Revision })
		if i >= 0 {
			reasons[i] = append(reasons[i], "tag "+t.Name)
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	for i, r := range slices.Backward(all) {
		// It costs no content, and without it a kept state could not be found by any time
		// between this revision and the next.
		if r.Same && reasons[i] == nil && reasons[i+1] != nil {
			reasons[i] = []string{"unchanged"}
		}
		f.report.Revisions = append(f.report.Revisions, RetainedRevision{r.ID, r.Time, reasons[i]})
		if reasons[i] != nil {
			keep = append(keep, r.ID)
		}
	}
	return keep, nil
}

// reasons returns which rules keep each revision. A revision with the same tree as its
// predecessor is not counted: setting a tag must not push a state out.
func (f *forgetting) reasons(all []catalog.Revision) [][]string {
	if f.options.Policy.Empty() {
		return slices.Repeat([][]string{{"all"}}, len(all))
	}
	var counted []int
	var times, allTimes []time.Time
	for i := range all {
		allTimes = append(allTimes, all[i].Time)
		if !all[i].Same {
			counted, times = append(counted, i), append(times, all[i].Time)
		}
	}
	f.options.Policy.Now = f.engine.options.Now()
	// A duration counts nothing, so it keeps those revisions too.
	recent := retain.Policy{Within: f.options.Policy.Within, Now: f.options.Policy.Now}
	reasons := recent.Reasons(allTimes)
	for j, why := range f.options.Policy.Reasons(times) {
		reasons[counted[j]] = why
	}
	if reasons[0] == nil {
		reasons[0] = []string{"latest"}
	}
	return reasons
}
