package importer

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/attributes"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// Source is a local file or directory to import; see stardust.ImportSource.
type Source struct {
	Local    string
	Path     string
	Levels   int
	Exclude  []string
	Excluded bool
	Under    string
}

// Into puts a local directory's contents into a directory of the tree, or a file under its name.
func Into(directory, local string) (Source, error) {
	s := Source{Local: local, Path: path.Join("/", filepath.ToSlash(directory))}
	info, err := localfs.StatSource(local)
	if err == nil && !info.IsDir() {
		s.Path = path.Join(s.Path, localname.Escape(filepath.Base(local)))
	}
	return s, err
}

// Under puts each local path beneath a directory of the tree, as tar does: without the slash or
// the .. that it begins with. LayOutDrives says what becomes of a drive.
func Under(directory string, locals []string) ([]Source, error) {
	directory = path.Join("/", filepath.ToSlash(directory))
	sources, failures := make([]Source, len(locals)), make([]error, len(locals))
	for i, local := range locals {
		own := splitDrive(local).rest
		sources[i] = Source{Local: local, Path: path.Join(directory, own), Levels: strings.Count(own, "/") - 1, Under: directory}
		_, failures[i] = localfs.StatSource(local)
	}
	layout := LayOutDrives(sources, Past{})
	return sources, cmp.Or(checkLayout(sources, layout), checkAnyUsable(failures))
}

// checkAnyUsable takes the failure of each source, and returns an error if all have one.
func checkAnyUsable(failures []error) error {
	switch {
	case len(failures) == 0:
		return &status.Error{Status: status.InvalidArgument, Message: "sources: there are none"}
	case slices.Contains(failures, nil):
		return nil
	case len(failures) == 1:
		return failures[0]
	}
	return &transfer.NoSourceError{Count: len(failures), First: failures[0]}
}

// checkLayout refuses sources that would undo each other's import.
func checkLayout(sources []Source, layout DriveLayout) error {
	byPath := make(map[string]*Source, len(sources))
	for i := range sources {
		s := &sources[i]
		other := byPath[s.localFormPath()]
		if other != nil {
			return sharedPathError(other, s)
		}
		byPath[s.localFormPath()] = s
	}
	for i := range sources {
		s := &sources[i]
		outer := s.enclosingSource(byPath)
		if outer != nil && !layout.separates(outer, s) && !outer.contains(s) {
			return sharedPathError(outer, s)
		}
	}
	return nil
}

// separates reports whether a drive's directory lies between a source and one beneath it in the tree.
func (l DriveLayout) separates(outer, inner *Source) bool {
	return slices.ContainsFunc(l.directories, func(directory string) bool {
		_, inside := transfer.Beneath(directory, inner.localFormPath())
		_, around := transfer.Beneath(directory, outer.localFormPath())
		return inside && !around
	})
}

func sharedPathError(one, other *Source) error {
	return &status.Error{
		Status:  status.InvalidArgument,
		Message: fmt.Sprintf("%s and %s would share %s in the database; name each once, by its full path", one.Local, other.Local, other.Path),
	}
}

// localFormPath returns the source's path in the tree, with its names spelled as local names.
func (s *Source) localFormPath() string { return transfer.LocalForm(filepath.ToSlash(s.Path)) }

// enclosingSource returns the nearest source whose tree path lies above that of s, or nil.
func (s *Source) enclosingSource(byPath map[string]*Source) (outer *Source) {
	for at := s.localFormPath(); at != "." && outer == nil; {
		at = transfer.ParentOf(at)
		outer = byPath[at]
	}
	return outer
}

// contains reports whether a source lies in this one on the disk as it does in the tree, with no
// link on the way. One that cannot be imported counts as such, since it fails alone.
func (s *Source) contains(inner *Source) bool {
	meant, err := localfs.StatSource(inner.Local)
	if err != nil {
		return true
	}
	rest, _ := transfer.Beneath(s.localFormPath(), inner.localFormPath())
	at := s.Local
	var there fs.FileInfo
	for name := range strings.SplitSeq(rest, "/") {
		at = filepath.Join(at, name)
		there, err = os.Lstat(at)
		if err != nil || there.Mode().Type() == fs.ModeSymlink {
			return false
		}
	}
	return os.SameFile(there, meant)
}

// Run returns the absolute paths of the sources that take part, and the directories of the tree that
// they bring up to date. One that is left out is no part of the run, so its series keeps the runs that had it.
func (s *Sources) Run() (locals, destinations []string) {
	seen := make(map[string]bool)
	for _, source := range s.given {
		if source.Err != nil || source.Excluded {
			continue
		}
		locals = append(locals, source.absolute)
		destination := source.TreePath
		if source.isFile {
			destination = transfer.ParentOf(destination)
		}
		if !seen[destination] {
			destinations = append(destinations, transfer.StoredForm(destination))
		}
		seen[destination] = true
	}
	return locals, destinations
}

