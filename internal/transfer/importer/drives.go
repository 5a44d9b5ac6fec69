package importer

import (
	"cmp"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/base/treepath"
	"github.com/stardustdb/stardust/internal/transfer"
)

// Windows has a tree for each drive, and Under puts them all into one.
//
// The problem: C:\Users goes to /pc/Users, and jobs rely on that. But D:\Users would go there too, and
// Q:\ to /pc itself. Each import with Delete would then remove the other's files.
//
// Invariants:
//
//   - A source stays where its drive's last import has put it.
//   - No import removes anything from a path that another drive holds.
//
// Steps:
//
//  1. The recorded runs say which drive holds which path in the tree: the one that imported there last.
//  2. A source whose drive holds one of its candidate paths goes there.
//  3. Any other goes to its path without the drive, unless that overlaps another drive's path.
//  4. Then it goes beneath its drive's directory, as in /pc/D/Users. If that name is taken, it is /pc/D-drive.
//  5. The paths of other drives that lie within a source are protected.

// PastRun is what an import has recorded: the full local paths of its sources, and its directories in the tree.
type PastRun struct{ Sources, Destinations []string }

// Past is what a database says of earlier imports. The zero value is that of a new one.
type Past struct {
	Runs []PastRun // the newest first
	// Look says what the tree has at a path.
	Look func(path string) (exists, isFile bool)
}

// maxRecordedSources is how many sources a run records.
const maxRecordedSources = 64

// driveSuffix ends the name of a drive's directory if its letter alone is taken.
const driveSuffix = "-drive"

// drivePath is a full local path, split into its Windows drive and the rest.
type drivePath struct {
	drive string // C, or SERVER/SHARE; empty on other systems
	rest  string // in the form of the tree
}

func splitDrive(local string) drivePath {
	local = system.PlainPath(local)
	volume := filepath.VolumeName(local)
	drive := strings.Trim(filepath.ToSlash(volume), "/?.:")
	return drivePath{strings.ToUpper(drive), transfer.StoredForm(filepath.ToSlash(local[len(volume):]))}
}

// directoryNames returns the names that the drive's directory may have.
func (p drivePath) directoryNames() []string { return []string{p.drive, p.drive + driveSuffix} }

// driveOf returns the drive that a local path lies on.
func driveOf(local string) string {
	full, _ := filepath.Abs(local) // the import itself reports a bad path
	return splitDrive(full).drive
}

// driveOwners maps paths in the tree to the Windows drive that was imported there.
type driveOwners map[string]string

// driveOwnersOf works out from the recorded runs which drive last imported to each path of the tree. sources are those
// of the present import.
func driveOwnersOf(past Past, sources []Source) driveOwners {
	held := make(driveOwners)
	for _, run := range past.Runs {
		// A run with very many sources records only rough destinations, which must not displace the same job's
		// sources.
		isOwn := func(s Source) bool {
			full, _ := filepath.Abs(s.Local)
			return full == run.Sources[0]
		}
		guess := len(run.Sources) < maxRecordedSources || !slices.ContainsFunc(sources, isOwn)
		for treePath, drive := range run.driveOwners(past, guess) {
			exists, _ := past.Look(treePath)
			if held[treePath] == "" && exists {
				held[treePath] = drive
			}
		}
	}
	return held
}

// driveOwners pairs a run's destinations with its sources, by how their paths end. With guess, a
// destination that resembles none gets the drive of the first source that is left over.
func (r PastRun) driveOwners(past Past, guess bool) driveOwners {
	held := make(driveOwners)
	paired := make(map[string]bool) // the destinations that have a source
	pair := func(ending, drive string) bool {
		treePath, destination := r.findPathEndingIn(ending, past, held)
		if treePath != "" {
			held[treePath] = drive
			paired[destination] = true
		}
		return treePath != ""
	}
	var all, driveless, leftOver []drivePath
	for _, local := range r.Sources {
		source := splitDrive(local)
		if source.drive == "" {
			return nil // the run was not made on Windows
		}
		all = append(all, source)
		beneathDrive := func(directory string) bool { return pair(path.Join("/", directory, source.rest), source.drive) }
		if !slices.ContainsFunc(source.directoryNames(), beneathDrive) {
			driveless = append(driveless, source)
		}
	}
	// Match the longest paths first, since /b/a also ends in /a.
	slices.SortStableFunc(driveless, func(a, b drivePath) int { return cmp.Compare(len(b.rest), len(a.rest)) })
	for _, source := range driveless {
		if source.rest == "/" || !pair(source.rest, source.drive) {
			leftOver = append(leftOver, source)
		}
	}
	leftOver = append(leftOver, all...)
	for _, destination := range r.Destinations {
		if guess && !paired[destination] && len(leftOver) > 0 {
			held[destination] = leftOver[0].drive
		}
	}
	return held
}

// findPathEndingIn returns a tree path that no drive owns yet and that has the given ending, with its
// destination. The path is that destination itself, or a file in it. Both are empty if there is no
// such path.
func (r PastRun) findPathEndingIn(ending string, past Past, held driveOwners) (treePath, destination string) {
	for _, destination := range r.Destinations {
		if strings.HasSuffix(destination, ending) && held[destination] == "" {
			return destination, destination
		}
		file := path.Join(destination, path.Base(ending))
		if strings.HasSuffix(file, ending) && held[file] == "" && past.isFile(file) {
			return file, destination
		}
	}
	return "", ""
}

