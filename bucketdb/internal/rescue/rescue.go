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

// The annotations, attributes of the root directory, that a rescue writes. docs/design/formats-catalog.md describes
// them.
const (
	annotationRescued  = tree.AttributeRescued
	annotationRescuing = tree.AttributeRescuing
)

// Report says what a rescue did, and what it left out.
type Report struct {
	// RestoredRuns counts the runs that were restored. Incomplete counts the lost commits that lack some of their
	// content.
	RestoredRuns, Incomplete int64
	// Conflicts lists the lost changes that the latest revision lacks, and the paths that the bucket has purged.
	Conflicts []replay.Conflict
	// UncertainDestinations lists the destinations that an import into an ancestor directory was assumed to have
	// excluded.
	UncertainDestinations []string
	// UnlistedPurge is true if the bucket has a purge whose paths are not all known.
	UnlistedPurge bool
	// PatternPurge is true if the bucket has a purge by pattern, which new paths of the lost commits may match.
	PatternPurge bool
	// Forgotten lists the bucket's revisions that the lost commits had forgotten. Purged lists the paths that they
	// had purged.
	Forgotten []int64
	Purged    []string
	// Policies lists the retention policies that the lost commits had stored. A policy without rules was removed.
	Policies []stardust.ForgetOptions
}

// rescuer holds the state of one call of RestoreCommits.
type rescuer struct {
	lostDB, bucketDB *stardust.DB
	commonRevision   int64 // the last revision that both replicas have
	isCommonExact    bool  // the replicas are known to share no revision after commonRevision
	report           *Report

	// latestRoot is the bucket's root directory before the rescue. baseRoot is the root at the common revision or, if that
	// is forgotten, at an earlier one.
	latestRoot, baseRoot node
	stepper              *replay.Stepper
	// lostCommits lists the lost replica's commits after the common revision. bucketCommits lists all of the
	// bucket's commits.
	lostCommits, bucketCommits []*commitInfo
	// backups lists the bucket's own backups and the restored ones, by destination path.
	backups         map[string][]*commitInfo
	rescuedRuns     []runProgress    // the next value of annotationRescued
	commitsInBucket map[string]int64 // how many commits of each run the bucket has had, by run id
	// restoredRuns holds the ids of the restored runs. conflictPaths holds the paths for which a backup has
	// reported a conflict.
	restoredRuns, conflictPaths map[string]bool
	// bucketPurges and lostPurges are what each replica has purged since the common revision.
	bucketPurges, lostPurges purges
}

// RestoreCommits adds to bucket, a replica of a bucket, what the replica lost has committed after common, the last
// revision that both have. Nothing else may write to either replica. It returns the errors of reads and commits,
// after which the bucket's replica must be discarded. The report is never nil.
//
// exact is true if the two are known to share no revision after common. Otherwise the bucket may have had some of
// these commits, and undone them.
func RestoreCommits(ctx context.Context, lost, bucket *stardust.DB, common int64, exact bool) (*Report, error) {
	r := &rescuer{
		lostDB: lost, bucketDB: bucket, commonRevision: common, isCommonExact: exact, report: new(Report), backups: make(map[string][]*commitInfo),
		commitsInBucket: make(map[string]int64), restoredRuns: make(map[string]bool), conflictPaths: make(map[string]bool),
	}
	steps := []func(context.Context) error{
		r.findPurges, r.findRoots, r.findLostCommits, r.findAlreadyRestored, r.restoreCommits, r.finish,
		r.restoreTags, r.listForgets, r.listPurges, r.listPolicies,
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return r.report, err
		}
	}
	return r.report, nil
}

// findRoots sets r.baseRoot, r.latestRoot and r.stepper.
func (r *rescuer) findRoots(ctx context.Context) error {
	db := r.lostDB
	base, err := db.AsOf(r.commonRevision)
	if isForgotten(err) {
		db = r.bucketDB
		base, err = db.AsOf(r.commonRevision)
	}
	if isForgotten(err) {
		db = r.lostDB
		base, err = db.KeptBefore(r.commonRevision)
	}
	if err != nil {
		return err
	}
	r.baseRoot = r.rootOf(ctx, db, base)
	r.latestRoot, err = r.currentRoot(ctx)
	if err == nil {
		r.stepper, err = replay.NewStepper(ctx, r.lostDB, r.bucketDB, r.commonRevision, r.baseRoot.tree)
	}
	return err
}

// restoreCommits restores the edits and backups of the lost commits, in order. It counts those that lack content as
// incomplete.
func (r *rescuer) restoreCommits(ctx context.Context) error {
	since := r.commonRevision // the last lost revision whose edits the bucket has
	var destinations []string // of the backups after since, and of restored backups that a repair may yet override
	for _, s := range r.lostCommits {
		destinations = append(destinations, s.destinations...)
		var errEdits, errBackup error
		if !s.isForgotten() {
			errEdits = r.restoreEdits(ctx, since, s, destinations)
		}
		isDue := len(s.destinations) > 0 && !s.isMinor && !s.isInBucket
		if isDue && ignoreForgotten(errEdits) == nil {
			errBackup = r.restoreBackup(ctx, s)
		}
		if err := cmp.Or(ignoreForgotten(errEdits), ignoreForgotten(errBackup)); err != nil {
			return err
		}
		if errEdits != nil || errBackup != nil {
			r.report.Incomplete++
		}
		switch {
		case errEdits != nil && len(s.destinations) > 0:
			r.recordProgress(s, suffixEditsPending)
		case errEdits != nil, s.isForgotten():
		case s.isRescued:
			since = s.revision
		default:
			since, destinations = s.revision, nil
		}
	}
	return nil
}

// finish makes the final commit of a rescue that has committed anything. For each destination whose newest import
// was interrupted, it stores that import's run info again.
func (r *rescuer) finish(ctx context.Context) error {
	now, err := r.currentRoot(ctx)
	if err != nil || now.revision == r.latestRoot.revision {
		return err
	}
	annotations := make(map[string][]byte)
	for _, all := range r.backups {
		newest := slices.MaxFunc(all, func(a, b *commitInfo) int { return a.time.Compare(b.time) })
		if !newest.runInfo.Finished && newest.db == r.bucketDB && all[len(all)-1].db == r.lostDB {
			maps.Copy(annotations, r.annotationsOf(newest.runInfo))
		}
	}
	annotations[annotationRescuing], annotations[tree.AttributeMessage] = nil, []byte(`"the latest state, after a repair"`)
	// Strings and numbers cannot fail to marshal.
	annotations[annotationRescued], _ = json.Marshal(r.rescuedRuns[max(0, len(r.rescuedRuns)-maxRememberedRuns):])
	_, err = r.bucketDB.Replica().CommitStamp(commit.WithReplayMetadata(ctx, &commit.ReplayMetadata{Annotations: annotations}))
	return err
}

func isForgotten(err error) bool {
	e, ok := errors.AsType[*stardust.Error](err)
	return ok && e.Code == stardust.CodeForgotten
}

func ignoreForgotten(err error) error {
	if isForgotten(err) {
		return nil
	}
	return err
}
