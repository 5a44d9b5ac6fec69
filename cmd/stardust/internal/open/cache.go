package open

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/internal/clock"
	"github.com/stardustdb/stardust/objectstore"
	filestore "github.com/stardustdb/stardust/objectstore/file"
)

// isBucket reports whether what was given in place of a file is a bucket's URL, or a directory
// with a database.
func isBucket(text string) bool {
	if info, err := os.Stat(text); err == nil {
		return info.IsDir() && Exists(filepath.Join(text, GenesisName))
	}
	scheme, _, found := strings.Cut(text, ":")
	return found && slices.Contains(Registry(filestore.Options{}).Schemes(), scheme)
}

// openBucket opens the database at a URL for reading, through a replica of its tables in the
// user's cache. Content is read from the bucket, and not kept.
func (o *Opener) openBucket(ctx context.Context, text string) (_ *Database, err error) {
	at, err := FindPlace(text)
	if err != nil {
		return nil, err
	}
	url, err := at.Absolute()
	if err != nil {
		return nil, err
	}
	store, end, err := o.openPrefix(ctx, at.Text, filestore.Options{MustExist: true}, CommandRetries)
	if err != nil {
		return nil, err
	}
	db := &Database{ends: []func() error{end}}
	defer func() {
		if err != nil {
			err = AboutStore(text, errors.Join(err, db.Close()))
		}
	}()
	if store, err = o.unlock(ctx, store, nil); err != nil {
		return nil, err
	}
	c := cachedReplica{opener: o, store: store}
	if c.dir, err = cacheDir(url); err != nil { // it only saves time
		if c.dir, err = os.MkdirTemp("", "stardust-"); err != nil {
			return nil, err
		}
		db.ends = append(db.ends, func() error { return os.RemoveAll(c.dir) })
	}
	if db.DB, err = c.open(ctx); err != nil {
		return nil, err
	}
	db.ends = append(db.ends, db.DB.Close)
	content, err := bucketdb.Fetch(ctx, db.DB, func(context.Context) (objectstore.Store, error) { return store, nil }, nil)
	if err != nil {
		return nil, err
	}
	db.ends = append(db.ends, func() error { content.Close(); return nil })
	return db, nil
}

// cacheDir returns a directory for one URL that only the user can enter.
func cacheDir(url string) (string, error) {
	caches, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	name := sha256.Sum256([]byte(url))
	dir := filepath.Join(caches, "stardust", "replicas", hex.EncodeToString(name[:16]))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	return dir, os.Chmod(dir, 0o700)
}

// cachedReplica is a lazy replica in a directory of its own.
type cachedReplica struct {
	opener *Opener
	store  objectstore.Store // unlocked
	dir    string
}

// tables is the directory of the database and its side files.
func (c *cachedReplica) tables() string { return filepath.Join(c.dir, "tables") }

func (c *cachedReplica) file() string { return filepath.Join(c.tables(), "replica") }

// stamp has the checksum that the file had after its last update.
func (c *cachedReplica) stamp() string { return filepath.Join(c.tables(), "checksum") }

func (c *cachedReplica) options(readOnly bool) *stardust.Options {
	options := c.opener.Options(readOnly)
	options.MustExist = true
	if encrypted, ok := c.store.(*bucketdb.EncryptedStore); ok {
		options.Encryption = &stardust.Encryption{Like: encrypted}
	}
	return options
}

// open brings the replica up to date, or makes it anew, and opens it for reading. Commands take
// turns at that, and then read side by side.
func (c *cachedReplica) open(ctx context.Context) (*stardust.DB, error) {
	turn, err := c.lock(ctx)
	if err != nil {
		return nil, err
	}
	defer turn.Close()
	if err := c.update(ctx); err != nil {
		if ctx.Err() != nil || objectstore.IsTransient(err) {
			return nil, err
		}
		if err := c.remake(ctx); err != nil {
			return nil, err
		}
	}
	return stardust.Open(c.file(), c.options(true))
}

// lock waits for the writer's lock of an empty database, which works wherever databases do.
func (c *cachedReplica) lock(ctx context.Context) (io.Closer, error) {
	path := filepath.Join(c.dir, "lock")
	for replaced := false; ; {
		db, err := stardust.Open(path, nil)
		failed, _ := errors.AsType[*stardust.Error](err)
		switch {
		case err == nil:
			return db, nil
		case failed != nil && failed.Code == stardust.CodeInUse:
			if err := clock.Sleep(ctx, 50*time.Millisecond); err != nil {
				return nil, err
			}
		case replaced:
			return nil, err
		default: // it is damaged, and so nobody holds it
			if replaced = true; os.Remove(path) != nil {
				return nil, err
			}
		}
	}
}

// errStale says that the replica is not what the last update left, or is ahead of the bucket.
var errStale = errors.New("the replica in the cache cannot be used")

// update pulls new commits. Damage is looked for first, since a command cannot take back its output.
func (c *cachedReplica) update(ctx context.Context) error {
	want, _ := os.ReadFile(c.stamp()) // a missing one matches nothing
	if sum, err := c.checksum(); err != nil || sum != string(want) {
		return errStale
	}
	db, err := stardust.Open(c.file(), c.options(false))
	if err != nil {
		return err
	}
	report, err := bucketdb.Pull(ctx, db, c.store, &bucketdb.PullOptions{Problem: c.opener.Problem})
	if err == nil && report.Unpushed {
		err = errStale
	}
	return errors.Join(err, db.Close(), c.seal())
}

func (c *cachedReplica) remake(ctx context.Context) error {
	if err := errors.Join(os.RemoveAll(c.tables()), os.Mkdir(c.tables(), 0o700)); err != nil {
		return err
	}
	if _, err := bucketdb.Clone(ctx, c.store, c.file(), &bucketdb.PullOptions{Keep: bucketdb.KeepRead, Problem: c.opener.Problem}); err != nil {
		return err
	}
	return c.seal()
}

func (c *cachedReplica) seal() error {
	sum, err := c.checksum()
	if err != nil {
		return err
	}
	return os.WriteFile(c.stamp(), []byte(sum), 0o600)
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
