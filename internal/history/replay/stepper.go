package replay

import (
	"cmp"
	"context"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
)

// Stepper replays single commits, for a caller that brings the others in another way, as the repair of a bucket
// does. It changes only the tree, and repeats no purge. Nodes that it has not made itself are found by their paths.
// Only one goroutine may use it.
type Stepper struct{ r *replayer }

// Change is what a step is about to do to one node.
type Change struct {
	// Before and After are the source's records, or nil. Set one to nil to pretend that the node was absent.
	Before, After *stardust.Record
	// From and To are their paths, which begin with a slash, or are empty.
	From, To string
	// Contested, if set, says that the target counts as having changed the node too.
	Contested bool
}

// NewStepper returns a Stepper. base is the tree of the last revision that both databases have, or else of an
// earlier one, which makes more conflicts. It returns the errors of reads.
func NewStepper(ctx context.Context, from, to *stardust.DB, common int64, base stardust.Tree) (*Stepper, error) {
	theirs, err := to.Snapshot()
	if err != nil {
		return nil, err
	}
	r := newReplayer(from, to, common)
	r.base, r.theirs = base, theirs.Tree().WithContext(ctx)
	return &Stepper{r}, cmp.Or(r.findImports(ctx), r.findTargetEdits(ctx), r.startFollowing(ctx))
}

// Step replays what the source did after one readable revision, up to a commit, and returns the new conflicts.
// adjust is called with each change first. Step returns the errors of [Commits]. If some content has expired, it
// changes no node, and returns StatusNotFound with stardust.CodeForgotten; the Stepper can then go on.
func (s *Stepper) Step(ctx context.Context, since int64, last *stardust.Commit, adjust func(*Change) error) ([]Conflict, error) {
	r := s.r
	r.applied, r.adjust, r.report = since, adjust, new(Report)
	r.readSet, r.pending, r.Err = nil, pendingBatches{}, nil
	for t, err := range r.from.Tree().Commits(since + 1) {
		if err == nil {
			err = r.recordReads(&t)
		}
		if err != nil {
			return nil, err
		}
		if t.ID == last.ID {
			break
		}
	}
	err := cmp.Or(r.replayTree(ctx, last), r.finishConflicts(ctx))
	return r.report.Conflicts, err
}

// callAdjustCallback passes a change to the callback of Stepper.Step, which may alter it, and reports whether the callback
// marked it as contested.
func (s *commitStep) callAdjustCallback(c *change) (contested bool) {
	if c.after != nil && c.after.Revision <= s.common { // the node only seems changed, because the base is older than the common revision
		c.before, c.after = nil, nil
		return false
	}
	asked := Change{Before: c.before, After: c.after, From: s.pathIfExists(s.before, c.entity), To: s.pathIfExists(s.after, c.entity)}
	if s.Err == nil {
		s.Fail(s.adjust(&asked))
	}
	c.before, c.after = asked.Before, asked.After
	return asked.Contested
}

// findByPath returns the counterpart of a node that may have come to the target in another way, or nil.
func (s *commitStep) findByPath(entity int64) *stardust.Record {
	source := s.before
	ours := s.NodeOrNil(source.Get(entity))
	if ours == nil && s.skipped[entity] {
		source = s.after
		ours = s.NodeOrNil(source.Get(entity))
	}
	if ours == nil {
		return nil
	}
	theirs := s.NodeOrNil(nodes.Resolve(s.target.Tree, s.PathOf(source, entity)))
	if theirs == nil || theirs.Kind != ours.Kind {
		return nil
	}
	s.setCounterpart(entity, theirs.Entity)
	return s.target.node(theirs.Entity)
}

// nodeInTargetForStepper returns the target's node for a source entity during Stepper.Step. now is the node found by entity;
// if it is nil, the node is looked up by path.
func (s *commitStep) nodeInTargetForStepper(entity int64, now *stardust.Record) *stardust.Record {
	if now == nil {
		now = s.findByPath(entity)
	}
	ours := s.NodeOrNil(s.before.Get(entity))
	if now != nil && ours != nil && ours.Revision > s.common && ours.Digest == now.Digest && ours.Name == now.Name {
		s.agreed[now.Entity] = true
	}
	return now
}
