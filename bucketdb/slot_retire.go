package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucketformat"
	"github.com/stardustdb/stardust/bucketdb/internal/cachedir"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/bucketdb/internal/packcache"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/objectstore"
)

// A replica may be the last copy of commits that the bucket has lost. So none is deleted until the bucket is known to have all
// of its commits.

// comparedTogether is how many replicas are compared with the bucket at a time.
const comparedTogether = 8

// verdict says whether a replica may be deleted.
type verdict struct {
	cachedir.Replica
	isLastCopy bool
	// isOtherDatabase is true for a replica of a database that the URL no longer holds. It counts as a last copy.
	isOtherDatabase bool
	err             error // if not nil, nothing is known
}

// judge compares replicas with the bucket. current, if not nil, is a live replica, which may prove more quickly that the bucket
// has their commits.
func (s *slot) judge(ctx context.Context, current *stardust.DB, replicas []cachedir.Replica) []verdict {
	verdicts := make([]verdict, len(replicas))
	var group errgroup.Group
	group.SetLimit(comparedTogether)
	for i, r := range replicas {
		verdicts[i].Replica = r
		group.Go(func() error {
			if current == nil || !s.isEarlierState(ctx, r, current) {
				verdicts[i].compare(ctx, s.bucket.Store)
			}
			return nil
		})
	}
	_ = group.Wait() // the verdicts have the errors
	return verdicts
}

func (v *verdict) compare(ctx context.Context, store objectstore.Store) {
	compared, err := compareCachedReplica(ctx, store, v.Replica)
	v.isOtherDatabase = errors.Is(err, ErrOtherDatabase)
	v.isLastCopy = v.isOtherDatabase || compared.hasDataMissingFromBucket()
	if !v.isLastCopy && !errors.Is(err, errUnusableReplica) {
		v.err = err
	}
}

// isEarlierState reports whether current is known to have been in the state of replica r.
func (s *slot) isEarlierState(ctx context.Context, r cachedir.Replica, current *stardust.DB) bool {
	db, err := openToRead(r, s.bucket.Store)
	if err != nil {
		return false
	}
	defer db.Close()
	earlier, errEarlier := lineage.AsLog(ctx, newFileDatabase(db))
	at, errAt := newFileDatabase(current).Position(ctx)
	if errEarlier != nil || errAt != nil || r.Identity != s.identity {
		return false
	}
	had, _ := lineage.HadTip(ctx, newFileDatabase(current), at, earlier.Head())
	return had
}

// retire deletes those of the replicas that are idle. It sets aside, as a kind, those that may be the last copy of something.
// current is as for judge.
func (s *slot) retire(ctx context.Context, current *stardust.DB, replicas []cachedir.Replica, as cachedir.Kind) error {
	var idle, aside []cachedir.Replica
	for _, r := range replicas {
		if unlock, err := r.TryLock(); err == nil {
			defer unlock()
			idle = append(idle, r)
		}
	}
	warn := sync.OnceFunc(func() {
		s.warn(fmt.Errorf("the URL holds another database than when this machine last used it; the cache may have the last copy of that one, so it stays in %s until you delete it",
			s.place.Join(string(as)+"-*")))
	})
	for _, v := range s.judge(ctx, current, idle) {
		if v.err != nil {
			return v.err
		}
		if !v.isLastCopy || slices.ContainsFunc(aside, func(r cachedir.Replica) bool { return r.IsOver(v.Replica) }) {
			_ = v.Remove() // what stays is deleted later
			continue
		}
		if v.isOtherDatabase {
			warn()
		}
		keepContent(v.Replica)
		moved, err := v.SetAside(as, s.identityOf(ctx, v.Replica))
		if err != nil && exists(v.Dir) {
			return err
		}
		aside = append(aside, moved)
	}
	return nil
}

// keepContent keeps the cached content for a replica that may be the last copy of some commits.
func keepContent(r cachedir.Replica) {
	packcache.Link(r.Location().Content(r.Identity), r.OwnContent())
}

// identityOf returns the identity of a replica's database, or nothing if the replica does not open with the bucket's keys.
func (s *slot) identityOf(ctx context.Context, r cachedir.Replica) string {
	if r.Identity != "" {
		return r.Identity
	}
	db, err := openToRead(r, s.bucket.Store)
	if err != nil {
		return ""
	}
	defer db.Close()
	origin, _, err := (*core.DB)(db).Replica().Origin(ctx)
	if err != nil {
		return ""
	}
	return bucketformat.Identity(origin.Identity).String()
}

// outdated returns the bases and slots that no open will take again.
func (s *slot) outdated() []cachedir.Replica {
	newest := s.newestBase()
	return slices.DeleteFunc(s.replicas(cachedir.Slot, cachedir.Base), func(r cachedir.Replica) bool {
		return newest.Dir == "" || r == newest || r == s.own || r.Kind == cachedir.Slot && isWorthKeeping(r, newest)
	})
}
