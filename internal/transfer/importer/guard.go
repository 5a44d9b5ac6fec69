package importer

import (
	"cmp"
	"io/fs"
	"os"

	"github.com/stardustdb/stardust/internal/base/ignore"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/transfer"
)

// Guard looks for signs that an import would remove files by mistake.
type Guard struct {
	transfer.Guards
	// Options are those of the import. With ProtectOthers, the guard adds the directories of other hosts to
	// Options.Protected.
	Options       *Options
	ProtectOthers bool
	// Warn gets the objections that refuse nothing. With Strict, a directory that is shared with another host is refused.
	Warn   func(error)
	Strict bool
	// Host is this machine, and Jobs are the imports of all machines so far: first the series,
	// then all imports by where their directories are now.
	Host string
	Jobs []Job
	// Stored returns the tree's directory at a destination, or nil.
	Stored func(destination string) fs.FS
	// Written reports whether a file beneath a destination has a revision greater than after, and at most upTo.
	Written func(destination string, after, upTo int64) bool
	// Owns reports whether a file is the database itself.
	Owns func(fs.FileInfo) bool
}

// Job is the imports of one host into one directory.
type Job struct {
	Host   string
	Path   string // from the root
	Newest int64  // the revision of its last run; zero for a series
	// Deletes says that the job left nothing there but its own files.
	Deletes bool
	// Series says that the job is a series into that very path. Only such a job can be refused or protected as
	// CodeOtherHost.
	Series bool
}

// Check guards the import of a file system to a destination. It returns the objection that refuses the import.
func (g *Guard) Check(from fs.FS, destination string) error {
	if err := g.checkHosts(from, destination, destination, g.Options.Exclude); err != nil {
		return err
	}
	return g.checkNotEmpty(from, cmp.Or(DirOf(from), g.Options.Source, "the source"), destination, g.Options.Exclude)
}

// CheckSources is Check for local sources. One that is refused for being empty fails alone, unless none is left.
func (g *Guard) CheckSources(sources *Sources) error {
	for _, source := range sources.given {
		if source.Err != nil || source.isFile || source.Excluded {
			continue
		}
		from := os.DirFS(source.Local)
		if err := g.checkHosts(from, source.TreePath, ".", source.Exclude); err != nil {
			return err
		}
		source.Err = g.checkNotEmpty(from, source.Local, source.TreePath, source.Exclude)
	}
	return sources.checkAnyUsable()
}

// checkNotEmpty objects to mirroring a directory without files into one with some. After a few such
// imports and forgets, the history would have nothing else.
func (g *Guard) checkNotEmpty(from fs.FS, name, destination string, rules *ignore.Rules) error {
	stored := g.Stored(destination)
	if g.AllowEmpty || stored == nil {
		return nil
	}
	selected := transfer.Selection{Exclude: rules, OneDevice: g.Options.OneDevice, Owns: g.Owns}
	if !selected.Empties(from, stored, g.Options.DeleteExcluded) {
		return nil
	}
	return g.ObjectToEmpty(name, "an unmounted disk")
}

// checkHosts objects to removing what another machine has imported, as when the host name in a path came out empty.
// top is the tree path from which the import's own paths begin.
func (g *Guard) checkHosts(from fs.FS, destination, top string, rules *ignore.Rules) error {
	told := make(map[string]bool)
	var last Job // the last of the other hosts' jobs whose files are at stake
	for _, job := range g.Jobs {
		if job.Host == g.Host || told[job.Path] {
			continue
		}
		rest, inside := transfer.Beneath(destination, job.Path)
		removed := inside && g.removesDirectory(from, rest, rules) && g.Stored(job.Path) != nil
		switch {
		case removed && job.Series:
			told[job.Path] = true
			if err := g.objectToRemoval(job, top); err != nil {
				return err
			}
		case job.Series || job.Host == "" || job.Newest < last.Newest:
		case removed || g.sharesDestination(job, destination, rules):
			last = job
		}
	}
	if last.Host == "" {
		return nil
	}
	objection := g.Object(status.CodeSharedDirectory, "the host %s also imports into %s, and each removes the other's files from the latest revision",
		last.Host, transfer.StoredForm(last.Path))
	if g.Strict {
		return objection
	}
	g.Warn(objection) // a container's host name changes, and the history keeps the files of both
	return nil
}

// sharesDestination reports whether another host's job has written at or beneath a destination since this host last deleted
// there.
func (g *Guard) sharesDestination(job Job, destination string, rules *ignore.Rules) bool {
	rest, inside := transfer.Beneath(destination, job.Path)
	if inside {
		excluded := rest != "." && !g.Options.DeleteExcluded && rules.MatchAny(rest, true)
		return !excluded && job.Newest > max(g.lastDeletingImport(destination), g.lastDeletingImport(job.Path))
	}
	_, around := transfer.Beneath(job.Path, destination)
	if !around {
		return false
	}
	since := g.lastDeletingImport(destination)
	return job.Newest > since && g.Written(destination, since, job.Newest)
}

// lastDeletingImport returns the revision of this host's last deleting import into a destination, or zero. An import into
// a directory above does not count: it may have excluded or protected the destination.
func (g *Guard) lastDeletingImport(destination string) (revision int64) {
	for _, job := range g.Jobs {
		if job.Path == destination && job.Host == g.Host && job.Deletes {
			revision = max(revision, job.Newest)
		}
	}
	return revision
}

// removesDirectory reports whether the import removes a directory because its source lacks it.
func (g *Guard) removesDirectory(from fs.FS, path string, rules *ignore.Rules) bool {
	source := importer{from: from, local: localDirOf(from)}
	return source.isMissing(path) && (g.Options.DeleteExcluded || !rules.MatchAny(path, true))
}

func (g *Guard) objectToRemoval(job Job, top string) error {
	const format = "the import %s %s, which the host %s imports into"
	if !g.ProtectOthers {
		return g.Object(status.CodeOtherHost, format, "would remove", transfer.StoredForm(job.Path), job.Host)
	}
	protected, _ := transfer.Beneath(top, job.Path)
	g.Options.Protected = append(g.Options.Protected, protected)
	g.Warn(g.Object(status.CodeOtherHost, format, "does not remove", transfer.StoredForm(job.Path), job.Host))
	return nil
}
