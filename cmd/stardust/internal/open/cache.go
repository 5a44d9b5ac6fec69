package open

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/clock"
	"github.com/stardustdb/stardust/objectstore"
)

// A command that is given a URL works on a replica in the user's cache.
//
//   - The replica never has a commit that the bucket lacks, since every write is live. So whatever is
//     wrong with it, it is simply made again.
//   - It holds all tables, and at most cachedContent of content.
//   - Commands take turns, by a lock, at bringing it up to date. Then one may write while others read.
//   - Damage is looked for before each use, since a command cannot take back its output. A stamp has
//     the checksum of the closed file. A writer removes the stamp, so a file that a killed writer
//     has left is checked in full.

const (
	// cachedContent bounds the content in a replica, in bytes.
	cachedContent = 64 << 20
	// lockPoll is how often a command that waits for the replica tries again.
	lockPoll = 50 * time.Millisecond
)

// ReplicasDir returns the directory with the replicas of all URLs.
func ReplicasDir() (string, error) {
	caches, err := os.UserCacheDir()
	return filepath.Join(caches, "stardust", "replicas"), err
}

func cacheDir(url string) (string, error) {
	all, err := ReplicasDir()
	name := sha256.Sum256([]byte(url))
	return filepath.Join(all, hex.EncodeToString(name[:16])), err
}

// makeCacheDir returns a directory for one URL that only the user can enter.
func makeCacheDir(url string) (string, error) {
	dir, err := cacheDir(url)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	return dir, os.Chmod(dir, 0o700)
}

// CachedFile returns the path of a URL's replica, or nothing if the cache has none.
func CachedFile(text string) string {
	at, err := FindPlace(text)
	if err != nil {
		return ""
	}
	url, err := at.Absolute()
	if err != nil {
		return ""
	}
	var c cachedReplica
	if c.dir, err = cacheDir(url); err != nil || !Exists(c.file()) {
		return ""
	}
	return c.file()
}

// cachedReplica is a lazy replica in a directory of its own.
type cachedReplica struct {
	opener *Opener
	store  objectstore.Store // unlocked
	url    string
	dir    string
}

// tables is the directory of the database and its side files.
func (c *cachedReplica) tables() string { return filepath.Join(c.dir, "tables") }

func (c *cachedReplica) file() string { return filepath.Join(c.tables(), "replica") }

// stamp has the checksum that the file had when it was last closed.
func (c *cachedReplica) stamp() string { return filepath.Join(c.tables(), "checksum") }

// options returns a command's options as they hold for the replica, which is never waited for.
func (c *cachedReplica) options(given *stardust.Options) *stardust.Options {
	options := *given
	options.MustExist, options.Guest, options.LockTimeout, options.Encryption = true, false, 0, nil
	if encrypted, ok := c.store.(*bucketdb.EncryptedStore); ok {
		options.Encryption = &stardust.Encryption{Like: encrypted}
	}
	return &options
}

// fullCache says what to do about a cache without room.
func fullCache(err error) error {
	dir, _ := ReplicasDir() // without one, the error names the temporary directory
	return fmt.Errorf("the cache in %s is full; make room there, or name another with XDG_CACHE_HOME: %s", ui.Quote(dir), ui.Explain(err))
}

// isFull reports whether a local disk is full, other than that of a store.
func isFull(err error) bool {
	full := hasCode(err, stardust.CodeNoSpace) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
	return full && !errors.Is(err, objectstore.ErrNoSpace)
}

func hasCode(err error, code string) bool {
	e, ok := errors.AsType[*stardust.Error](err)
	return ok && e.Code == code
}

// read opens the replica for reading. Content is read from the bucket, and not kept.
func (c *cachedReplica) read(ctx context.Context, db *Database) (err error) {
	if db.DB, err = c.open(ctx); err != nil {
		return err
	}
	db.ends = append(db.ends, db.DB.Close)
	content, err := bucketdb.Fetch(ctx, db.DB, func(context.Context) (objectstore.Store, error) { return c.store, nil }, nil)
	if err != nil {
		return err
	}
	db.ends = append(db.ends, func() error { content.Close(); return nil })
	return nil
}

// open brings the replica up to date, unless a writer keeps it so, and opens it for reading.
func (c *cachedReplica) open(ctx context.Context) (*stardust.DB, error) {
	turn, err := c.lock(ctx)
	if err != nil {
		return nil, err
	}
	defer turn.Close()
	err = c.refresh(ctx)
	if err == nil {
		err = c.seal()
	}
	if err != nil && !hasCode(err, stardust.CodeInUse) {
		return nil, err
	}
	return stardust.Open(c.file(), c.options(c.opener.Options(true)))
}

// write opens the replica live. It waits for another writer as long as for one of a file.
func (c *cachedReplica) write(ctx context.Context, db *Database, options *stardust.Options) error {
	waiting, stop := context.WithTimeout(ctx, options.LockTimeout)
	defer stop()
	live, err := c.openLive(ctx, options)
	for hasCode(err, stardust.CodeInUse) && clock.Sleep(waiting, lockPoll) == nil {
		live, err = c.openLive(ctx, options)
	}
	if hasCode(err, stardust.CodeInUse) && ctx.Err() == nil {
		return errors.New("another command on this machine is writing to it; --lock-timeout says how long to wait for that")
	}
	if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	db.DB = live.DB
	erase := erasePurges(context.WithoutCancel(ctx), live.DB)
	db.ends = append(db.ends, func() error {
		err := c.opener.audit(ctx, live)
		erase()
		c.closeLive(context.WithoutCancel(ctx), live)
		return err
	})
	return nil
}

