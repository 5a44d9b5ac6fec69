package replay

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/stardustdb/stardust"
)

// attributePolicy is the root's attribute with the retention policies.
const attributePolicy = "stardust/retention"

// policy repeats the source's changes of retention policies, for each path whose policy the target has left alone.
func (r *replayer) policy(ctx context.Context) error {
	last, err := r.from.Replica().Annotation(ctx, attributePolicy, math.MaxInt64)
	if err != nil || last.Revision <= r.common {
		return err
	}
	base, errBase := byPath(r.basePolicies())
	ours, errOurs := byPath(r.from.Retentions())
	theirs, errTheirs := byPath(r.to.Retentions())
	if err := cmp.Or(errBase, errOurs, errTheirs); err != nil {
		return err
	}
	either := maps.Clone(base)
	maps.Copy(either, ours)
	for _, in := range slices.Sorted(maps.Keys(either)) {
		var err error
		own, stored := ours[in]
		switch {
		case own == base[in], own == theirs[in]:
		case theirs[in] != base[in]:
			r.addConflict(Conflict{Name: cmp.Or(in, "/"), Reason: ReasonPolicy})
		case stored:
			err = r.to.SetRetention(ctx, &own)
		default:
			err = r.to.RemoveRetention(ctx, in)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func byPath(policies []stardust.ForgetOptions, err error) (map[string]stardust.ForgetOptions, error) {
	found := make(map[string]stardust.ForgetOptions)
	for _, policy := range policies {
		found[policy.In] = policy
	}
	return found, err
}
