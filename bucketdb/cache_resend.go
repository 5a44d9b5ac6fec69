package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/cachedir"
	"github.com/stardustdb/stardust/bucketdb/internal/rescue"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/history/replay"
	"github.com/stardustdb/stardust/objectstore"
)

// maxResendAttempts limits how many times Resend tries a replica when other writers keep committing first.
const maxResendAttempts = 5

// ResendReport says what a [Cache.Resend] did.
type ResendReport struct {
	// Commits is the number of commits that were sent. If they were replayed, all commits of one run count as one.
	Commits int64
	// Replayed is true if the commits got new revision numbers, because the bucket has newer commits or something
	// was left out.
	Replayed bool
	// Conflicts lists the lost changes that the latest revision does not have, because the bucket has a newer
	// change at that path. The restored revisions of lost backups still have these changes, unless the reason is
	// "purged". Other lost content is stored at the conflict's KeptAs.
	Conflicts []Conflict
	// Unsure lists the destinations of imports in which a later import into an ancestor directory changed nothing.
	// The history does not show whether the later import excluded the destination. The latest revision assumes that
	// it did.
	Unsure []string
	// UnlistedPurge is true if a purged file that only the lost commits had may have been restored. The bucket then
	// has a purge whose paths are unknown: it was made by release 0.5 or earlier, it had more than a million paths,
	// or its record was forgotten.
	UnlistedPurge bool
	// PatternPurge is true if the bucket has a purge by pattern. The pattern is not stored, so a matching file was
	// restored if only the lost commits had its path.
	PatternPurge bool

	// The lost commits' forgets, purges and policies are not repeated, only listed here. Forgotten has the bucket's
	// revisions that they had forgotten, Purged the paths that they had purged, and Policies the retention policies
	// that they had stored. A policy without rules was removed.
	Forgotten []int64
	Purged    []string
	Policies  []stardust.ForgetOptions
}

// Resend restores the commits that the cache has and the bucket has lost. Their content comes from the cache, or
// from packs that outlasted their batches. If the bucket's log is damaged, run [Repair] first.
//
// Resend only adds. It repeats no forget or purge, and restores nothing that the bucket has purged since. Each lost
// run is restored with its original time, and only once, however many machines call Resend. Payloads without a name
// are restored too.
//
// An import, or a run of the command put, is restored with the files that it left in its destinations. Outside
// those, its revision shows newer files. In the latest revision each destination has its newest complete import,
// plus what other commits have changed there. Those other commits are repeated as by [replay.Commits].
//
// A run that the bucket has forgotten may reappear, if a lost repair had restored it, or if both the cache and the
// bucket have forgotten their last common revision. An import that found nothing to change leaves no trace, so an
// older, lost import may become the latest: import again afterwards.
//
// It returns the errors of [Clone] and [Push]. If the content of some commits is gone, it sends the others, and
// returns StatusNotFound with [stardust.CodeForgotten]. After any error the commits stay in the cache. The
// report is never nil.
func (c *Cache) Resend(ctx context.Context, store objectstore.Store) (*ResendReport, error) {
	r := &resender{cache: c, store: store, report: new(ResendReport)}
	err := c.eachReplica(ctx, func(from cachedir.Replica) error { return r.resendAndDeleteReplica(ctx, from) })
	if err == nil && r.incompleteCount > 0 {
		err = &stardust.Error{
			Status: stardust.StatusNotFound, Code: stardust.CodeForgotten, Op: "resend",
			Message: fmt.Sprintf("%d lost revisions or payloads have content that is neither in the cache nor in the bucket", r.incompleteCount),
		}
	}
	return r.report, err
}

// resender holds the state of one call of Cache.Resend.
type resender struct {
	cache           *Cache
	store           objectstore.Store
	report          *ResendReport
	incompleteCount int64
}