// EachLocal calls fn with the path in the tree and the absolute local path of each source that takes part.
func (s *Sources) EachLocal(fn func(path, local string)) {
	for _, source := range s.given {
		if source.Err == nil && !source.Excluded {
			fn(transfer.StoredForm(source.TreePath), source.absolute)
		}
	}
}

// OfFiles returns those of the run's destinations that only get single files.
func (s *Sources) OfFiles() (destinations []string) {
	for _, source := range s.given {
		directory := transfer.ParentOf(source.TreePath)
		if source.isFile && s.isOutside(directory) {
			destinations = append(destinations, transfer.StoredForm(directory))
		}
	}
	return destinations
}

// IndexName tells the index of this job from others. It stays the same while sources after the
// first directory come and go.
func (s *Sources) IndexName() string {
	for _, source := range s.given {
		if !source.isFile {
			return source.absolute + transfer.StoredForm(source.TreePath)
		}
	}
	first := s.given[0]
	into := first.TreePath
	for range first.Levels + 1 {
		into = transfer.ParentOf(into)
	}
	return filepath.Dir(first.absolute) + transfer.StoredForm(into) + "/*"
}

// displayPath returns a path of the import as a message names it: from the directory if there is only
// one, and otherwise as it is on the disk.
func (s *Sources) displayPath(path string) string {
	if len(s.given) > 1 || s.given[0].isFile {
		return filepath.ToSlash(s.localPath(path))
	}
	rest, _ := transfer.Beneath(s.given[0].TreePath, path)
	return rest
}

// visitLayoutNodes dispatches the sources in a directory and the directories that lead to sources,
// and returns those that are to be listed.
func (im *importer) visitLayoutNodes(ctx context.Context, in *pendingDirectory, k *knownDirectory) (below []pendingDirectory, _ error) {
	here := im.sources.nodeAt(in.path)
	if here == nil {
		return nil, nil
	}
	for _, name := range here.children {
		path := transfer.Join(in.path, name)
		p := im.sources.nodeAt(path)
		k.markSeen(name) // so that the name is not deleted, even if its import fails
		e := listedEntry{name: name}
		e.stat, e.err = im.statLayoutNode(path)
		if !p.usable && (p.source != nil || p.ofDrive || in.partial || e.err != nil) {
			continue // the failures of its sources are reported already
		}
		if p.source != nil && p.source.Excluded && im.o.DeleteExcluded {
			im.Exclude()
			if err := im.noteMissing(ctx, in, path); err != nil {
				return nil, err
			}
			continue
		}
		dir, err := im.dispatch(ctx, in, k, &e)
		if err != nil {
			return nil, err
		}
		if dir != nil {
			below = append(below, *dir)
		}
	}
	return below, nil
}

// statLayoutNode returns the status of a source, or of a directory above one. Unlike statPath, it
// also checks whether the file system keeps change times, since each of them may lie on a file
// system of its own.
func (im *importer) statLayoutNode(path string) (localfs.Stat, error) {
	s, err := im.statPath(path)
	if err != nil || !s.Mode.IsDir() && !s.Mode.IsRegular() {
		return s, err
	}
	if f, err := im.open(path); err == nil { // if this fails, the file is read at every import
		file, local := f.(*os.File)
		s.KeepsCTime = local && localfs.KeepsChangeTimes(file)
		_ = f.Close() // nothing was read
	}
	return s, nil
}

// postponeModTime holds back the new modification time of a directory above a source until the end of
// the import. That time changes with things that are not imported, as it does in /tmp, so by itself
// it is no reason for a revision.
func (im *importer) postponeModTime(ctx context.Context, level *Item, entity int64) error {
	text, err := im.to.Attributes(ctx, entity)
	stored, _ := attributes.Decode(text) // attributes of an unknown form have no time
	if err != nil || stored.MTime.IsZero() || stored.MTime.Equal(level.stat.MTime) {
		return err
	}
	later := *level
	later.Made, later.aside = new(Directory), true
	im.setDirectoryMetadata(&later)
	im.postponed = append(im.postponed, &later)
	level.stat.MTime = stored.MTime
	return nil
}

// commitPostponedModTimes records the new modification times of the directories above the sources, if the
// import has changed anything else.
func (im *importer) commitPostponedModTimes(ctx context.Context) error {
	if im.o.DryRun || !im.ChangedAnything() {
		return nil
	}
	for levels := im.postponed; len(levels) > 0; {
		n := min(len(levels), batchItems)
		if n == len(levels) {
			im.to.Ending(im.failureCount())
		}
		if err := im.commit(ctx, levels[:n], nil); err != nil {
			return err
		}
		levels = levels[n:]
	}
	return nil
}
