package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stardustdb/stardust/bucketdb/internal/batchlog"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
)

// servicePushes has what the pushes of a running [Replicate] do differently. Other pushes use a nil *servicePushes.
type servicePushes struct {
	now        func() time.Time
	isStopping bool // the service has ended

	leaseBatchNumber int64     // number of the last batch that was found to be a lease
	leaseSeenAt      time.Time // when that lease was first seen
}

// shouldSkipPush reports whether the file lacks only forgets of the log. Those need not stop a service that writes nothing.
func (p *servicePushes) shouldSkipPush(r *bucketComparison) bool {
	return p != nil && r.Order == lineage.Behind && r.Local.Transaction == r.LogEnd.Transaction && (r.NeedsReload || r.Local.Forgets != r.LogEnd.Forgets)
}

// errLeaseHeldElsewhere makes a push fail temporarily, while another machine holds a lease.
var errLeaseHeldElsewhere = errors.New("another machine is about to add its commits")

// checkNotLeased returns errLeaseHeldElsewhere while the head is an unexpired lease. Without this check, a machine
// that replays could never get its commits in while another machine pushes constantly.
func (p *servicePushes) checkNotLeased(head *batchlog.Batch) error {
	if p == nil || p.isStopping || head == nil || head.LeaseTerm() == 0 {
		return nil
	}
	if p.leaseBatchNumber != head.Number {
		p.leaseBatchNumber, p.leaseSeenAt = head.Number, p.now()
	}
	if p.now().Sub(p.leaseSeenAt).Abs() < head.LeaseTerm() {
		return errLeaseHeldElsewhere
	}
	return nil
}

// checkMayJoin refuses a file that is ahead of a bucket with which it has never synced, unless that has no commits.
// Such a bucket is usually a copy of an earlier state, made to take those commits back.
func checkMayJoin(ctx context.Context, db database, b *bucket.Bucket, r *bucketComparison) error {
	end := r.LogEnd.Transaction
	if end == 0 || r.Local.Transaction <= end || lineage.BookmarkOf(db, remoteIDOf(b)).RemoteID != 0 {
		return nil
	}
	origin, _, err := db.Origin(ctx)
	if err != nil || origin.Identity == b.Identity {
		return err
	}
	return &neverSyncedError{r.Local.Transaction, end}
}

// neverSyncedError is the refusal of checkMayJoin. It wraps ErrOtherDatabase.
type neverSyncedError struct{ localRevision, remoteRevision int64 }

func (e *neverSyncedError) Error() string {
	return fmt.Sprintf("the file has never synced with this database, and is ahead of it, at revision %d against %d; "+
		"check the URL, or move the file away, since a push would undo a rollback", e.localRevision, e.remoteRevision)
}

func (e *neverSyncedError) Unwrap() error { return ErrOtherDatabase }
