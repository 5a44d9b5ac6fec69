package main

import (
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/localname"
)

// cleanPath returns a path of the tree without leading, trailing and doubled
// slashes; the root's is empty. Since no name can be "." or "..", these mean
// what they do in a shell, but never lead out of the root. A name that is not UTF-8
// becomes the one that an import stores. Every typed path goes through here.
func cleanPath(p string) string {
	return localname.Stored(strings.TrimPrefix(path.Clean("/"+p), "/"))
}

// absolute returns a path of the tree as people and JSON see it: "/a/b".
func absolute(p string) string { return "/" + p }

// join returns the path of a name, or of a relative path, beneath a directory.
func join(directory, name string) string {
	if directory == "" || name == "" {
		return directory + name
	}
	return directory + "/" + name
}

// splitPath returns the directory and the last name of a clean path.
func splitPath(p string) (directory, name string) {
	i := strings.LastIndexByte(p, '/')
	return p[:max(i, 0)], p[i+1:]
}

// overlap reports whether one of two clean paths is the other, or lies beneath it.
func overlap(a, b string) bool {
	a, b = min(a, b), max(a, b)
	return a == "" || a == b || strings.HasPrefix(b, a+"/")
}

func isDirectory(r stardust.Record) bool { return r.Kind == stardust.KindDirectory }

// resolvePath returns the record at a path. If only earlier revisions have one, the error says which.
func resolvePath(s *open.Session, p string) (stardust.Record, error) {
	r, err := s.Tree.Resolve(p)
	if !isMissing(err) {
		return r, err
	}
	past, failed := s.Tree.PathHistory(0, p)
	versions := past.Versions()
	if failed != nil || len(versions) == 0 || versions[len(versions)-1].Until == 0 {
		return r, err
	}
	last := versions[len(versions)-1]
	shownAt, failed := lastShownAt(s, p, last)
	if failed != nil {
		return r, err
	}
	return r, &removedError{err: err, until: last.Until, shownAt: shownAt, directory: isDirectory(last.Record)}
}

// removedError says that the history has a path that does not exist.
type removedError struct {
	err            error
	until, shownAt int64
	directory      bool
	flag           string // another way to it, for the end of the message
}

func (r *removedError) Unwrap() error { return r.err }

func (r *removedError) Error() string {
	return fmt.Sprintf("%s; it was removed or moved by revision %d, and --at %d shows it%s", ui.Explain(r.err), r.until, r.shownAt, r.flag)
}

// hasBelow returns a function that reports whether something is at a path below a directory.
func hasBelow(s *open.Session, directory string) func(string) bool {
	return func(p string) bool {
		_, err := s.Tree.Resolve(cleanPath(join(directory, p)))
		return err == nil
	}
}

// directoryAt returns the record of a directory.
func directoryAt(s *open.Session, p string) (stardust.Record, error) {
	r, err := s.Tree.Resolve(p)
	if err == nil && !isDirectory(r) {
		err = ui.About(absolute(p), open.ErrNotDirectory)
	}
	return r, err
}

// suggestDeleted names the flag --deleted in the error of a path that only the history has.
func suggestDeleted(err error) error {
	if removed, ok := errors.AsType[*removedError](err); ok {
		removed.flag = ", as does --deleted"
	}
	return err
}
