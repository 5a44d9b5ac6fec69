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
	"github.com/stardustdb/stardust/internal/transfer/localfs"
	"github.com/stardustdb/stardust/objectstore"
)

// ErrWasEncrypted says that a write is refused, since a plain database has taken the place of an
// encrypted one. Otherwise whoever controls the store could turn encryption off.
var ErrWasEncrypted = errors.New("this machine knew the database there as encrypted, and now it is not; nothing was sent")

// markPath is the file that says that the URL was encrypted. The usual spellings of a URL share it. It has
// a line for each endpoint at which that was so. An earlier release leaves it empty, which means all.
func (c *Cache) markPath() string {
	place, query, _ := strings.Cut(c.URL, "?")
	place = cmp.Or(localfs.DirOf(place), strings.TrimRight(place, "/"))
	return filepath.Join(c.Dir, ".encrypted", nameOf(place+"?"+query))
}

// consentPath is the file with a line for each plain database that the user has accepted at the URL.
func (c *Cache) consentPath() string { return c.markPath() + ".plain" }

// linesOf returns the lines of a file, and whether it can be read.
func linesOf(path string) ([]string, bool) {
	text, err := os.ReadFile(path)
	return strings.Fields(string(text)), err == nil
}

// addLine appends lines to a file, which it makes if it is missing. Several processes may do so at once.
func addLine(path string, lines ...string) error {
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

// Observe remembers that the URL is encrypted, if its store comes from [Encrypt] with a key. If the
// store is plain and the URL is remembered as encrypted, it returns ErrWasEncrypted.
func (c *Cache) Observe(store objectstore.Store) error {
	if c.Dir == "" {
		return nil
	}
	endpoints, marked := linesOf(c.markPath())
	listed := slices.Contains(endpoints, nameOf(c.Endpoint))
	// A machine that cannot write its cache can still back up, so failures to do that are ignored.
	switch {
	case isEncrypted(store) && !listed:
		_ = addLine(c.markPath(), nameOf(c.Endpoint))
	case isEncrypted(store):
	case listed, marked && len(endpoints) == 0:
		return ErrWasEncrypted
	case !marked && c.hasEncryptedFile():
		_ = addLine(c.markPath())
		return ErrWasEncrypted
	}
	return nil
}

// Admit is [Cache.Observe] that does not object to a database for which [Cache.AcceptPlain] was called.
func (c *Cache) Admit(ctx context.Context, store objectstore.Store) error {
	objection := c.Observe(store)
	accepted, _ := linesOf(c.consentPath())
	if objection == nil || len(accepted) == 0 {
		return objection
	}
	b, err := bucket.Open(ctx, store)
	if err == nil && slices.Contains(accepted, b.Identity.String()) {
		return nil
	}
	return objection
}

// AcceptPlain lets [Cache.Admit] accept the plain database that a store has, also after an encrypted one has been at
// the URL in between, as when disks take turns. It returns the errors of reading the store and of writing the cache.
func (c *Cache) AcceptPlain(ctx context.Context, store objectstore.Store) error {
	if c.Dir == "" {
		return nil
	}
	b, err := bucket.Open(ctx, store)
	if err != nil {
		return err
	}
	accepted, _ := linesOf(c.consentPath())
	if slices.Contains(accepted, b.Identity.String()) {
		return nil
	}
	return addLine(c.consentPath(), b.Identity.String())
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

// AllowPlain forgets that the URL was encrypted. It returns the errors of writing and removing files.
func (c *Cache) AllowPlain() error {
	if c.Dir == "" {
		return nil
	}
	endpoints, _ := linesOf(c.markPath())
	others := slices.DeleteFunc(endpoints, func(name string) bool { return name == nameOf(c.Endpoint) })
	if len(others) > 0 {
		return os.WriteFile(c.markPath(), []byte(strings.Join(others, "\n")+"\n"), 0o600)
	}
	if c.hasEncryptedFile() {
		if err := os.RemoveAll(c.tables()); err != nil {
			return err
		}
	}
	err := os.Remove(c.markPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
