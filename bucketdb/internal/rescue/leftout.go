package rescue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history/replay"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// changedTags returns the names of the tags that were set or removed after a revision.
func changedTags(db *stardust.DB, after int64) (map[string]bool, error) {
	names := make(map[string]bool)
	for t, err := range db.Transactions(after + 1) {
		if err != nil {
			return nil, err
		}
		for _, name := range t.TagNames() {
			names[name] = true
		}
	}
	return names, nil
}

// bringTags sets the lost tags. Where the bucket has the name for another revision, the lost tag gets another name.
func (r *rescuer) bringTags(ctx context.Context) error {
	ours, errOurs := changedTags(r.lost, r.common)
	theirs, errTheirs := changedTags(r.bucket, r.common)
	tags, errTags := r.lost.Tags()
	if err := cmp.Or(errOurs, errTheirs, errTags); err != nil {
		return err
	}
	for _, tag := range tags {
		if !ours[tag.Name] {
			continue
		}
		if err := r.bringTag(ctx, tag, theirs); err != nil {
			return err
		}
	}
	return nil
}

func (r *rescuer) bringTag(ctx context.Context, tag stardust.Tag, changedThere map[string]bool) error {
	revision := min(tag.Revision, r.common)
	for _, s := range r.states {
		if s.revision <= tag.Revision && !s.minor {
			revision = s.copy
		}
	}
	there, err := r.bucket.TagRevision(tag.Name)
	taken := err == nil
	if !taken && !errors.Is(err, stardust.StatusNotFound) {
		return err
	}
	name := tag.Name
	if taken {
		suffix := fmt.Sprintf(".conflict-%d", revision)
		name = strings.ToValidUTF8(name[:min(len(name), stardust.MaxTagLength-len(suffix))], "") + suffix
	}
	if taken && there == revision || changedThere[name] {
		return nil // it has come back before, or the bucket has removed it
	}
	if revision != 0 {
		err = r.bucket.SetTag(ctx, name, revision)
	}
	switch {
	case revision == 0, errors.Is(err, stardust.StatusNotFound):
		r.report.Conflicts = append(r.report.Conflicts, replay.Conflict{Name: tag.Name, Tag: true})
		return nil
	case taken:
		r.report.Conflicts = append(r.report.Conflicts, replay.Conflict{Name: tag.Name, Tag: true, KeptAs: name})
	}
	return err
}

// listForgets reports the bucket's runs that the lost side has forgotten, each by its last revision.
func (r *rescuer) listForgets(ctx context.Context) error {
	gaps, err := r.lost.Replica().Gaps(ctx)
	if err != nil || len(gaps) == 0 {
		return err
	}
	seen := make(map[string]bool)
	for _, s := range slices.Backward(r.theirs) {
		if s.minor || s.isForgotten() {
			continue
		}
		if s.revision <= r.common && !seen[s.mark.ID] && gaps.Has(s.revision) {
			r.report.Forgotten = append(r.report.Forgotten, s.revision)
		}
		seen[s.mark.ID] = true
	}
	slices.Reverse(r.report.Forgotten)
	return nil
}

// listPolicies reports the lost changes of policies. Stored again, they would repeat a forget at the next chance.
func (r *rescuer) listPolicies(ctx context.Context) error {
	note, err := r.lost.Replica().Annotation(ctx, tree.AttributePolicy, math.MaxInt64)
	if err != nil || note.Revision <= r.common {
		return err
	}
	ours, errOurs := byPath(r.lost.Retentions())
	theirs, errTheirs := byPath(r.bucket.Retentions())
	for _, in := range namesOf(ours, theirs) {
		policy := ours[in]
		if policy != theirs[in] {
			policy.In = in
			r.report.Policies = append(r.report.Policies, policy)
		}
	}
	return cmp.Or(errOurs, errTheirs)
}

func byPath(policies []stardust.ForgetOptions, err error) (map[string]stardust.ForgetOptions, error) {
	found := make(map[string]stardust.ForgetOptions)
	for _, policy := range policies {
		found[policy.In] = policy
	}
	return found, err
}

// OnlyAdds reports whether the commits after a revision neither change a tag nor a policy, nor purge.
// Unless their file has forgotten, a bucket that ends with that revision can then take them as they are.
func OnlyAdds(db *stardust.DB, after int64) (bool, error) {
	for t, err := range db.Transactions(after + 1) {
		if err != nil {
			return false, err
		}
		setsPolicy := slices.ContainsFunc(t.Facts, func(f stardust.Fact) bool { return f.Entity == 0 && f.Attribute == tree.AttributePolicy })
		if setsPolicy || t.Purged() > 0 || len(t.TagNames()) > 0 {
			return false, nil
		}
	}
	return true, nil
}
