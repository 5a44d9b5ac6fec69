package bucketdb

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb/internal/bucket"
	"github.com/stardustdb/stardust/bucketdb/internal/cachedir"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
	"github.com/stardustdb/stardust/objectstore"
)

// ErrWasEncrypted means that a write was refused because an unencrypted database has replaced an encrypted one at
// the URL. Without this check, whoever controls the store could turn encryption off.
var ErrWasEncrypted = errors.New("this machine knew the database there as encrypted, and now it is not; nothing was sent")

// encryptedMarkerPath returns the path of the marker file that records that the URL held an encrypted database. The
// usual spellings of a URL share one marker. It has a line for each endpoint concerned. Older releases leave it
// empty, which means all endpoints.
func (c *Cache) encryptedMarkerPath() string {
	base, query, _ := strings.Cut(c.URL, "?")
	base = cmp.Or(localfs.DirOf(base), strings.TrimRight(base, "/"))
	return filepath.Join(c.Dir, ".encrypted", hashToFileName(base+"?"+query))
}

// unencryptedAllowlistPath returns the path of the file that lists, one per line, the identities of the unencrypted
// databases that the user has accepted at the URL.
func (c *Cache) unencryptedAllowlistPath() string { return c.encryptedMarkerPath() + ".plain" }

// readLines returns the lines of a file, and whether the file could be read.
func readLines(path string) ([]string, bool) {
	text, err := os.ReadFile(path)
	return strings.Fields(string(text)), err == nil
}

// appendLines appends lines to a file, and creates the file if it is missing. Several processes may do so at once.
func appendLines(path string, lines ...string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	for _, line := range lines {
		_, failed := f.WriteString(line + "\n")
		err = cmp.Or(err, failed)
	}
	return errors.Join(err, f.Close())
}

// Observe records that the URL is encrypted, if store comes from [Encrypt] with a key. It returns ErrWasEncrypted
// if store is unencrypted although the URL is recorded as encrypted.
func (c *Cache) Observe(store objectstore.Store) error {
	if c.Dir == "" {
		return nil
	}
	endpoints, hasMarker := readLines(c.encryptedMarkerPath())
	listed := slices.Contains(endpoints, hashToFileName(c.Endpoint))
	// Failures to write the marker are ignored, so that a machine with an unwritable cache can still back up.
	switch {
	case isEncrypted(store) && !listed:
		_ = appendLines(c.encryptedMarkerPath(), hashToFileName(c.Endpoint))
	case isEncrypted(store):
	case listed, hasMarker && len(endpoints) == 0:
		return ErrWasEncrypted
	case !hasMarker && c.hasEncryptedFile():
		_ = appendLines(c.encryptedMarkerPath())
		return ErrWasEncrypted
	}
	return nil
}

// Admit is like [Cache.Observe], but does not return ErrWasEncrypted for a database that [Cache.AcceptPlain] has
// accepted.
func (c *Cache) Admit(ctx context.Context, store objectstore.Store) error {
	objection := c.Observe(store)
	accepted, _ := readLines(c.unencryptedAllowlistPath())
	if objection == nil || len(accepted) == 0 {
		return objection
	}
	b, err := bucket.Open(ctx, store)
	if err == nil && slices.Contains(accepted, b.Identity.String()) {
		return nil
	}
	return objection
}

// AcceptPlain makes [Cache.Admit] accept the unencrypted database that is now in store. That holds even if an
// encrypted database is at the URL in between, as when backup disks are rotated. It returns the errors of reading
// the store and of writing the cache.
func (c *Cache) AcceptPlain(ctx context.Context, store objectstore.Store) error {
	if c.Dir == "" {
		return nil
	}
	b, err := bucket.Open(ctx, store)
	if err != nil {
		return err
	}
	accepted, _ := readLines(c.unencryptedAllowlistPath())
	if slices.Contains(accepted, b.Identity.String()) {
		return nil
	}
	return appendLines(c.unencryptedAllowlistPath(), b.Identity.String())
}

// hasEncryptedFile reports whether an earlier release has left an encrypted replica. Some write no marker file, so
// this is then the only evidence that the URL was encrypted.
func (c *Cache) hasEncryptedFile() bool {
	return isEncryptedFile(replicaPathIn(c.location().Join(string(cachedir.Whole))))
}

func isEncryptedFile(path string) bool {
	if !exists(path) {
		return false
	}
	db, err := stardust.Open(path, &stardust.Options{ReadOnly: true})
	if err == nil {
		_ = db.Close() // nothing was written
	}
	return status.HasCode(err, stardust.CodeKeyRequired)
}

// AllowPlain deletes the cache's record that the URL was encrypted. It returns the errors of writing and removing
// files.
func (c *Cache) AllowPlain() error {
	if c.Dir == "" {
		return nil
	}
	endpoints, _ := readLines(c.encryptedMarkerPath())
	others := slices.DeleteFunc(endpoints, func(name string) bool { return name == hashToFileName(c.Endpoint) })
	if len(others) > 0 {
		return os.WriteFile(c.encryptedMarkerPath(), []byte(strings.Join(others, "\n")+"\n"), 0o600)
	}
	for _, r := range c.replicas(inService()...) {
		if !isEncryptedFile(r.Path()) {
			continue
		}
		if err := r.Remove(); err != nil {
			return err
		}
	}
	err := os.Remove(c.encryptedMarkerPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