func (p Past) isFile(path string) bool {
	_, isFile := p.Look(path)
	return isFile
}

// pathsOverlap reports whether one of two paths in the tree is the other, or lies beneath it.
func pathsOverlap(a, b string) bool { return treepath.Within(b, a) || treepath.Within(a, b) }

// containsFunc reports whether meets returns true for any tree path and the drive that owns it.
func (h driveOwners) containsFunc(meets func(treePath, drive string) bool) bool {
	for treePath, drive := range h {
		if meets(treePath, drive) {
			return true
		}
	}
	return false
}

// DriveLayout is what [LayOutDrives] has decided beside the sources' paths. Its paths are paths in the tree.
type DriveLayout struct {
	// Protected are the paths within the sources that other drives hold.
	Protected []string
	// directories are the drives' own directories, such as /pc/D.
	directories []string
}

// LayOutDrives sets the Path of each source that [Under] has made of a full path.
func LayOutDrives(sources []Source, past Past) (layout DriveLayout) {
	if !system.Windows {
		return layout
	}
	if past.Look == nil {
		past.Look = func(string) (bool, bool) { return false, false }
	}
	held := driveOwnersOf(past, sources)
	wanted := make(map[string]driveOwners) // the paths that each drive's sources want
	var open []*Source
	for i := range sources {
		s := &sources[i]
		drive := driveOf(s.Local)
		if s.hasDerivedPath() && !s.reuseEarlierPath(held, drive) {
			s.Path = s.candidatePaths()[0]
			open = append(open, s)
		}
		if wanted[drive] == nil {
			wanted[drive] = make(driveOwners)
		}
		wanted[drive][s.Path] = drive
	}
	for _, s := range open {
		drive := driveOf(s.Local)
		inTheWay := func(treePath, holder string) bool { return holder != drive && pathsOverlap(treePath, s.Path) }
		blocked := held.containsFunc(inTheWay)
		for other, theirs := range wanted {
			blocked = blocked || other != drive && theirs.containsFunc(inTheWay)
		}
		if blocked {
			s.Path = path.Join(s.driveDirectory(held, past), splitDrive(s.Local).rest)
		}
	}
	return layoutOf(sources, held)
}

// hasDerivedPath reports whether an import may choose another tree path for a source, to keep Windows
// drives apart. That is so if the tree path was derived, beneath Source.Under, from a local path
// that begins at a drive's root.
func (s *Source) hasDerivedPath() bool {
	rest := s.Local[len(filepath.VolumeName(s.Local)):]
	fromTop := strings.HasPrefix(filepath.ToSlash(rest), "/") || filepath.IsAbs(s.Local)
	return s.Under != "" && fromTop && slices.Contains(s.candidatePaths(), s.Path)
}

// candidatePaths returns the tree paths that a source on a Windows drive may get: first the path
// without the drive, then one for each name that the drive's directory may have.
func (s *Source) candidatePaths() []string {
	p := drivePath{driveOf(s.Local), splitDrive(s.Local).rest}
	candidates := []string{path.Join(s.Under, p.rest)}
	for _, directory := range p.directoryNames() {
		candidates = append(candidates, path.Join(s.Under, directory, p.rest))
	}
	return candidates
}

// reuseEarlierPath gives a source the candidate path that its drive has imported to before, and reports whether there is one.
func (s *Source) reuseEarlierPath(held driveOwners, drive string) bool {
	for _, treePath := range slices.Backward(s.candidatePaths()) {
		if held[treePath] == drive {
			s.Path = treePath
			return true
		}
	}
	return false
}

// driveDirectory returns the directory for a source's drive, such as /pc/D, or /pc/D-drive if that name is taken.
func (s *Source) driveDirectory(held driveOwners, past Past) string {
	drive := driveOf(s.Local)
	directory := path.Join(s.Under, drive)
	exists, _ := past.Look(directory)
	isOwn := held.containsFunc(func(treePath, holder string) bool { return holder == drive && treepath.Within(treePath, directory) })
	if exists && !isOwn {
		return directory + driveSuffix
	}
	return directory
}

// layoutOf returns the paths of other drives that lie within the sources, which must be protected, and the drives'
// own directories.
func layoutOf(sources []Source, held driveOwners) (layout DriveLayout) {
	drives := make(driveOwners, len(sources))
	addDirectory := func(under, treePath, drive string) {
		for _, directory := range (drivePath{drive: drive}).directoryNames() {
			top, _, _ := strings.Cut(directory, "/")
			if treepath.Within(treePath, path.Join(under, directory)) {
				layout.directories = append(layout.directories, transfer.LocalForm(path.Join(under, top)))
			}
		}
	}
	for i := range sources {
		s := &sources[i]
		drives[s.Path] = driveOf(s.Local)
		if s.hasDerivedPath() && s.Path != s.candidatePaths()[0] {
			addDirectory(s.Under, s.Path, drives[s.Path])
		}
	}
	for treePath, holder := range held {
		around := treePath
		for drives[around] == "" && around != "/" {
			around = path.Dir(around)
		}
		if around != treePath && drives[around] != "" && drives[around] != holder {
			layout.Protected = append(layout.Protected, transfer.LocalForm(treePath))
			addDirectory(around, treePath, holder)
		}
	}
	return layout
}
