package rescue

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history/replay"
	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/db/tree"
)

// The notes that a rescue writes; see docs/design/formats-catalog.md.
const (
	noteRescued  = tree.AttributeRescued
	noteRescuing = tree.AttributeRescuing
)

// Report says what a rescue did, and what it left out.
type Report struct {
	// States counts the runs that were brought back, and Incomplete the commits whose content is not all there.
	States, Incomplete int64
	// Conflicts are the lost changes that the latest revision lacks, and the paths that the bucket has purged.
	Conflicts []replay.Conflict
	// Unsure are the destinations in which an import from further up was taken to have excluded something.
	Unsure []string
	// UnlistedPurge says that the bucket has a purge whose paths are not all known.
	UnlistedPurge bool
	// PatternPurge says that it has one by a pattern, which new paths of the lost commits may match.
	PatternPurge bool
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

	// latest is the bucket's root before the rescue. base is that of the common revision, or else of an earlier one.
	latest, base node
	stepper      *replay.Stepper
	// states are the lost ones, and theirs all of the bucket's.
	states, theirs []*state
	// backups has those of the bucket, and those that came back, by destination.
	backups map[string][]*state
	had     []hadRun         // the next value of noteRescued
	reached map[string]int64 // how many commits the bucket has had of each run
	// brought has the runs that came back, and conflicts the paths that backups have added to the report.
	brought, conflicts map[string]bool
	// ofBucket and ofLost are what each side has purged since the common revision.
	ofBucket, ofLost purges
}

// Commits adds to a replica of a bucket what another replica has committed after the last revision that both
// have. Nothing else may write to either. It returns the errors of reads and commits, after which
// the bucket's replica must be discarded. The report is never nil.
//
// exact says that the two are known to have had no later revision in common. Otherwise the bucket may
// have had some of these commits, and undone them.
func Commits(ctx context.Context, lost, bucket *stardust.DB, common int64, exact bool) (*Report, error) {
	r := &rescuer{
		lost: lost, bucket: bucket, common: common, exact: exact, report: new(Report), backups: make(map[string][]*state),
		reached: make(map[string]int64), brought: make(map[string]bool), conflicts: make(map[string]bool),
	}
	steps := []func(context.Context) error{
		r.findPurges, r.findRoots, r.findStates, r.findHad, r.bringStates, r.finish,
		r.bringTags, r.listForgets, r.listPurges, r.listPolicies,
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return r.report, err
		}
	}
	return r.report, nil
}

func (r *rescuer) findRoots(ctx context.Context) error {
	side := r.lost
	base, err := side.AsOf(r.common)
	if isForgotten(err) {
		side = r.bucket
		base, err = side.AsOf(r.common)
	}
	if isForgotten(err) {
		side = r.lost
		base, err = side.KeptBefore(r.common)
	}
	if err != nil {
		return err
	}
	r.base = r.rootOf(ctx, side, base)
	r.latest, err = r.present(ctx)
	if err == nil {
		r.stepper, err = replay.NewStepper(ctx, r.lost, r.bucket, r.common, r.base.tree)
	}
	return err
}

func (r *rescuer) bringStates(ctx context.Context) error {
	since := r.common   // the last lost revision whose edits the bucket has
	var places []string // of the backups since, and of those that a repair may yet take back
	for _, s := range r.states {
		places = append(places, s.places...)
		var errEdits, errBackup error
		if !s.isForgotten() {
			errEdits = r.bringEdits(ctx, since, s, places)
		}
		isDue := len(s.places) > 0 && !s.minor && !s.had
		if isDue && unlessForgotten(errEdits) == nil {
			errBackup = r.bringBackup(ctx, s)
		}
		if err := cmp.Or(unlessForgotten(errEdits), unlessForgotten(errBackup)); err != nil {
			return err
		}
		if errEdits != nil || errBackup != nil {
			r.report.Incomplete++
		}
		switch {
		case errEdits != nil && len(s.places) > 0:
			r.remember(s, editsOwed)
		case errEdits != nil, s.isForgotten():
		case s.detour:
			since = s.revision
		default:
			since, places = s.revision, nil
		}
	}
	return nil
}

// finish ends a rescue that has committed anything. It marks again each destination whose newest import was cut short.
func (r *rescuer) finish(ctx context.Context) error {
	now, err := r.present(ctx)
	if err != nil || now.at == r.latest.at {
		return err
	}
	notes := make(map[string][]byte)
	for _, all := range r.backups {
		newest := slices.MaxFunc(all, func(a, b *state) int { return a.time.Compare(b.time) })
		if !newest.mark.Finished && newest.db == r.bucket && all[len(all)-1].db == r.lost {
			maps.Copy(notes, r.notesOf(newest.mark))
		}
	}
	notes[noteRescuing], notes[tree.AttributeMessage] = nil, []byte(`"the latest state, after a repair"`)
	notes[noteRescued], _ = json.Marshal(r.had[max(0, len(r.had)-maxHad):]) // never fails
	_, err = r.bucket.Replica().CommitStamp(commit.WithStamp(ctx, &commit.Stamp{Annotations: notes}))
	return err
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
