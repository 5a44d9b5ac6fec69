package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/rescue"
	"github.com/stardustdb/stardust/history/replay"
	"github.com/stardustdb/stardust/objectstore"
)

// maxRescues is how often a Resend begins again because another writer came in between.
const maxRescues = 5

// ResendReport says what a [Cache.Resend] did.
type ResendReport struct {
	// Commits is how many were sent. If they were replayed, it counts a run as one.
	Commits int64
	// Replayed says that they got new revisions, since the bucket has newer commits or something was left out.
	Replayed bool
	// Conflicts are the lost changes that the latest revision does not have, since the bucket has a newer one there.
	// The revisions of lost backups have them, unless the reason is [replay.ReasonPurged]. Other content is at KeptAs.
	Conflicts []replay.Conflict
	// Unsure are the destinations of imports in which a later import from further up changed nothing. The
	// history does not tell whether it excluded that. The latest revision assumes so.
	Unsure []string
	// UnlistedPurge says that a purged file may have come back, if only the lost commits had it. The bucket then has a
	// purge that did not record its paths: one of release 0.5 or earlier, one of more than a million paths, or one whose record was forgotten.
	UnlistedPurge bool
	// PatternPurge says that the bucket has a purge by a pattern. The pattern is not stored, so a file that
	// matches it has come back if only the lost commits had its path.
	PatternPurge bool

	// The rest was not repeated. Forgotten has the bucket's revisions that the lost commits had
	// forgotten, Purged the paths that they had purged, and Policies the retention policies that they had
	// stored. A policy without rules was removed.
	Forgotten []int64
	Purged    []string
	Policies  []stardust.ForgetOptions
}

// Resend brings back the commits that the cache has and the bucket has lost. Their content comes from the
// cache, or from packs that outlasted their batches. A log that is damaged needs a [Repair] first.
//
// It only adds. It repeats no forget or purge, and brings back nothing that the bucket has purged since.
// Each lost run comes back with its time, and once, however many machines call this. So do payloads without a name.
//
// An import, or a run of the command put, comes back with the files that it left in its destinations. Elsewhere its
// revision shows newer files. In the latest revision each destination has its newest whole import, and what other
// commits have changed there. Those other commits are repeated as by [replay.Commits].
//
// A run that the bucket has forgotten may return, if a lost repair had brought it back, or both sides have
// forgotten their last common revision.
// An import that found nothing to change has left no trace, so a lost one may become the latest: import again afterwards.
//
// It returns the errors of [Clone] and [Push]. If the content of some commits is gone, it sends the others, and
// returns StatusNotFound with [stardust.CodeForgotten]. After any error the commits stay in the cache. The
// report is never nil.
func (c *Cache) Resend(ctx context.Context, store objectstore.Store) (*ResendReport, error) {
	r := &resender{cache: c, store: store, report: new(ResendReport)}
	err := c.eachReplica(ctx, func(dir string) error { return r.resend(ctx, dir) })
	if err == nil && r.incomplete > 0 {
		err = &stardust.Error{
			Status: stardust.StatusNotFound, Code: stardust.CodeForgotten, Op: "resend",
			Message: fmt.Sprintf("%d lost revisions or payloads have content that is neither in the cache nor in the bucket", r.incomplete),
		}
	}
	return r.report, err
}

// resender is one Resend under way.
type resender struct {
	cache      *Cache
	store      objectstore.Store
	report     *ResendReport
	incomplete int64
}

