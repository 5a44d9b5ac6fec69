package replay

import (
	"cmp"
	"context"
	"slices"

	"github.com/stardustdb/stardust"
)

// attributePolicy is the root's attribute with the retention policies.
const attributePolicy = "stardust/retention"

// policy gives the target the source's latest retention policies, if only the source has changed them.
func (r *replayer) policy(ctx context.Context) error {
	if changed, err := hasNoted(r.from, r.common, attributePolicy); err != nil || !changed {
		return err
	}
	contested, err := hasNoted(r.to, r.common, attributePolicy)
	ours, errOurs := r.from.Retentions()
	theirs, errTheirs := r.to.Retentions()
	if err := cmp.Or(err, errOurs, errTheirs); err != nil || slices.Equal(ours, theirs) {
		return err
	}
	if contested {
		r.report.Conflicts = append(r.report.Conflicts, Conflict{Name: "/", Reason: ReasonPolicy})
		return nil
	}
	lost := slices.ContainsFunc(theirs, func(old stardust.ForgetOptions) bool {
		return !slices.ContainsFunc(ours, func(o stardust.ForgetOptions) bool { return o.In == old.In })
	})
	if lost {
		err = r.to.SetRetention(ctx, nil)
	}
	for i := 0; i < len(ours) && err == nil; i++ {
		err = r.to.SetRetention(ctx, &ours[i])
	}
	return err
}