// resendAndDeleteReplica sends the lost commits of a replica, and then deletes that replica unless it is
// still needed.
func (r *resender) resendAndDeleteReplica(ctx context.Context, from cachedir.Replica) error {
	for attempt := 1; ; attempt++ {
		began := time.Now() //nolint:forbidigo // measures the attempt's duration, so it needs the real clock
		s, err := compareCachedReplica(ctx, r.store, from)
		if isIncomparable(err) {
			return nil
		}
		if err != nil {
			return err
		}
		stays := !from.IsSetAside() || from.Kind == cachedir.OtherCopy && !s.hasDataMissingFromBucket() && !s.hasExtraForgets
		if s.hasDataMissingFromBucket() || s.hasExtraForgets {
			stays, err = r.sendLostCommits(ctx, from, s)
		}
		overtaken := errors.Is(err, ErrDiverged) || errors.Is(err, ErrBehind)
		switch {
		case overtaken && attempt < maxResendAttempts:
			_ = acquireLeaseForRetry(ctx, r.store, time.Since(began)) // the retry may win even without the lease
			continue
		case overtaken:
			return errors.New("other writers came first every time; repair again while they are idle")
		case err != nil || stays:
			return err
		}
		return from.Remove()
	}
}

// sendLostCommits pushes or replays the lost commits of a replica. stays is true if that replica must be kept.
func (r *resender) sendLostCommits(ctx context.Context, from cachedir.Replica, s replicaStatus) (stays bool, _ error) {
	err := withPartialReplica(ctx, r.store, from.Path(), func(lost *stardust.DB) error {
		onlyAdds, err := rescue.OnlyAdds(lost, s.commonRevision)
		if err != nil {
			return err
		}
		if s.isAhead && !s.hasExtraForgets && onlyAdds { // a plain push lets the commits keep their revision numbers
			pushed, err := Push(ctx, lost, r.store, &PushOptions{skipsAudit: true, isAtomic: true})
			r.report.Commits += pushed.Transactions
			stays = !from.IsSetAside()
			if !status.HasCode(err, stardust.CodeForgotten) {
				return err
			}
		}
		incomplete, err := r.replayLostCommits(ctx, lost, s)
		stays = incomplete > 0
		if from.Kind != cachedir.OtherCopy { // the content of another copy's replica is still in that copy of the bucket
			r.incompleteCount += incomplete
		}
		return err
	})
	return stays, err
}

// replayLostCommits adds the lost commits to a temporary replica of the bucket, and pushes that replica. It returns
// how many commits and payloads lacked content.
func (r *resender) replayLostCommits(ctx context.Context, lost *stardust.DB, s replicaStatus) (incomplete int64, _ error) {
	work, end, err := r.cache.location().NewUnfinished()
	if err != nil {
		return 0, err
	}
	defer end()
	if _, err := Clone(ctx, r.store, work.Path(), &PullOptions{Keep: KeepRead}); err != nil {
		return 0, err
	}
	db, err := stardust.Open(work.Path(), cachedReplicaOptions(stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}}, r.store))
	if err != nil {
		return 0, err
	}
	defer db.Close()
	done, err := rescue.RestoreCommits(ctx, lost, db, s.commonRevision, !s.isCommonRevisionInexact)
	if err != nil {
		return 0, err
	}
	unnamed, _, err := classifyLocalOnlyPayloads(ctx, lost, s.localOnlyPayloads)
	if err != nil {
		return 0, err
	}
	missing, err := replay.Payloads(ctx, lost, db, unnamed)
	if err != nil {
		return 0, err
	}
	_, err = Push(ctx, db, r.store, &PushOptions{skipsAudit: true, isAtomic: true})
	if err != nil {
		return 0, err
	}
	all := r.report
	all.Commits += done.RestoredRuns
	all.Replayed = all.Replayed || done.RestoredRuns > 0
	all.Conflicts = append(all.Conflicts, done.Conflicts...)
	all.Unsure = append(all.Unsure, done.UncertainDestinations...)
	all.UnlistedPurge = all.UnlistedPurge || done.UnlistedPurge
	all.PatternPurge = all.PatternPurge || done.PatternPurge
	all.Forgotten = append(all.Forgotten, done.Forgotten...)
	all.Purged = append(all.Purged, done.Purged...)
	all.Policies = append(all.Policies, done.Policies...)
	return done.Incomplete + int64(len(missing)), nil
}

// withPartialReplica opens the partial file at path read-only with the bucket's keys, and calls fn with it. Reads fetch
// missing content from the bucket.
func withPartialReplica(ctx context.Context, store objectstore.Store, path string, fn func(*stardust.DB) error) error {
	options := stardust.Options{ReadOnly: true, Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}}
	db, err := stardust.Open(path, cachedReplicaOptions(options, store))
	if err != nil {
		return err
	}
	defer db.Close()
	content, err := storeSource{store}.startFetcher(ctx, db)
	if err != nil {
		return err
	}
	defer content.Close()
	return fn(db)
}