// resend sends what the replica in a directory has, and then removes it unless it is still of use.
func (r *resender) resend(ctx context.Context, dir string) error {
	for attempt := 1; ; attempt++ {
		began := time.Now() //nolint:forbidigo // how long it takes, whatever the time is
		s, err := standingOf(ctx, r.store, dir)
		if provesNothing(err) {
			return nil
		}
		if err != nil {
			return err
		}
		stays := dir == r.cache.tables() || isOtherCopy(dir) && !s.lost() && !s.forgot
		if s.lost() || s.forgot {
			stays, err = r.send(ctx, dir, s)
		}
		overtaken := errors.Is(err, ErrDiverged) || errors.Is(err, ErrBehind)
		switch {
		case overtaken && attempt < maxRescues:
			_ = leaseForRetry(ctx, r.store, time.Since(began)) // it may come first without
			continue
		case overtaken:
			return errors.New("other writers came first every time; repair again while they are idle")
		case err != nil || stays:
			return err
		}
		return os.RemoveAll(dir)
	}
}

func (r *resender) send(ctx context.Context, dir string, s standing) (stays bool, _ error) {
	err := withContent(ctx, r.store, replicaIn(dir), func(lost *stardust.DB) error {
		onlyAdds, err := rescue.OnlyAdds(lost, s.common)
		if err != nil {
			return err
		}
		if s.ahead && !s.forgot && onlyAdds { // so they can keep their revisions
			pushed, err := Push(ctx, lost, r.store, &PushOptions{unaudited: true, together: true})
			r.report.Commits += pushed.Transactions
			stays = dir == r.cache.tables()
			if !hasCode(err, stardust.CodeForgotten) {
				return err
			}
		}
		incomplete, err := r.rescue(ctx, lost, s)
		stays = incomplete > 0
		if !isOtherCopy(dir) { // whose content is on that copy
			r.incomplete += incomplete
		}
		return err
	})
	return stays, err
}

// rescue adds the lost commits to a temporary replica of the bucket, and pushes that.
func (r *resender) rescue(ctx context.Context, lost *stardust.DB, s standing) (incomplete int64, _ error) {
	work := filepath.Join(r.cache.dir(), "rescue")
	if err := errors.Join(os.RemoveAll(work), os.Mkdir(work, 0o700)); err != nil {
		return 0, err
	}
	defer os.RemoveAll(work)
	if _, err := Clone(ctx, r.store, replicaIn(work), &PullOptions{Keep: KeepRead}); err != nil {
		return 0, err
	}
	db, err := stardust.Open(replicaIn(work), cachedOptions(stardust.Options{Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}}, r.store))
	if err != nil {
		return 0, err
	}
	defer db.Close()
	done, err := rescue.Commits(ctx, lost, db, s.common, !s.inexact)
	if err != nil {
		return 0, err
	}
	unnamed, _, err := splitOwn(ctx, lost, s.own)
	if err != nil {
		return 0, err
	}
	missing, err := replay.Payloads(ctx, lost, db, unnamed)
	if err != nil {
		return 0, err
	}
	_, err = Push(ctx, db, r.store, &PushOptions{unaudited: true, together: true})
	if err != nil {
		return 0, err
	}
	all := r.report
	all.Commits += done.States
	all.Replayed = all.Replayed || done.States > 0
	all.Conflicts = append(all.Conflicts, done.Conflicts...)
	all.Unsure = append(all.Unsure, done.Unsure...)
	all.UnlistedPurge = all.UnlistedPurge || done.UnlistedPurge
	all.PatternPurge = all.PatternPurge || done.PatternPurge
	all.Forgotten = append(all.Forgotten, done.Forgotten...)
	all.Purged = append(all.Purged, done.Purged...)
	all.Policies = append(all.Policies, done.Policies...)
	return done.Incomplete + int64(len(missing)), nil
}

// withContent calls fn with a partial file that has a bucket's keys, and reads what it lacks from there.
func withContent(ctx context.Context, store objectstore.Store, path string, fn func(*stardust.DB) error) error {
	options := stardust.Options{ReadOnly: true, Plugins: stardust.Plugins{Objects: &stardust.ObjectsPlugin{}}}
	db, err := stardust.Open(path, cachedOptions(options, store))
	if err != nil {
		return err
	}
	defer db.Close()
	content, err := storeSource{store}.fetch(ctx, db)
	if err != nil {
		return err
	}
	defer content.Close()
	return fn(db)
}
