package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/stardustdb/stardust"
)

// findBase finds the tree of the common revision. No other tree will do: each difference from it
// would pass for a change of the source, and undo what the target did.
func (r *replayer) findBase(ctx context.Context) (err error) {
	if r.sourcePurged, err = hasNoted(r.from, r.common, attributePurge); err != nil {
		return err
	}
	if r.targetPurged, err = hasNoted(r.to, r.common, attributePurge); err != nil {
		return err
	}
	theirs, err := r.to.Snapshot()
	if err != nil {
		return err
	}
	base, err := r.from.AsOf(r.common)
	if isForgotten(err) && !r.sourcePurged {
		base, err = r.to.AsOf(r.common)
	}
	if isForgotten(err) {
		return &stardust.Error{
			Status: stardust.StatusNotFound, Code: stardust.CodeForgotten, Op: "replay",
			Message: fmt.Sprintf("revision %d, the last that both sides had, was forgotten, so the file's own changes cannot be told from the other side's", r.common),
		}
	}
	if err != nil {
		return err
	}
	r.base, r.theirs = base.Tree().WithContext(ctx), theirs.Tree().WithContext(ctx)
	return nil
}

func isForgotten(err error) bool {
	e, ok := errors.AsType[*stardust.Error](err)
	return ok && e.Code == stardust.CodeForgotten
}

// targetMoved reports whether the target has given a node another place since the base.
func (r *replayer) targetMoved(entity int64) (bool, error) {
	if _, setAside := r.nodes[entity]; setAside || entity > r.common {
		return false, nil
	}
	was, errBase := orNil(r.base.Get(entity))
	now, errTheirs := orNil(r.theirs.Get(entity))
	return was != nil && now != nil && (was.Parent != now.Parent || was.Name != now.Name), cmp.Or(errBase, errTheirs)
}
