package cli

import (
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/bucketurl"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/nodes"
)

// CleanPath returns a path of the tree without leading, trailing and doubled
// slashes; the root's is empty. Since no name can be "." or "..", these mean
// what they do in a shell, but never lead out of the root. A name that is not UTF-8
// becomes the one that an import stores. Every typed path goes through here.
func CleanPath(p string) string {
	return localname.Stored(strings.TrimPrefix(path.Clean("/"+p), "/"))
}

// AbsolutePath returns a path of the tree as people and JSON see it: "/a/b".
func AbsolutePath(p string) string { return "/" + p }

// JoinPath returns the path of a name, or of a relative path, beneath a directory.
func JoinPath(directory, name string) string {
	if directory == "" || name == "" {
		return directory + name
	}
	return directory + "/" + name
}

// SplitPath returns the directory and the last name of a clean path.
func SplitPath(p string) (directory, name string) {
	i := strings.LastIndexByte(p, '/')
	return p[:max(i, 0)], p[i+1:]
}

// pathsOverlap reports whether one of two clean paths is the other, or lies beneath it.
func pathsOverlap(a, b string) bool {
	a, b = min(a, b), max(a, b)
	return a == "" || a == b || strings.HasPrefix(b, a+"/")
}

// IsDirectory reports whether a record is that of a directory.
func IsDirectory(r stardust.Record) bool { return r.Kind == stardust.KindDirectory }

// ResolvePath returns the record at a path. If only earlier revisions have one, the error says which.
func ResolvePath(s *open.Session, p string) (stardust.Record, error) {
	r, err := nodes.Resolve(s.Tree, p)
	if !IsMissing(err) {
		return r, err
	}
	past, failed := reads.NewestAt(s.Tree, 0, p, reads.FirstVersions)
	versions := past.Versions()
	if failed != nil || len(versions) == 0 || versions[len(versions)-1].Until == 0 {
		return r, err
	}
	last := versions[len(versions)-1]
	shownAt, failed := lastRevisionShowing(s, p, last)
	if failed != nil {
		return r, err
	}
	return r, &removedError{err: err, until: last.Until, shownAt: shownAt, directory: IsDirectory(last.Record)}
}

// removedError says that a path does not exist now, but did in an earlier revision.
type removedError struct {
	err            error
	until, shownAt int64
	directory      bool
	flag           string // a flag that reaches the removed path, for the end of the message
}

func (r *removedError) Unwrap() error { return r.err }

func (r *removedError) Error() string {
	return fmt.Sprintf("%s; it was removed or moved by revision %d, and --at %d shows it%s", ui.Explain(r.err), r.until, r.shownAt, r.flag)
}

// ExistsBelowFunc returns a function that reports whether something is at a path below a directory.
func ExistsBelowFunc(s *open.Session, directory string) func(string) bool {
	return func(p string) bool {
		_, err := nodes.Resolve(s.Tree, CleanPath(JoinPath(directory, p)))
		return err == nil
	}
}

// DirectoryAt returns the record of a directory.
func DirectoryAt(s *open.Session, p string) (stardust.Record, error) {
	r, err := nodes.Resolve(s.Tree, p)
	if err == nil && !IsDirectory(r) {
		err = ui.About(AbsolutePath(p), bucketurl.ErrNotDirectory)
	}
	return r, err
}

// SuggestDeleted names the flag --deleted in the error of a path that only the history has.
func SuggestDeleted(err error) error {
	if removed, ok := errors.AsType[*removedError](err); ok {
		removed.flag = ", as does --deleted"
	}
	return err
}

// Destination is where put and mv place things: into a directory, under the name that
// each thing has already, or under name if that is set.
type Destination struct {
	directory string // the directory's path
	entity    int64
	Name      string
}

// FindDestination decides, as cp and mv do, what a path means: things go into a
// directory that exists, and a path that ends in a slash or is for several must
// be one; anything else is the new name.
func FindDestination(s *open.Session, raw string, several bool) (Destination, error) {
	p := CleanPath(raw)
	mustHold := several || p == "" || strings.HasSuffix(raw, "/")
	r, err := nodes.Resolve(s.Tree, p)
	switch {
	case err == nil && IsDirectory(r):
		return Destination{directory: p, entity: r.Entity}, nil
	case err == nil && mustHold:
		return Destination{}, ui.About(AbsolutePath(p), bucketurl.ErrNotDirectory)
	case err == nil || IsMissing(err) && !mustHold:
		directory, name := SplitPath(p)
		parent, err := DirectoryAt(s, directory)
		return Destination{directory, parent.Entity, name}, err
	case IsMissing(err):
		return Destination{}, fmt.Errorf("the directory %s does not exist; stardust mkdir -p makes it", AbsolutePath(p))
	}
	return Destination{}, err
}

// PathFor returns the path that a thing called name gets.
func (d Destination) PathFor(name string) string {
	if d.Name != "" {
		name = d.Name
	}
	return JoinPath(d.directory, name)
}

// RefuseSameNames refuses two sources that would get one name in a directory, where the second would replace the
// first. clean returns a source's path in a form that is the same however it was typed.
func RefuseSameNames(sources []string, clean func(string) string) error {
	byName := make(map[string]string)
	for _, source := range sources {
		name := path.Base(filepath.ToSlash(clean(source)))
		if earlier, isTaken := byName[name]; isTaken && clean(earlier) != clean(source) {
			return fmt.Errorf("%s and %s have the same name, so one would replace the other; nothing was changed. Give each a command and a destination of its own",
				ui.Quote(earlier), ui.Quote(source))
		}
		byName[name] = source
	}
	return nil
}

// Existing returns the record of the node that a source called name would replace, if any.
func (d Destination) Existing(s *open.Session, name string) (r stardust.Record, found bool, err error) {
	if d.Name != "" {
		name = d.Name
	}
	r, err = s.Tree.Lookup(d.entity, name)
	if IsMissing(err) {
		return r, false, nil
	}
	return r, err == nil, err
}

// MakeDirectories makes a directory and any missing parents, and returns its entity.
func MakeDirectories(s *open.Session, p string) error {
	_, _, err := nodes.MakeDirectories(s.Tree, p)
	if e, ok := errors.AsType[*stardust.Error](err); ok && e.Code == stardust.CodeOtherKind {
		err = bucketurl.ErrNotDirectory // the original message is meant for a directory and a file that swap
	}
	return ui.About(AbsolutePath(p), err)
}

// InRun calls fn with a session whose commits are one run.
func InRun(ctx context.Context, s *open.Session, options *core.RunOptions, fn func(context.Context, *open.Session) error) error {
	return (*core.DB)(s.DB).Run(ctx, options, func(ctx context.Context) error {
		return fn(ctx, &open.Session{DB: s.DB, Tree: s.Tree.WithContext(ctx), File: s.File})
	})
}

// WriteAsOneRun opens a database for writing, and calls fn so that all its commits count as one run.
func WriteAsOneRun(ctx context.Context, e *Env, file string, create bool, run core.RunOptions, fn func(context.Context, *open.Session) error) error {
	run.Stepwise = true
	return e.Write(ctx, file, create, func(s *open.Session) error { return InRun(ctx, s, &run, fn) })
}

// FileAt returns the record of a file.
func FileAt(s *open.Session, path string) (stardust.Record, error) {
	path = CleanPath(path)
	r, err := ResolvePath(s, path)
	if err == nil && IsDirectory(r) {
		err = ui.About(AbsolutePath(path), errors.New("is a directory; stardust export copies what is in it"))
	}
	return r, err
}
