package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/cachedir"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// ErrLostCommits means that a [Cache] has commits that were once in the bucket, and are missing there now.
var ErrLostCommits = errors.New("the bucket lacks commits that it had before, as if it was restored from an older copy")

// errUnusableReplica means that a cached replica is missing or damaged, does not end where the bucket's log does,
// or is too old to be compared with that log.
var errUnusableReplica = errors.New("the replica in the cache cannot be used")

// replicaStatus is the result of comparing a cached replica with its bucket.
type replicaStatus struct {
	identity string
	// commonRevision is the last revision that both the replica and the bucket have. lastRevision is the replica's latest revision.
	commonRevision, lastRevision int64
	// isAhead is true if the bucket has nothing that the replica lacks. hasExtraForgets is true if, in addition,
	// the replica has had more forgets than the bucket.
	isAhead, hasExtraForgets bool
	// isCommonRevisionInexact and mayBeBehind are copied from the [DivergedError], if the two have diverged.
	isCommonRevisionInexact, mayBeBehind bool
	// localOnlyPayloads lists the payloads that the replica has and the bucket lacks.
	localOnlyPayloads []stardust.Digest
}

// hasDataMissingFromBucket reports whether the replica has commits or payloads that the bucket lacks.
func (s replicaStatus) hasDataMissingFromBucket() bool {
	return s.commonRevision < s.lastRevision || len(s.localOnlyPayloads) > 0
}

// lostCommitsError returns an ErrLostCommits that describes what only the replica has.
func (s replicaStatus) lostCommitsError() error {
	if s.commonRevision == s.lastRevision {
		return fmt.Errorf("%w: the cache has the payload %v, which has no name", ErrLostCommits, s.localOnlyPayloads[0])
	}
	return fmt.Errorf("%w: the cache has those after revision %d, up to %d", ErrLostCommits, s.commonRevision, s.lastRevision)
}

// compareCachedReplica opens a replica and compares it with the bucket. It returns ErrOtherDatabase,
// errUnusableReplica, or the bucket's error.
func compareCachedReplica(ctx context.Context, store objectstore.Store, r cachedir.Replica) (replicaStatus, error) {
	db, err := openToRead(r, store)
	if isKeyError(err) || status.HasCode(err, stardust.CodeNotEncrypted) {
		return replicaStatus{}, ErrOtherDatabase
	}
	if err != nil {
		return replicaStatus{}, errUnusableReplica
	}
	defer db.Close()
	s, err := compareLiveReplica(ctx, store, newFileDatabase(db))
	// Deleted tombstones are no evidence of lost commits. But a replica that was set aside as lost, while the
	// tombstones existed, still counts as lost.
	unproven := s.mayBeBehind && r.Kind != cachedir.Lost
	if unproven || errors.Is(err, stardust.StatusEvaluationFailed) {
		return replicaStatus{}, errUnusableReplica
	}
	return s, err
}

func isKeyError(err error) bool {
	return status.HasCode(err, stardust.CodeKeyRequired) || status.HasCode(err, stardust.CodeWrongKey)
}

// compareLiveReplica compares an open replica with the bucket. All of the replica's commits must once have been in
// the bucket.
func compareLiveReplica(ctx context.Context, store objectstore.Store, file database) (replicaStatus, error) {
	had, err := file.Position(ctx) // read before the log's head, since a writer may advance both
	if err != nil {
		return replicaStatus{}, err
	}
	b, err := bucket.Open(ctx, store)
	if err == nil {
		err = b.CheckOrigin(ctx, file)
	}
	if err != nil {
		return replicaStatus{}, err
	}
	var r *bucketComparison
	err = b.RetryOnGCRace(func() (err error) {
		r, err = compareWithBucket(ctx, file, b)
		return err
	})
	s := replicaStatus{identity: b.Identity.String(), lastRevision: had.Transaction}
	diverged, isDiverged := errors.AsType[*DivergedError](err)
	if isDiverged {
		s.commonRevision = diverged.Revision // equals s.lastRevision if the two differ only in unreferenced payloads
		s.isCommonRevisionInexact, s.mayBeBehind = diverged.isCommonRevisionInexact, diverged.mayBeBehind
		s.localOnlyPayloads = diverged.payloads()
		return s, nil
	}
	if err != nil {
		return replicaStatus{}, err
	}
	s.commonRevision = min(r.LogEnd.Transaction, had.Transaction)
	s.isAhead = r.Order == lineage.Ahead
	s.hasExtraForgets = s.isAhead && had.Forgets > r.LogEnd.Forgets
	if s.isAhead {
		err = replica.PayloadsOf(ctx, file, r.LogEnd.Payload, had.Payload).Each(func(p *replica.Payload) error {
			s.localOnlyPayloads = append(s.localOnlyPayloads, p.Digest)
			return nil
		})
	}
	return s, err
}

