package bucketdb

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/lineage"
	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/objectstore"
)

// ErrLostCommits says that a [Cache] has commits that were in the bucket, and are not now.
var ErrLostCommits = errors.New("the bucket lacks commits that it had before, as if it was restored from an older copy")

// errUnusable says that a cached replica is missing or damaged, does not end where the log does, or
// is too old to be compared with it.
var errUnusable = errors.New("the replica in the cache cannot be used")

// These, followed by the database's identity, begin the directory of a replica that was set aside.
const (
	// lostPrefix is for one with commits that the bucket has lost.
	lostPrefix = "lost-"
	// copyPrefix is for that of another copy of the bucket, as when disks take turns at one path. The two
	// cannot be told apart until the bucket comes back to a replica that was set aside.
	copyPrefix = "copy-"
)

// setAside returns the directories whose names have a prefix.
func (c *Cache) setAside(prefix string) (dirs []string) {
	entries, _ := os.ReadDir(c.dir()) // what is missing has none
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), prefix) {
			dirs = append(dirs, filepath.Join(c.dir(), entry.Name()))
		}
	}
	return dirs
}

func (c *Cache) allAside() []string { return append(c.setAside(lostPrefix), c.setAside(copyPrefix)...) }

func isOtherCopy(dir string) bool { return strings.HasPrefix(filepath.Base(dir), copyPrefix) }

// putAside renames the replica in use. The caller holds the lock.
func (c *Cache) putAside(prefix, identity string) error {
	return os.Rename(c.tables(), filepath.Join(c.dir(), prefix+identity+"-"+rand.Text()))
}

// replicas returns the directories of all replicas. c may be nil.
func (c *Cache) replicas() []string {
	if c == nil || c.Dir == "" {
		return nil
	}
	if c.File() == "" {
		return c.allAside()
	}
	return append([]string{c.tables()}, c.allAside()...)
}

// HasReplicas reports whether there is a replica, in use or set aside. c may be nil.
func (c *Cache) HasReplicas() bool { return len(c.replicas()) > 0 }

// standing is how a cached replica stands to its bucket.
type standing struct {
	identity string
	// common is the last revision that both have, and last the replica's own.
	common, last int64
	// ahead says that the bucket has nothing newer, and forgot that the replica has then forgotten more than it.
	ahead, forgot bool
	// inexact and mayBeBehind are those of a [DivergedError].
	inexact, mayBeBehind bool
	// own has the payloads that only the replica has.
	own []stardust.Digest
}

// lost reports whether the replica has commits or payloads that the bucket lacks.
func (s standing) lost() bool { return s.common < s.last || len(s.own) > 0 }

func (s standing) lostError() error {
	if s.common == s.last {
		return fmt.Errorf("%w: the cache has the payload %v, which has no name", ErrLostCommits, s.own[0])
	}
	return fmt.Errorf("%w: the cache has those after revision %d, up to %d", ErrLostCommits, s.common, s.last)
}

// standingOf compares the replica in a directory with a bucket. It returns ErrOtherDatabase, errUnusable, or the bucket's error.
func standingOf(ctx context.Context, store objectstore.Store, dir string) (standing, error) {
	db, err := stardust.Open(replicaIn(dir), cachedOptions(stardust.Options{ReadOnly: true}, store))
	if isKeyError(err) || hasCode(err, stardust.CodeNotEncrypted) {
		return standing{}, ErrOtherDatabase
	}
	if err != nil {
		return standing{}, errUnusable
	}
	defer db.Close()
	s, err := compareLive(ctx, store, rowsOfFile(db))
	// Deleted tombstones show no loss. But one that was seen while they were there is still a loss.
	unproven := s.mayBeBehind && !strings.HasPrefix(filepath.Base(dir), lostPrefix)
	if unproven || errors.Is(err, stardust.StatusEvaluationFailed) {
		return standing{}, errUnusable
	}
	return s, err
}

func isKeyError(err error) bool {
	return hasCode(err, stardust.CodeKeyRequired) || hasCode(err, stardust.CodeWrongKey)
}

