package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/stardustdb/stardust"
)

// findBase finds the tree of the last revision that source and target share. No other tree will do:
// each difference from it would pass for a change of the source, and undo what the target did.
func (r *replayer) findBase(ctx context.Context) error {
	purged, err := r.from.LastPurge()
	if err != nil {
		return err
	}
	theirs, err := r.to.Snapshot()
	if err != nil {
		return err
	}
	hasBase := r.from
	base, err := hasBase.AsOf(r.common)
	if isForgotten(err) && purged <= r.common {
		hasBase = r.to
		base, err = hasBase.AsOf(r.common)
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
	r.baseDB, r.baseSnapshot = hasBase, base
	r.basePolicies = base.Retentions
	r.base, r.theirs = base.Tree().WithContext(ctx), theirs.Tree().WithContext(ctx)
	r.root, err = hasBase.Replica().RootMetadata(ctx, r.common)
	return err
}

func isForgotten(err error) bool {
	e, ok := errors.AsType[*stardust.Error](err)
	return ok && e.Code == stardust.CodeForgotten
}

// changeInTarget is what the target did to one of its nodes between the base and the replay.
type changeInTarget struct {
	made, moved, rewritten bool
	// was and now are the node in the base and before the replay. Either may be nil.
	was, now *stardust.Record
}

// targetChange returns what the target has done to a node, given by its entity there. That is nothing
// for a node that the replay made.
//
// A step cannot tell this from its own three states: if both sides made the same change, the target's
// node equals the source's, and the source's next change would undo the target's.
func (r *replayer) targetChange(entity int64) (c changeInTarget, err error) {
	if r.agreed[entity] {
		return c, nil
	}
	c.now, err = recordOrNil(r.theirs.Get(entity))
	if c.now == nil {
		return c, err
	}
	entity = r.entityBeforeSwaps(entity)
	if entity <= r.common {
		if c.was, err = recordOrNil(r.base.Get(entity)); err != nil {
			return c, err
		}
	}
	c.made = c.was == nil
	c.moved = !c.made && (c.was.Parent != r.entityBeforeSwaps(c.now.Parent) || c.was.Name != c.now.Name)
	c.rewritten = !c.made && c.was.Digest != c.now.Digest
	return c, nil
}

// targetTouched reports whether the target has made a node, or changed more of it than a time of modification.
func (r *replayer) targetTouched(entity int64) (bool, error) {
	c, err := r.targetChange(entity)
	if err != nil || c.now == nil {
		return false, err
	}
	if c.made || c.moved || c.rewritten {
		return true, nil
	}
	if c.was.Revision == c.now.Revision {
		return false, nil
	}
	was, errBase := attributesOf(r.base, c.was)
	now, errTheirs := attributesOf(r.theirs, c.now)
	return !maps.EqualFunc(withoutModTime(was), withoutModTime(now), sameValue), cmp.Or(errBase, errTheirs)
}
