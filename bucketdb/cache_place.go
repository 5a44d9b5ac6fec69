package bucketdb

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/bucketdb/internal/cachedir"
	"github.com/stardustdb/stardust/internal/base/system"
)

// This file says where a Cache has its replicas. Replicas need locks and shared memory that only
// the processes of one machine have in common, so they never lie where another machine may reach them.

// root returns the directory that has the replicas of all URLs.
func (c *Cache) root() string {
	switch {
	case c.fallbackRoot != "":
		return c.fallbackRoot
	case c.Dir == "" || system.IsLocalDisk(c.Dir):
		return c.Dir
	}
	return temporaryRoot()
}

// temporaryRoot returns the user's directory for replicas in the temporary directory. If that cannot be trusted, it
// returns a path beneath which nothing can be read or made.
func temporaryRoot() string {
	dir, err := system.MakeUserTempDir()
	if err != nil {
		return os.DevNull
	}
	return filepath.Join(dir, "replicas")
}

// location returns this cache's directory, which is named after its URL and its endpoint.
//
// Earlier releases name a directory after the URL as it was typed. Up to 0.12 they leave out the endpoint, and may note that in
// the directory. Such a directory stays in use, since it may have lost commits. If it notes no endpoint, all share it, which
// only costs time.
func (c *Cache) location() cachedir.Location {
	root := c.root()
	named := func(text string) cachedir.Location {
		return cachedir.Location(filepath.Join(root, hashToFileName(text)))
	}
	own, asTyped, inherited := named(c.plainURL()+"\x00"+c.Endpoint), named(c.URL+"\x00"+c.Endpoint), named(c.URL)
	switch {
	case exists(string(asTyped)):
		return asTyped
	case exists(string(own)) || !exists(string(inherited)):
		return own
	}
	endpoint, err := os.ReadFile(inherited.Join("endpoint"))
	if err == nil && string(endpoint) != hashToFileName(c.Endpoint) {
		return own
	}
	return inherited
}

// plainURL returns the URL without slashes at the end of its path.
func (c *Cache) plainURL() string {
	base, query, hasQuery := strings.Cut(c.URL, "?")
	if hasQuery {
		query = "?" + query
	}
	return strings.TrimRight(base, "/") + query
}

// allLocations returns the directories of all URLs on this machine.
func (c *Cache) allLocations() (all []cachedir.Location) {
	roots := []string{c.root(), c.Dir}
	if exists(system.UserTempDir()) {
		roots = append(roots, temporaryRoot())
	}
	slices.Sort(roots)
	for _, root := range slices.Compact(roots) {
		all = append(all, cachedir.LocationsIn(root)...)
	}
	return all
}

// makeDir creates the cache's directory, accessible only to the user, and reports whether it succeeded.
func (c *Cache) makeDir() bool {
	dir := string(c.location())
	return c.root() != "" && cachedir.DespiteDeletion(func() error { return cmp.Or(os.MkdirAll(dir, 0o700), os.Chmod(dir, 0o700)) }) == nil
}

// makeDirAnywhere is like makeDir, but falls back on the temporary directory. If isDisposable, no later process will find
// c.root, so the caller removes it.
func (c *Cache) makeDirAnywhere() (isDisposable bool, err error) {
	if c.makeDir() {
		return false, nil
	}
	if c.Dir != "" {
		c.fallbackRoot = temporaryRoot()
		if c.makeDir() {
			return false, nil
		}
	}
	if c.fallbackRoot, err = system.MkdirTemp("stardust-"); err != nil {
		return false, fmt.Errorf("no cache directory can be written (that is taken from XDG_CACHE_HOME or HOME), and %w", err)
	}
	return true, os.Mkdir(string(c.location()), 0o700)
}