func (c *cachedReplica) openLive(ctx context.Context, options *stardust.Options) (*bucketdb.DB, error) {
	turn, err := c.lock(ctx)
	if err != nil {
		return nil, err
	}
	defer turn.Close()
	if err := c.refresh(ctx); err != nil {
		return nil, err
	}
	log := c.opener.ServiceLogger()
	return bucketdb.Open(ctx, c.store, c.file(), &bucketdb.LiveOptions{
		Database: c.options(options), URL: c.url, Keep: cachedContent, Now: c.opener.Now,
		Problem: func(err error) { log.Warn("bucket", "error", err) },
	})
}

// closeLive closes the replica and stamps it. The bucket has every commit, so nothing that fails here
// is a loss, and the next command checks the file.
func (c *cachedReplica) closeLive(ctx context.Context, live *bucketdb.DB) {
	turn, err := c.lock(ctx)
	if err != nil {
		_ = live.Close()
		return
	}
	defer turn.Close()
	if live.Close() == nil {
		_ = c.seal()
	}
}

// erasePurges returns a function that compacts the replica if something was purged since this call.
// Other free space is simply used again.
func erasePurges(ctx context.Context, db *stardust.DB) (erase func()) {
	before, _ := db.LastPurge() // a failure shows in the command
	return func() {
		if now, err := db.LastPurge(); err == nil && now != before {
			_, _ = db.Compact(ctx, nil) // the purge itself has succeeded
		}
	}
}

// lock waits for the writer's lock of an empty database, which works wherever databases do.
func (c *cachedReplica) lock(ctx context.Context) (io.Closer, error) {
	path := filepath.Join(c.dir, "lock")
	const maxRaces = 20 // so that a cache that was deleted meanwhile is an error
	races := 0
	for replaced := false; ; {
		db, err := stardust.Open(path, nil)
		switch {
		case err == nil:
			return db, nil
		case hasCode(err, stardust.CodeInUse):
			if err := clock.Sleep(ctx, lockPoll); err != nil {
				return nil, err
			}
		case errors.Is(err, fs.ErrNotExist) && races < maxRaces: // another command is making it too
			races++
			if err := clock.Sleep(ctx, lockPoll); err != nil {
				return nil, err
			}
		case replaced || isFull(err):
			return nil, err
		default: // it is damaged, and so nobody holds it
			if replaced = true; os.Remove(path) != nil {
				return nil, err
			}
		}
	}
}

// refresh brings the replica up to date, or makes it anew, and leaves it without a stamp. It returns
// CodeInUse if a writer has it. The caller holds the lock.
func (c *cachedReplica) refresh(ctx context.Context) error {
	err := c.update(ctx)
	if err == nil || ctx.Err() != nil || objectstore.IsTransient(err) || hasCode(err, stardust.CodeInUse) || isFull(err) {
		return err
	}
	return c.remake(ctx)
}

// errStale says that the replica is damaged, or is ahead of the bucket.
var errStale = errors.New("the replica in the cache cannot be used")

// update pulls new commits.
func (c *cachedReplica) update(ctx context.Context) error {
	stamped, err := c.unseal()
	if err != nil {
		return err
	}
	db, err := stardust.Open(c.file(), c.options(c.opener.Options(false)))
	if err != nil {
		return err
	}
	if !stamped {
		if report, err := db.Check(ctx, nil); err != nil || report.Damaged > 0 {
			return errors.Join(errStale, err, db.Close())
		}
	}
	erase := erasePurges(ctx, db)
	report, err := bucketdb.Pull(ctx, db, c.store, &bucketdb.PullOptions{URL: c.url, Problem: c.opener.Problem})
	erase()
	if err == nil && report.Unpushed || errors.Is(err, bucketdb.ErrDiverged) {
		c.opener.Warn("warning: the bucket lacks commits that it had before, as if it was restored from an older copy")
		err = errStale
	}
	return errors.Join(err, db.Close())
}

// remake replaces the replica once the new one is whole: if the bucket is damaged, the old one may mend it.
func (c *cachedReplica) remake(ctx context.Context) error {
	next := filepath.Join(c.dir, "next")
	if err := errors.Join(os.RemoveAll(next), os.Mkdir(next, 0o700)); err != nil {
		return err
	}
	defer os.RemoveAll(next)
	options := &bucketdb.PullOptions{URL: c.url, Keep: cachedContent, Problem: c.opener.Problem}
	if _, err := bucketdb.Clone(ctx, c.store, filepath.Join(next, filepath.Base(c.file())), options); err != nil {
		return err
	}
	if err := os.RemoveAll(c.tables()); err != nil {
		return err
	}
	return os.Rename(next, c.tables())
}

func (c *cachedReplica) seal() error {
	sum, err := c.checksum()
	if err != nil {
		return err
	}
	return os.WriteFile(c.stamp(), []byte(sum), 0o600)
}

// unseal removes the stamp, and reports whether it vouches for the file.
func (c *cachedReplica) unseal() (bool, error) {
	want, err := os.ReadFile(c.stamp())
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	sum, err := c.checksum()
	if err != nil {
		return false, err
	}
	return sum == string(want), os.Remove(c.stamp())
}

func (c *cachedReplica) checksum() (string, error) {
	file, err := os.Open(c.file())
	if err != nil {
		return "", err
	}
	defer file.Close()
	sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	size, err := io.Copy(sum, file)
	return fmt.Sprintf("%d %x\n", size, sum.Sum(nil)), err
}
