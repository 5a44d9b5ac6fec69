package bucketdb

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
	"github.com/stardustdb/stardust/objectstore"
)

// ErrWasEncrypted says that a write is refused, since a plain database has taken the place of an
// encrypted one. Otherwise whoever controls the store could turn encryption off.
var ErrWasEncrypted = errors.New("this machine knew the database there as encrypted, and now it is not; nothing was sent")

// markPath is the empty file that says that the URL was encrypted. The usual spellings of a URL share it.
func (c *Cache) markPath() string {
	place, query, _ := strings.Cut(c.URL, "?")
	place = cmp.Or(localfs.DirOf(place), strings.TrimRight(place, "/"))
	return filepath.Join(c.Dir, ".encrypted", nameOf(place+"?"+query))
}

// Observe remembers that the URL is encrypted, if its store comes from [Encrypt] with a key. If the
// store is plain and the URL is remembered as encrypted, it returns ErrWasEncrypted.
func (c *Cache) Observe(store objectstore.Store) error {
	if c.Dir == "" {
		return nil
	}
	_, unmarked := os.Stat(c.markPath())
	known := unmarked == nil || isEncrypted(store) || c.hasEncryptedFile()
	if known && unmarked != nil && os.MkdirAll(filepath.Dir(c.markPath()), 0o700) == nil {
		_ = os.WriteFile(c.markPath(), nil, 0o600) // a machine without a cache can still back up
	}
	if known && !isEncrypted(store) {
		return ErrWasEncrypted
	}
	return nil
}

// hasEncryptedFile reports whether the replica is encrypted. Some releases leave no other mark.
func (c *Cache) hasEncryptedFile() bool {
	if c.File() == "" {
		return false
	}
	db, err := stardust.Open(c.File(), &stardust.Options{ReadOnly: true})
	if err == nil {
		_ = db.Close() // it was only read
	}
	return hasCode(err, stardust.CodeKeyRequired)
}

// AllowPlain forgets that the URL was encrypted. It returns the errors of removing files.
func (c *Cache) AllowPlain() error {
	if c.Dir == "" {
		return nil
	}
	if c.hasEncryptedFile() {
		if err := os.RemoveAll(c.tables()); err != nil {
			return err
		}
	}
	return os.RemoveAll(c.markPath())
}
