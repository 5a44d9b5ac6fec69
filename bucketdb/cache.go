package bucketdb

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/clock"
	"github.com/stardustdb/stardust/internal/base/newfile"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
	"github.com/stardustdb/stardust/objectstore"
)

const (
	// cachedContent bounds the content in a cached replica, in bytes.
	cachedContent = 64 << 20
	// lockPoll is how often a process that waits for that replica tries again.
	lockPoll = 50 * time.Millisecond
)

// Cache is what a machine remembers of one URL: a replica for [OpenReplica], whether the database was
// encrypted, and commits that the bucket has lost. Any number of processes may use it at once.
//
// The replica has all tables and up to 64 MiB of content. Every write to it is live, so it is made again
// if anything is wrong with it. But one with commits that the bucket has lost may be their last copy. It
// is set aside until [Cache.Resend] or [Cache.GiveUp], or until the bucket comes back to it, as when disks take turns.
type Cache struct {
	// Dir is the directory for all URLs. It is made if it is missing. If it is empty, nothing is remembered.
	Dir string
	URL string
	// Endpoint tells apart the servers that one URL leads to in different environments; see [EndpointOf].
	Endpoint string
}

// EndpointOf returns what a store's name says about its server. That is nothing for a directory, or a
// provider's default server. It makes no request.
func EndpointOf(store objectstore.Store) string {
	name := store.String()
	if strings.HasPrefix(name, "file:") {
		return ""
	}
	_, parameters, _ := strings.Cut(name, "?")
	return parameters
}

func nameOf(url string) string {
	sum := sha256.Sum256([]byte(url))
	return hex.EncodeToString(sum[:16])
}

// dir returns the cache's directory. The first endpoint of a URL has the one that is named after the URL
// alone, which is where earlier releases look. Each other endpoint has one of its own.
func (c *Cache) dir() string {
	owner, err := os.ReadFile(c.ownerPath())
	if exists(c.ownDir()) || err == nil && string(owner) != nameOf(c.Endpoint) {
		return c.ownDir()
	}
	return filepath.Dir(c.ownerPath())
}

func (c *Cache) ownDir() string    { return filepath.Join(c.Dir, nameOf(c.URL+"\x00"+c.Endpoint)) }
func (c *Cache) ownerPath() string { return filepath.Join(c.Dir, nameOf(c.URL), "endpoint") }

// claim settles which directory is this endpoint's. It leaves a replica from an earlier release to
// the endpoint that has its database. If that fails, endpoints share a directory, which only costs time.
func (c *Cache) claim(ctx context.Context, store objectstore.Store) {
	if c.dir() == c.ownDir() || exists(c.ownerPath()) {
		return
	}
	_, err := standingOf(ctx, store, c.tables())
	if errors.Is(err, ErrOtherDatabase) {
		_ = os.Mkdir(c.ownDir(), 0o700)
		return
	}
	if err != nil && !provesNothing(err) {
		return
	}
	draft := c.ownerPath() + rand.Text()
	defer os.Remove(draft)
	if os.WriteFile(draft, []byte(nameOf(c.Endpoint)), 0o600) == nil {
		_ = newfile.Name(draft, c.ownerPath()) // unless another endpoint was first
	}
}

// tables is the directory of the replica and its side files.
func (c *Cache) tables() string { return filepath.Join(c.dir(), "tables") }

func replicaIn(dir string) string { return filepath.Join(dir, "replica") }

// File returns the path of the replica, or nothing if there is none. Others may open it for reading.
func (c *Cache) File() string {
	if c.Dir == "" || !exists(replicaIn(c.tables())) {
		return ""
	}
	return replicaIn(c.tables())
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// makeDir makes the URL's directory, which only the user can enter, and reports whether that worked.
func (c *Cache) makeDir() bool {
	return c.Dir != "" && os.MkdirAll(c.dir(), 0o700) == nil && os.Chmod(c.dir(), 0o700) == nil
}

// cachedOptions returns the options of a cached replica, which has its bucket's keys and is never waited for.
func cachedOptions(options stardust.Options, store objectstore.Store) *stardust.Options {
	options.MustExist, options.Guest, options.LockTimeout, options.Encryption = true, false, 0, nil
	encrypted, ok := store.(*EncryptedStore)
	if ok {
		options.Encryption = &stardust.Encryption{Like: encrypted}
	}
	return &options
}

// A stamp has the size, times and inode with which the replica was last closed. A replica without a
// matching one, as a killed writer leaves it, is checked in full before it is used.
func (c *Cache) stampPath() string { return filepath.Join(c.tables(), "checksum") }

// state returns what a stamp would say now, or nothing.
func (c *Cache) state() string {
	info, err := os.Stat(replicaIn(c.tables()))
	if err != nil {
		return ""
	}
	s := localfs.StatOf(info)
	return fmt.Sprintln(s.Size, s.MTime.UnixNano(), s.CTime, s.Inode)
}

func (c *Cache) stamp() {
	_ = os.WriteFile(c.stampPath(), []byte(c.state()), 0o600) // or else the replica is checked
}

// unstamp removes the stamp, and reports whether it vouched for the replica.
func (c *Cache) unstamp() bool {
	stamp, err := os.ReadFile(c.stampPath())
	return err == nil && os.Remove(c.stampPath()) == nil && string(stamp) == c.state()
}

// remake replaces the replica once the new one is whole: if the bucket is damaged, the old one may
// mend it. The caller holds the lock.
func (c *Cache) remake(ctx context.Context, store objectstore.Store, o *ReplicaOptions) error {
	next := filepath.Join(c.dir(), "next")
	if err := errors.Join(os.RemoveAll(next), os.Mkdir(next, 0o700)); err != nil {
		return err
	}
	defer os.RemoveAll(next)
	if _, err := Clone(ctx, store, replicaIn(next), &PullOptions{URL: c.URL, Keep: cachedContent, Problem: o.Problem, cached: true}); err != nil {
		return err
	}
	if err := c.retire(ctx, store, lostPrefix, o.Warning); err != nil {
		return err
	}
	return os.Rename(next, c.tables())
}

// lock waits for the writer's lock of an empty database, which works wherever databases do.
func (c *Cache) lock(ctx context.Context) (io.Closer, error) {
	path := filepath.Join(c.dir(), "lock")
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
		case replaced || isDiskFull(err):
			return nil, err
		default: // it is damaged, and so nobody holds it
			replaced = true
			if os.Remove(path) != nil {
				return nil, err
			}
		}
	}
}

// isDiskFull reports whether a local disk is full, other than that of a store.
func isDiskFull(err error) bool {
	full := status.HasCause(err, stardust.CodeNoSpace) || system.IsFull(err)
	return full && !errors.Is(err, objectstore.ErrNoSpace)
}

func hasCode(err error, code string) bool {
	e, ok := errors.AsType[*stardust.Error](err)
	return ok && e.Code == code
}
