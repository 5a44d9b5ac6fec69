package replay

import (
	"context"
	"errors"
	"strings"

	"github.com/stardustdb/stardust"
)

// tagPrefix begins the root's attributes that are tags.
const tagPrefix = "stardust/tag/"

func (r *replayer) findTheirTags(context.Context) error {
	r.theirTags = make(map[string]string)
	for t, err := range r.to.Transactions(r.common + 1) {
		if err != nil {
			return err
		}
		for _, name := range t.TagNames() {
			r.theirTags[name] = ""
		}
	}
	return nil
}

// tags replays the tags that a commit set or removed.
func (r *replayer) tags(ctx context.Context, t *stardust.Transaction) error {
	for _, fact := range t.Facts {
		name, isTag := strings.CutPrefix(fact.Attribute, tagPrefix)
		if !isTag || fact.Entity != 0 {
			continue
		}
		var err error
		if value, set := fact.Value.(*stardust.Document); set {
			var tag stardust.Tag
			if err = value.Decode(&tag); err == nil {
				err = r.setTag(ctx, name, tag.Revision)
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

func (r *replayer) setTag(ctx context.Context, name string, revision int64) error {
	if revision > r.common {
		revision = r.revisionFor(revision)
	}
	as, contested := r.theirTags[name]
	if as == "" {
		as = name
		if theirs, err := r.to.TagRevision(name); contested && err == nil && theirs != revision {
			as = asideName(name, stardust.MaxTagLength)
			r.theirTags[name] = as
			r.report.Conflicts = append(r.report.Conflicts, Conflict{Name: name, Tag: true, KeptAs: as})
		} else {
			delete(r.theirTags, name)
		}
	}
	err := r.to.SetTag(ctx, as, revision)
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
	as, contested := r.theirTags[name]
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
