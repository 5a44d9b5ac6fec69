package replay

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// tagPrefix begins the root's attributes that are tags.
const tagPrefix = "stardust/tag/"

func (r *replayer) findTargetTags(context.Context) error {
	r.targetTags = make(map[string]string)
	for t, err := range r.to.Transactions(r.common + 1) {
		if err != nil {
			return err
		}
		for _, name := range t.TagNames() {
			r.targetTags[name] = ""
		}
	}
	return nil
}

// replayTags replays the tags that a commit set or removed.
func (r *replayer) replayTags(ctx context.Context, t *stardust.Transaction) error {
	if !t.Forgotten {
		if err := r.setWaitingTags(ctx); err != nil {
			return err
		}
	}
	for _, fact := range t.Facts {
		name, isTag := strings.CutPrefix(fact.Attribute, tagPrefix)
		if !isTag || fact.Entity != 0 {
			continue
		}
		delete(r.waitingTags, name)
		var err error
		if value, set := fact.Value.(*stardust.Document); set {
			tag := tree.Tag{Name: name}
			if err = value.Decode(&tag); err == nil {
				err = r.setTagOrWait(ctx, tag)
			}
		} else {
			err = r.removeTag(ctx, name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *replayer) setTag(ctx context.Context, tag tree.Tag) error {
	name, revision := tag.Name, tag.Revision
	hides, err := r.wouldHideWork(tag)
	if err != nil {
		return err
	}
	if hides {
		r.addConflict(Conflict{Name: name, Tag: true, Reason: ReasonBranch})
		return nil
	}
	altered, err := r.alteredBranches(tag)
	if err != nil {
		return err
	}
	r.addBranch(tag.Branch)
	if revision > r.common {
		revision = r.revisionFor(revision)
	}
	as, contested := r.targetTags[name]
	if as == "" {
		as = name
		if theirs, err := r.to.TagRevision(name); contested && err == nil && theirs != revision {
			as = conflictName(name, stardust.MaxTagLength)
			r.targetTags[name] = as
			r.report.Conflicts = append(r.report.Conflicts, Conflict{Name: name, Tag: true, KeptAs: as})
		} else {
			delete(r.targetTags, name)
		}
	}
	err = r.to.StoreTag(ctx, tree.Tag{Name: as, Revision: revision, Branch: r.counterpart(tag.Branch), Altered: altered}, true)
	if errors.Is(err, stardust.StatusNotFound) { // the target has forgotten the revision
		r.report.Conflicts = append(r.report.Conflicts, Conflict{Name: name, Tag: true})
		return nil
	}
	return err
}

// revisionFor returns the target's revision for the source's last commit up to a number.
func (r *replayer) revisionFor(number int64) int64 {
	for ; number > r.common; number-- {
		if revision, ok := r.revisions[number]; ok {
			return revision
		}
	}
	return r.common
}

func (r *replayer) removeTag(ctx context.Context, name string) error {
	as, contested := r.targetTags[name]
	isNeeded, err := r.isInUseByTarget(r.sharedBranchTags[name])
	if err != nil {
		return err
	}
	if isNeeded && as == "" {
		r.targetTags[name] = "" // so that a new branch of the source does not take the tag
		r.addConflict(Conflict{Name: name, Tag: true, Reason: ReasonBranch})
		return nil
	}
	if !contested {
		as = name
	} else if as == "" {
		if _, err := r.to.TagRevision(name); err == nil {
			r.report.Conflicts = append(r.report.Conflicts, Conflict{Name: name, Tag: true})
		}
		return nil
	}
	if err := r.to.RemoveTag(ctx, as); !errors.Is(err, stardust.StatusNotFound) {
		return err
	}
	return nil
}

// attributePolicy is the attribute of the root directory that holds the retention policies.
const attributePolicy = "stardust/retention"

// replayPolicies repeats the source's changes of retention policies, for each path whose policy the target has left alone.
func (r *replayer) replayPolicies(ctx context.Context) error {
	last, err := r.from.Replica().Annotation(ctx, attributePolicy, math.MaxInt64)
	if err != nil || last.Revision <= r.common {
		return err
	}
	base, errBase := policiesByPath(r.basePolicies())
	ours, errOurs := policiesByPath(r.from.Retentions())
	theirs, errTheirs := policiesByPath(r.to.Retentions())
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

func policiesByPath(policies []stardust.ForgetOptions, err error) (map[string]stardust.ForgetOptions, error) {
	found := make(map[string]stardust.ForgetOptions)
	for _, policy := range policies {
		found[policy.In] = policy
	}
	return found, err
}

// attributeRoot is the attribute that holds the root directory's permissions, times and owner.
const attributeRoot = "stardust/root"

// replayRootMetadata merges a commit's change of the root's owner, permissions and time into the target's.
func (r *replayer) replayRootMetadata(ctx context.Context, t *stardust.Transaction) error {
	annotation := annotationOf(t, attributeRoot)
	if annotation == nil {
		return nil
	}
	after, errOurs := annotation.JSON()
	now, errTheirs := r.to.Replica().RootMetadata(ctx, math.MaxInt64)
	if err := cmp.Or(errOurs, errTheirs); err != nil {
		return err
	}
	before := jsonMembers{} // not nil, so that differing modification times do not count as a conflict
	maps.Copy(before, membersOf(r.root))
	r.root = after
	want, clash := mergeMembers(before, membersOf(after), membersOf(now))
	if clash {
		r.addConflict(Conflict{Name: "/"})
	}
	text, err := json.Marshal(want)
	if err != nil || maps.EqualFunc(want, membersOf(now), sameValue) {
		return err
	}
	return r.to.Replica().SetRootMetadata(ctx, text)
}
