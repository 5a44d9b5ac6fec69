package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/damage"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/container"
	"github.com/stardustdb/stardust/internal/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// A service that starts on less than the bucket has shows its users too little, and its first commit
// makes the file diverge. So Replicate keeps three rules:
//
//  1. A file is made only by a clone, which names it once it is complete. At a first start the bucket's
//     database begins first. So neither a failure nor a kill leaves a file that the next start would trust.
//  2. Only a file with commits starts without an answer of the bucket.
//  3. A file that is known to be behind does not start until it has caught up.

// Start says how [Replicate] has made the file ready. It is zero if the file was found up to date, or ahead.
type Start struct {
	// First reports that there was neither a file nor a database in the bucket.
	First bool
	// Cloned is the report of the clone that made the file, or nil.
	Cloned *Report
	// Pulled is the report of the pull with which the file caught up, or nil.
	Pulled *Report
	// Offline is why the file could not be compared with the bucket, or nil.
	Offline error
}

// answerTimeout is how long a file with commits waits for the first answers of its bucket.
const answerTimeout = 10 * time.Second

// prepare makes the file ready for the service.
func (r *replication) prepare(ctx context.Context) (start Start, err error) {
	_, err = os.Lstat(r.path)
	if errors.Is(err, fs.ErrNotExist) {
		err = r.inStore(ctx, nil, true, func(store objectstore.Store) error { return r.restore(ctx, store, &start) })
	} else {
		err = r.update(ctx, &start)
	}
	if err != nil {
		return start, err
	}
	return start, r.settle()
}

// restore makes the missing file.
func (r *replication) restore(ctx context.Context, store objectstore.Store, start *Start) error {
	b, err := openUnlessEmpty(ctx, store)
	start.First = b == nil
	if err == nil && start.First {
		err = r.begin(ctx, store)
	}
	if err != nil {
		return advise(err, pushRights)
	}
	if err := os.MkdirAll(filepath.Dir(r.path), 0o777); err != nil {
		return &stardust.Error{Status: stardust.StatusIO, Op: "clone", Err: err}
	}
	start.Cloned, err = Clone(ctx, store, r.path, r.pullOptions())
	return err
}

// begin creates the database of a first start.
func (r *replication) begin(ctx context.Context, store objectstore.Store) error {
	partial := r.path + cloneSuffix
	_, err := os.Lstat(partial)
	if err == nil {
		return fmt.Errorf("%w, but %s is an unfinished restore; check the URL, or move that file away to start empty", ErrNoDatabase, partial)
	}
	_, err = bucket.OpenOrCreate(ctx, store)
	return err
}

// openUnlessEmpty returns nil for a store that has no database, and no remains of one.
func openUnlessEmpty(ctx context.Context, store objectstore.Store) (*bucket.Bucket, error) {
	b, err := bucket.Open(ctx, store)
	if !errors.Is(err, ErrNoDatabase) {
		return b, err
	}
	for _, prefix := range []string{bucket.PackPrefix, bucket.SnapshotPrefix} {
		for meta, err := range store.List(ctx, &objectstore.ListOptions{Prefix: prefix}) {
			return nil, cmp.Or(err, damage.Errorf("%s has %q but no %q: somebody deleted it", store, meta.Path, bucket.GenesisPath))
		}
	}
	return nil, bucket.CheckUnused(ctx, store)
}

// update compares the file with the bucket, and pulls if it is behind.
func (r *replication) update(ctx context.Context, start *Start) error {
	db, err := r.open(true) // one that has diverged is not written to
	if err != nil {
		return err
	}
	behind, err := r.compare(ctx, db, start)
	err = cmp.Or(err, db.Close())
	if err != nil || !behind {
		return err
	}
	db, err = r.open(false)
	if err != nil {
		return fmt.Errorf("the file is behind the bucket, and cannot catch up: %w", err)
	}
	err = r.inStore(ctx, db, true, func(store objectstore.Store) (err error) {
		start.Pulled, err = Pull(ctx, db, store, r.pullOptions())
		return err
	})
	return cmp.Or(err, db.Close())
}

// compare reports whether the file is behind the bucket. In an outage it sets start.Offline, if the
// file can start without an answer.
func (r *replication) compare(ctx context.Context, db *stardust.DB, start *Start) (behind bool, err error) {
	local, err := db.Replica().Position(ctx)
	if err != nil {
		return false, err
	}
	hasCommits := local != replica.Position{}
	if hasCommits {
		err = r.briefly(ctx, db, openUnlessEmpty)
	}
	if err == nil {
		// This has no deadline: it may have to read a large state, and giving up would start a file that is behind.
		err = r.inStore(ctx, db, true, func(store objectstore.Store) error {
			b, err := openUnlessEmpty(ctx, store)
			if b == nil {
				return err
			}
			return b.BesideGC(func() error {
				relation, err := relate(ctx, rowsOfFile(db), b)
				behind = err == nil && relation.Order == lineage.Behind
				return err
			})
		})
	}
	if err != nil && ctx.Err() == nil && hasCommits && isOutage(err) {
		start.Offline = err
		return false, nil
	}
	return behind, advise(err, pushRights)
}

// checkRights refuses credentials with which nothing could be pushed. An outage is left to the pushes.
func (r *replication) checkRights(ctx context.Context, db *stardust.DB) error {
	err := r.briefly(ctx, db, bucket.OpenOrCreate)
	if err == nil || isOutage(err) {
		return ctx.Err()
	}
	return advise(err, pushRights)
}

// briefly tries to open the bucket, without waiting for an outage to end.
func (r *replication) briefly(ctx context.Context, db *stardust.DB, open func(context.Context, objectstore.Store) (*bucket.Bucket, error)) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	err := r.inStore(ctx, db, false, func(store objectstore.Store) error {
		_, err := open(ctx, store)
		return err
	})
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("no answer within %v", answerTimeout)
	}
	return err
}

// isOutage reports whether an error may pass by itself, and is no sign of a wrong setting.
func isOutage(err error) bool {
	for _, mistake := range []error{objectstore.ErrNoBucket, objectstore.ErrRedirected, ErrWasEncrypted} {
		if errors.Is(err, mistake) {
			return false
		}
	}
	return !lasting(err)
}

// settle opens the file once for writing, which puts aside a log that an earlier file of its name has
// left. Beside such a log a reader keeps all writers out, and the pushes read for as long as the service runs.
func (r *replication) settle() error {
	if container.HasWriter(r.path) {
		return nil
	}
	db, err := r.open(false)
	if errors.Is(err, container.ErrLocked) && container.HasWriter(r.path) {
		return nil
	}
	if err != nil {
		return err
	}
	return db.Close()
}

func (r *replication) pullOptions() *PullOptions {
	return &PullOptions{URL: r.options.Follow.Place, Progress: r.options.Progress, Problem: r.options.Follow.Problem}
}
