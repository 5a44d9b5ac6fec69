package rescue

import (
	"cmp"
	"context"
	"errors"
	"math"
	"strconv"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history/replay"
	"github.com/stardustdb/stardust/internal/attributes"
	"github.com/stardustdb/stardust/internal/commit"
	"github.com/stardustdb/stardust/internal/tree"
)

// The notes that a rescue writes; see docs/design/formats-catalog.md.
const (
	noteRescued  = tree.AttributeRescued
	noteRescuing = tree.AttributeRescuing
)

// Report says what a rescue did, and what it left out.
type Report struct {
	// States counts those that were brought back, and Incomplete those whose content is not all there.
	States, Incomplete int64
	// Conflicts are the lost changes that the latest revision lacks, and the paths that the bucket has purged.
	Conflicts []replay.Conflict
	// Unsure are the destinations in which an import from further up was taken to have excluded something.
	Unsure []string
	// UnlistedPurge says that the bucket has a purge whose paths are not all known.
	UnlistedPurge bool
	// Forgotten has the bucket's revisions that the lost commits had forgotten, and Purged the paths that they had purged.
	Forgotten []int64
	Purged    []string
	// Policies are the retention policies that they had stored. One without rules was removed.
	Policies []stardust.ForgetOptions
}

// rescuer is one rescue under way.
type rescuer struct {
	lost, bucket *stardust.DB
	common       int64 // the last revision that both have
	exact        bool  // they are known to have had no later one in common
	report       *Report

	latest int64   // the bucket's revision before the rescue
	states []state // in the order of their commits
	had    []hadRun
	// lostDestinations are those of all the states.
	lostDestinations map[string]bool
	// ofBucket and ofLost are what each side has purged since the common revision.
	ofBucket, ofLost *purges
}

// Commits adds to a replica of a bucket what another replica has committed after the last revision that both
// have. Nothing else may write to either. It returns the errors of reads and commits, after which
// the bucket's replica must be discarded. The report is never nil.
//
// exact says that the two are known to have had no later revision in common. Otherwise the bucket may
// have had some of these commits, and undone them.
func Commits(ctx context.Context, lost, bucket *stardust.DB, common int64, exact bool) (*Report, error) {
	r := &rescuer{lost: lost, bucket: bucket, common: common, exact: exact, report: new(Report), lostDestinations: make(map[string]bool)}
	steps := []func(context.Context) error{
		r.findLatest, r.findStates, r.findHad, r.findPurges, r.bringStates, r.bringPassed, r.returnToLatest,
		r.bringTags, r.listForgets, r.listPurges, r.listPolicies,
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return r.report, err
		}
	}
	return r.report, nil
}

func (r *rescuer) findLatest(ctx context.Context) error {
	now, err := r.bucket.Snapshot()
	if err != nil {
		return err
	}
	r.latest = now.Revision()
	return nil
}

func (r *rescuer) bringStates(ctx context.Context) error {
	from := r.common
	for i := range r.states {
		s := &r.states[i]
		if s.present {
			if r.report.States == 0 {
				from = s.revision
			}
			continue
		}
		if s.detour && r.report.Incomplete > 0 {
			r.report.Incomplete++ // it waits for the commit that took it into the latest tree
			continue
		}
		err := r.bring(ctx, from, s)
		if isForgotten(err) {
			r.report.Incomplete++
			continue
		}
		if err != nil {
			return err
		}
		from = s.revision
		r.report.States++
	}
	return nil
}

// bringPassed gives a second chance to the imports whose changes a later state has brought with it.
// They may have lacked only the content of the states before them.
func (r *rescuer) bringPassed(ctx context.Context) error {
	last := 0
	for i, s := range r.states {
		if s.present && !s.detour {
			last = i
		}
	}
	for i := range last {
		s := &r.states[i]
		if s.present || len(s.mark.Destinations) == 0 {
			continue
		}
		err := r.bring(ctx, s.revision, s)
		if isForgotten(err) {
			continue
		}
		if err != nil {
			return err
		}
		r.report.Incomplete--
		r.report.States++
	}
	return nil
}

// bring commits one state, with what has changed since an earlier lost revision. It commits nothing if some
// content is missing, and then returns CodeForgotten.
func (r *rescuer) bring(ctx context.Context, from int64, s *state) error {
	want, err := r.rootOf(ctx, r.lost, s.revision, r.ofBucket)
	if err != nil {
		return err
	}
	paths, err := r.scopeOf(ctx, from, want, s.mark.Destinations)
	if err != nil {
		return err
	}
	e := r.newEditor()
	err = e.take(ctx, paths, want)
	if err != nil {
		return err
	}
	last, part, err := r.stampsOf(s)
	if err != nil {
		return err
	}
	latest := strconv.AppendInt(nil, r.latest, 10)
	last.Notes[noteRescuing] = latest
	part.Notes[noteRescuing] = latest
	if err := r.noteRoot(ctx, last, want); err != nil {
		return err
	}
	s.copy, err = e.commit(ctx, part, last)
	s.present = err == nil
	return err
}

// noteRoot lets a commit give the root the metadata of another root.
func (r *rescuer) noteRoot(ctx context.Context, stamp *commit.Stamp, like node) error {
	now, errNow := r.bucket.Replica().RootMetadata(ctx, math.MaxInt64)
	want, errWant := like.db.Replica().RootMetadata(ctx, like.at)
	if string(now) != string(want) {
		stamp.Notes[attributes.NameRoot] = want
	}
	return cmp.Or(errNow, errWant)
}

func isForgotten(err error) bool {
	e, ok := errors.AsType[*stardust.Error](err)
	return ok && e.Code == stardust.CodeForgotten
}

func unlessForgotten(err error) error {
	if isForgotten(err) {
		return nil
	}
	return err
}