// compareLive is standingOf for a replica whose commits were all in the bucket.
func compareLive(ctx context.Context, store objectstore.Store, file database) (standing, error) {
	had, err := file.Position(ctx) // before the log's end, since a writer may move both
	if err != nil {
		return standing{}, err
	}
	b, err := bucket.Open(ctx, store)
	if err == nil {
		err = b.CheckOrigin(ctx, file)
	}
	if err != nil {
		return standing{}, err
	}
	var r *relation
	err = b.BesideGC(func() (err error) {
		r, err = relate(ctx, file, b)
		return err
	})
	s := standing{identity: b.Identity.String(), last: had.Transaction}
	diverged, isDiverged := errors.AsType[*DivergedError](err)
	if isDiverged {
		s.common = diverged.Revision // or else they differ only in content without a name
		s.inexact, s.mayBeBehind = diverged.inexact, diverged.mayBeBehind
		s.own = diverged.payloads()
		return s, nil
	}
	if err != nil {
		return standing{}, err
	}
	s.common = min(r.End.Transaction, had.Transaction)
	s.ahead = r.Order == lineage.Ahead
	s.forgot = s.ahead && had.Forgets > r.End.Forgets
	if s.ahead {
		err = replica.PayloadsOf(ctx, file, r.End.Payload, had.Payload).Each(func(p *replica.Payload) error {
			s.own = append(s.own, p.Digest)
			return nil
		})
	}
	return s, err
}

// provesNothing reports whether an error of standingOf says that the two cannot be compared.
func provesNothing(err error) bool {
	return errors.Is(err, errUnusable) || errors.Is(err, ErrOtherDatabase) || errors.Is(err, ErrDamaged) || errors.Is(err, ErrNoDatabase)
}

// lostReplica is a replica with commits that the bucket has lost.
type lostReplica struct {
	dir string
	standing
}

// lost returns all such replicas, but not those of other copies. c may be nil.
func (c *Cache) lost(ctx context.Context, store objectstore.Store) (found []lostReplica, _ error) {
	for _, dir := range c.replicas() {
		if isOtherCopy(dir) {
			continue
		}
		s, err := standingOf(ctx, store, dir)
		if err != nil && !provesNothing(err) {
			return nil, err
		}
		if s.lost() {
			found = append(found, lostReplica{dir, s})
		}
	}
	return found, nil
}

// reuse puts a replica that was set aside in the place of the one in use, if the bucket has come back to
// it. It reports whether it did. The caller holds the lock.
func (c *Cache) reuse(ctx context.Context, store objectstore.Store, warn func(error)) (bool, error) {
	for _, dir := range c.allAside() {
		s, err := standingOf(ctx, store, dir)
		if err != nil || s.lost() || s.forgot {
			continue // making a new replica meets any error of the bucket
		}
		if !isOtherCopy(dir) {
			warn(errors.New("copies of the bucket seem to take turns at this URL, so this machine now keeps a replica for each"))
		}
		if err := c.retire(ctx, store, copyPrefix, warn); err != nil {
			return false, err
		}
		return true, os.Rename(dir, c.tables())
	}
	return false, nil
}

// retire removes the replica in use, or sets it aside if it has commits that the bucket lacks. The caller holds the lock.
func (c *Cache) retire(ctx context.Context, store objectstore.Store, prefix string, warn func(error)) error {
	s, err := standingOf(ctx, store, c.tables())
	switch {
	case s.lost():
		return c.putAside(prefix, s.identity)
	case errors.Is(err, ErrOtherDatabase):
		warn(errors.New("the URL holds another database than when this machine last used it"))
	case err != nil && !errors.Is(err, errUnusable):
		return err
	}
	return os.RemoveAll(c.tables())
}

// hasLost reports whether commits of a database are still set aside as lost. It removes the replicas whose commits the
// bucket has again, as after another machine's repair. The caller holds the lock.
func (c *Cache) hasLost(ctx context.Context, store objectstore.Store, identity string) (lost bool) {
	for _, dir := range c.setAside(lostPrefix + identity) {
		s, err := standingOf(ctx, store, dir)
		if err != nil || s.lost() || os.RemoveAll(dir) != nil {
			lost = true
		}
	}
	return lost
}

// GiveUp discards the commits that the cache has and the bucket has lost. It returns the errors of
// reading the log and of removing files.
func (c *Cache) GiveUp(ctx context.Context, store objectstore.Store) error {
	return c.eachReplica(ctx, func(dir string) error {
		s, err := standingOf(ctx, store, dir)
		switch {
		case s.lost(), s.forgot, dir != c.tables():
			return os.RemoveAll(dir)
		case provesNothing(err):
			return nil
		}
		return err
	})
}

// eachReplica calls fn with the directory of each replica, and holds the lock meanwhile.
func (c *Cache) eachReplica(ctx context.Context, fn func(dir string) error) error {
	if !c.HasReplicas() {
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
