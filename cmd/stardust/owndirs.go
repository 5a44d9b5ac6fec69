package main

import (
	"path/filepath"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/internal/ignore"
)

// ownDirs returns the local directories in which a command's database lives, without links in their
// paths: its bucket, and the cache of replicas. As with a database's file, an import never stores
// them, and an export never changes them. places are further buckets of the database.
func ownDirs(e *env, file string, places ...string) (dirs []string) {
	if e.UsesBucket(file) {
		places = append(places, file)
		if cache, err := open.ReplicasDir(); err == nil {
			dirs = append(dirs, resolved(cache))
		}
	}
	for _, place := range append(places, e.Upstream) {
		if dir := open.LocalDir(place); dir != "" {
			dirs = append(dirs, resolved(dir))
		}
	}
	return dirs
}

// patternsFor returns a pattern for each of [ownDirs] that lies beneath a local directory.
func patternsFor(top string, dirs []string) (lines []string) {
	for _, dir := range dirs {
		below, err := filepath.Rel(resolved(top), dir)
		if err == nil && below != "." && filepath.IsLocal(below) {
			lines = append(lines, "/"+ignore.Literal(filepath.ToSlash(below)))
		}
	}
	return lines
}
