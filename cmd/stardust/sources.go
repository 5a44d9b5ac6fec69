package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/localname"
	"github.com/stardustdb/stardust/internal/transfer"
)

// importSource is a local directory, and where an import puts it.
type importSource struct {
	dir  string // as it was given
	into string
	// levels counts the last names of into that come from dir, as with --into.
	levels int

	// Set by open and makeTarget.
	absolute string
	root     *os.Root
	exclude  []string
	entity   int64
}

// sourcesUnder puts each directory at its own path beneath a path of the tree, as tar does:
// without the slash or the .. that it begins with.
func sourcesUnder(path string, dirs []string) ([]*importSource, error) {
	var sources []*importSource
	for _, dir := range dirs {
		own := localname.Escape(cleanPath(filepath.ToSlash(dir[len(filepath.VolumeName(dir)):])))
		s := &importSource{dir: dir, into: join(path, own)}
		if own != "" {
			s.levels = 1 + strings.Count(own, "/")
		}
		for _, other := range sources {
			if s.into == other.into || s.covers(other) || other.covers(s) {
				return nil, ui.Usagef("%s and %s would share %s in the database; name each once, by its full path",
					ui.Quote(other.dir), ui.Quote(dir), ui.Quote(absolute(max(s.into, other.into))))
			}
		}
		sources = append(sources, s)
	}
	return sources, nil
}

// covers reports whether another source's place in the tree lies in this one's, although the
// directory itself does not lie there. Each would undo the other's import.
func (s *importSource) covers(other *importSource) bool {
	rest, inside := strings.CutPrefix(other.into, s.into+"/")
	if !inside && s.into != "" {
		return false
	}
	there, err := os.Lstat(filepath.Join(s.dir, localname.Unescape(rest)))
	meant, missing := os.Stat(other.dir)
	return missing == nil && (err != nil || !os.SameFile(there, meant))
}

// open opens the directory. The caller closes root if there is no error.
func (s *importSource) open(t *ui.Terminal, p *patterns) (err error) {
	if s.absolute, err = filepath.Abs(s.dir); err != nil {
		return err
	}
	if s.root, err = openLocalDirectory(s.dir); err != nil {
		return err
	}
	if s.exclude, err = p.under(t, s.dir, s.into, nil); err != nil {
		_ = s.root.Close() // nothing was written through it
	}
	return err
}

// makeTarget makes the directory to import into, and those above it that stand for local ones.
func (s *importSource) makeTarget(in *open.Session) (err error) {
	names := strings.Split(s.into, "/")
	for up := s.levels - 1; up > 0; up-- {
		local := os.DirFS(filepath.Join(s.absolute, strings.Repeat("../", up)))
		if _, err := makeLike(in, strings.Join(names[:len(names)-up], "/"), local); err != nil {
			return err
		}
	}
	s.entity, err = makeTarget(in, s.into, s.root)
	return err
}

// makeTarget returns the directory to import a local one into.
func makeTarget(s *open.Session, path string, local *os.Root) (int64, error) {
	return makeLike(s, path, local.FS())
}

// makeLike returns a directory of the tree. If it has to be made and the local one is not
// open to all, it gets the same permissions: they may be what keeps the files private.
func makeLike(s *open.Session, path string, local fs.FS) (int64, error) {
	mode := transfer.PrivateMode(local)
	if _, missing := s.Tree.Resolve(path); !isMissing(missing) || mode == 0 {
		return makeDirectories(s, path)
	}
	directory, name := splitPath(path)
	parent, err := makeDirectories(s, directory)
	if err != nil {
		return 0, err
	}
	made, err := s.Tree.Create(stardust.NewNode{Parent: parent, Name: name, File: &stardust.FileAttributes{HasMode: true, Mode: mode}})
	if err != nil {
		return makeDirectories(s, path) // another machine was first, or this says what is wrong
	}
	return made[0].Entity, nil
}

// noteSecondSource speaks up if PATH names a local directory besides DIR, as when both were
// meant to be imported.
func noteSecondSource(e *env, dir, path string) {
	source, err := os.Stat(dir)
	other, missing := os.Stat(path)
	if err != nil || missing != nil || !other.IsDir() || os.SameFile(source, other) || cleanPath(path) == "" {
		return
	}
	if full, err := filepath.Abs(dir); err == nil && filepath.Base(full) == filepath.Base(path) {
		return // it gets its own name
	}
	e.Notice("%s is where %s goes in the database; the local directory %s is not imported; --into / imports both",
		ui.Quote(absolute(cleanPath(path))), ui.Quote(dir), ui.Quote(path))
}

// openLocalDirectory opens a directory so that nothing outside it can be reached
// through it.
func openLocalDirectory(path string) (*os.Root, error) {
	info, err := os.Stat(path)
	if err == nil && !info.IsDir() {
		err = ui.About(path, errors.New("is not a directory; stardust put stores single files"))
	}
	if err != nil {
		return nil, err
	}
	return os.OpenRoot(path)
}