// isIncomparable reports whether an error of compareCachedReplica means that the replica cannot be compared with
// the bucket.
func isIncomparable(err error) bool {
	return errors.Is(err, errUnusableReplica) || errors.Is(err, ErrOtherDatabase) || errors.Is(err, ErrDamaged) || errors.Is(err, ErrNoDatabase)
}

// replicaWithLostCommits is a replica with commits that the bucket has lost.
type replicaWithLostCommits struct {
	cachedir.Replica
	replicaStatus
}

// findLostReplicas returns the cache's replicas that have commits which the bucket has lost. It skips the replicas
// of other copies of the bucket. c may be nil.
func (c *Cache) findLostReplicas(ctx context.Context, store objectstore.Store) (found []replicaWithLostCommits, _ error) {
	for _, r := range c.allReplicas() {
		isCovered := slices.ContainsFunc(found, func(lost replicaWithLostCommits) bool { return lost.IsOver(r) })
		if r.Kind == cachedir.OtherCopy || isCovered {
			continue
		}
		s, err := compareCachedReplica(ctx, store, r)
		if err != nil && !isIncomparable(err) {
			return nil, err
		}
		if s.hasDataMissingFromBucket() {
			found = append(found, replicaWithLostCommits{r, s})
		}
	}
	return found, nil
}

// stillHasLostCommits reports whether a replica of the database that was set aside still has commits that the bucket lacks.
// It deletes those whose commits the bucket has again, as after another machine's repair.
func (c *Cache) stillHasLostCommits(ctx context.Context, store objectstore.Store, identity string) (lost bool) {
	aside := ofDatabase(c.location().Replicas(cachedir.Lost), identity)
	if len(aside) == 0 {
		return false
	}
	unlock, isLocked := c.location().TryLock(ctx)
	defer unlock()
	for _, r := range aside {
		s, err := compareCachedReplica(ctx, store, r)
		if exists(r.Dir) && (!isLocked || err != nil || s.hasDataMissingFromBucket() || r.Remove() != nil) {
			lost = true
		}
	}
	return lost
}

// ofDatabase returns those of the replicas whose names have an identity. It overwrites all.
func ofDatabase(all []cachedir.Replica, identity string) []cachedir.Replica {
	return slices.DeleteFunc(all, func(r cachedir.Replica) bool { return r.Identity != identity })
}

// GiveUp discards the commits that the cache has and the bucket has lost. It returns the errors of
// reading the log and of removing files.
func (c *Cache) GiveUp(ctx context.Context, store objectstore.Store) error {
	return c.eachReplica(ctx, func(r cachedir.Replica) error {
		s, err := compareCachedReplica(ctx, store, r)
		switch {
		case s.hasDataMissingFromBucket(), s.hasExtraForgets, r.IsSetAside():
			return r.Remove()
		case isIncomparable(err):
			return nil
		}
		return err
	})
}

// eachReplica calls fn with each replica, while it holds the cache's lock.
func (c *Cache) eachReplica(ctx context.Context, fn func(cachedir.Replica) error) error {
	if !c.HasReplicas() {
		return nil
	}
	unlock, err := c.location().Lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	for _, r := range c.allReplicas() {
		if err := fn(r); err != nil {
			return err
		}
	}
	return nil
}
