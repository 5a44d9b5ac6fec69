package bucketdb

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/history/replay"
	"github.com/stardustdb/stardust/objectstore"
)

// ErrLostCommits says that a [Cache] has commits that were in the bucket, and are not now.
var ErrLostCommits = errors.New("the bucket lacks commits that it had before, as if it was restored from an older copy")

// errUnusable says that a cached replica is missing or damaged, or does not end where the log does.
var errUnusable = errors.New("the replica in the cache cannot be used")

// lostPrefix, followed by the database's identity, begins the directory of a replica that was set aside.
const lostPrefix = "lost-"

// setAside returns those directories. An empty identity means every database.
func (c *Cache) setAside(identity string) (dirs []string) {
	entries, _ := os.ReadDir(c.dir()) // what is missing has none
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), lostPrefix+identity) {
			dirs = append(dirs, filepath.Join(c.dir(), entry.Name()))
		}
	}
	return dirs
}

// replicas returns the directories of all replicas. c may be nil.
func (c *Cache) replicas() []string {
	if c == nil || c.Dir == "" {
		return nil
	}
	if c.File() == "" {
		return c.setAside("")
	}
	return append([]string{c.tables()}, c.setAside("")...)
}

// compareCached returns nil if a bucket has all commits of the replica in a directory. Otherwise it
// returns ErrLostCommits, ErrOtherDatabase, errUnusable, or the bucket's error.
func compareCached(ctx context.Context, store objectstore.Store, dir string) error {
	db, err := stardust.Open(replicaIn(dir), cachedOptions(stardust.Options{ReadOnly: true}, store))
	if isKeyError(err) || hasCode(err, stardust.CodeNotEncrypted) {
		return ErrOtherDatabase
	}
	if err != nil {
		return errUnusable
	}
	defer db.Close()
	err = findLost(ctx, store, rowsOfFile(db))
	if errors.Is(err, stardust.StatusEvaluationFailed) {
		return errUnusable
	}
	return err
}

func isKeyError(err error) bool {
	return hasCode(err, stardust.CodeKeyRequired) || hasCode(err, stardust.CodeWrongKey)
}

// findLost returns ErrLostCommits if a live replica has a commit that its bucket lacks.
func findLost(ctx context.Context, store objectstore.Store, file database) error {
	had, err := file.Position(ctx) // before the log's end, since a writer may move both
	if err != nil {
		return err
	}
	b, err := bucket.Open(ctx, store)
	if err == nil {
		err = b.CheckOrigin(ctx, file)
	}
	if err != nil {
		return err
	}
	var r *relation
	err = b.BesideGC(func() (err error) {
		r, err = relate(ctx, file, b)
		return err
	})
	diverged, isDiverged := errors.AsType[*DivergedError](err)
	switch {
	case isDiverged && diverged.Revision < had.Transaction:
		return lostBetween(diverged.Revision, had.Transaction)
	case isDiverged:
		return nil // only in content without a name
	case err == nil && r.End.Transaction < had.Transaction:
		return lostBetween(r.End.Transaction, had.Transaction)
	}
	return err
}

func lostBetween(common, last int64) error {
	return fmt.Errorf("%w: this machine's cache has those after revision %d, up to %d", ErrLostCommits, common, last)
}

// provesNothing reports whether an error of compareCached says that the two cannot be compared.
func provesNothing(err error) bool {
	return errors.Is(err, errUnusable) || errors.Is(err, ErrOtherDatabase) || errors.Is(err, ErrDamaged) || errors.Is(err, ErrNoDatabase)
}

// lost returns an ErrLostCommits for each replica that has some. c may be nil.
func (c *Cache) lost(ctx context.Context, store objectstore.Store) (found []error, _ error) {
	for _, dir := range c.replicas() {
		err := compareCached(ctx, store, dir)
		if errors.Is(err, ErrLostCommits) {
			found = append(found, err)
		} else if err != nil && !provesNothing(err) {
			return nil, err
		}
	}
	return found, nil
}

// ResendReport says what a [Cache.Resend] did.
type ResendReport struct {
	// Commits is how many were sent.
	Commits int64
	// Replayed says that they were repeated after newer ones, as by [Replay], with these conflicts.
	Replayed  bool
	Conflicts []replay.Conflict
}

// Resend sends the commits that the cache has and the bucket has lost. Their content comes from the
// cache, or from packs that outlasted their batches. A log that is damaged needs a [Repair] first.
//
// If a lost purge would erase newer files, it reports those conflicts with an error, and the next call
// goes ahead.
//
// It returns the errors of [Push] and [Replay]; the commits then stay in the cache. The report is never nil.
func (c *Cache) Resend(ctx context.Context, store objectstore.Store) (*ResendReport, error) {
	report := new(ResendReport)
	return report, c.eachReplica(ctx, func(dir string) error {
		err := compareCached(ctx, store, dir)
		if errors.Is(err, ErrLostCommits) {
			err = report.resend(ctx, store, replicaIn(dir))
		} else if provesNothing(err) {
			return nil
		}
		if err != nil || dir == c.tables() {
			return err
		}
		return os.RemoveAll(dir)
	})
}

// GiveUp discards the commits that the cache has and the bucket has lost. It returns the errors of
// reading the log and of removing files.
func (c *Cache) GiveUp(ctx context.Context, store objectstore.Store) error {
	return c.eachReplica(ctx, func(dir string) error {
		err := compareCached(ctx, store, dir)
		switch {
		case errors.Is(err, ErrLostCommits), dir != c.tables():
			return os.RemoveAll(dir)
		case provesNothing(err):
			return nil
		}
		return err
	})
}

// eachReplica calls fn with the directory of each replica, and holds the lock meanwhile.
func (c *Cache) eachReplica(ctx context.Context, fn func(dir string) error) error {
	if len(c.replicas()) == 0 {
		return nil
	}
	turn, err := c.lock(ctx)
	if err != nil {
		return err
	}
	defer turn.Close()
	for _, dir := range c.replicas() {
		if err := fn(dir); err != nil {
			return err
		}
	}
	return nil
}

func (r *ResendReport) resend(ctx context.Context, store objectstore.Store, path string) error {
	err := r.push(ctx, store, path)
	if !errors.Is(err, ErrDiverged) {
		return err
	}
	done, err := Replay(ctx, path, store, &ReplayOptions{Database: cachedOptions(stardust.Options{}, store)})
	if err != nil {
		return err
	}
	if done.Replayed == nil {
		return r.push(ctx, store, path)
	}
	r.Replayed, r.Conflicts = true, append(r.Conflicts, done.Replayed.Conflicts...)
	if slices.ContainsFunc(done.Replayed.Conflicts, func(c replay.Conflict) bool { return c.Reason == replay.ReasonErased }) {
		return errors.New("a lost purge would erase newer files; export those to keep them, and repair again")
	}
	if err := r.push(ctx, store, path); err != nil {
		return err
	}
	return os.Remove(done.Original)
}

func (r *ResendReport) push(ctx context.Context, store objectstore.Store, path string) error {
	return withContent(ctx, store, path, func(db *stardust.DB) error {
		pushed, err := Push(ctx, db, store, &PushOptions{unaudited: true})
		r.Commits += pushed.Transactions
		return err
	})
}

// withContent calls fn with a partial file that has a bucket's keys, and reads what it lacks from there.
func withContent(ctx context.Context, store objectstore.Store, path string, fn func(*stardust.DB) error) error {
	db, err := stardust.Open(path, cachedOptions(stardust.Options{ReadOnly: true}, store))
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
