package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/bucketurl"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/history/reads"
	"github.com/stardustdb/stardust/internal/nodes"
)

// cleanPath returns a path of the tree without leading, trailing and doubled
// slashes; the root's is empty. Since no name can be "." or "..", these mean
// what they do in a shell, but never lead out of the root. A name that is not UTF-8
// becomes the one that an import stores. Every typed path goes through here.
func cleanPath(p string) string {
	return localname.Stored(strings.TrimPrefix(path.Clean("/"+p), "/"))
}

// absolutePath returns a path of the tree as people and JSON see it: "/a/b".
func absolutePath(p string) string { return "/" + p }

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

// pathsOverlap reports whether one of two clean paths is the other, or lies beneath it.
func pathsOverlap(a, b string) bool {
	a, b = min(a, b), max(a, b)
	return a == "" || a == b || strings.HasPrefix(b, a+"/")
}

func isDirectory(r stardust.Record) bool { return r.Kind == stardust.KindDirectory }

// resolvePath returns the record at a path. If only earlier revisions have one, the error says which.
func resolvePath(s *open.Session, p string) (stardust.Record, error) {
	r, err := nodes.Resolve(s.Tree, p)
	if !isMissing(err) {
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
	return r, &removedError{err: err, until: last.Until, shownAt: shownAt, directory: isDirectory(last.Record)}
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

// existsBelowFunc returns a function that reports whether something is at a path below a directory.
func existsBelowFunc(s *open.Session, directory string) func(string) bool {
	return func(p string) bool {
		_, err := nodes.Resolve(s.Tree, cleanPath(join(directory, p)))
		return err == nil
	}
}

// directoryAt returns the record of a directory.
func directoryAt(s *open.Session, p string) (stardust.Record, error) {
	r, err := nodes.Resolve(s.Tree, p)
	if err == nil && !isDirectory(r) {
		err = ui.About(absolutePath(p), bucketurl.ErrNotDirectory)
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

// Windows users type backslashes between names, also in a path of the database. But a name there may
// have a backslash in it, as some from Linux do. So on Windows a backslash is a separator, unless the
// database has, or had, the name as it is typed.

// convertBackslashes rewrites the paths in the database that a command line names.
func convertBackslashes(e *env, cmd *cobra.Command, args []string) error {
	if !system.Windows {
		return nil
	}
	name := strings.TrimPrefix(cmd.CommandPath(), "stardust ")
	// For these commands a backslash is always a separator: an import has never stored anything beneath such a name,
	// and accounts come without a database.
	mayBeNames := !slices.Contains([]string{"import", "watch", "share", "user add", "token add"}, name)
	paths := treeArguments(cmd, name, args)
	flags := make(map[string]*string)
	for _, flag := range treeFlags(name) {
		if cmd.Flags().Changed(flag) {
			flags[flag] = new(cmd.Flags().Lookup(flag).Value.String())
			paths = append(paths, flags[flag])
		}
	}
	paths = slices.DeleteFunc(paths, func(path *string) bool { return !strings.Contains(*path, `\`) })
	if len(paths) > 0 && (!mayBeNames || !convertBackslashesUsingTree(cmd.Context(), e, args[0], paths)) {
		for _, path := range paths {
			*path = filepath.ToSlash(*path)
		}
	}
	for flag, path := range flags {
		if err := cmd.Flags().Set(flag, *path); err != nil {
			return err
		}
	}
	return nil
}

// treeArguments returns those of a command's arguments that are paths in the database.
func treeArguments(cmd *cobra.Command, name string, args []string) (paths []*string) {
	from, to := 0, len(args)
	switch name {
	case "cat", "cp", "du", "find", "log", "ls", "mkdir", "mv", "rm", "restore", "share", "stat", "tar", "tree", "untar":
		from = 1
	case "get", "patch":
		from, to = 1, 2
	case "undo":
		from = 2
	case "export":
		from, to = 1, len(args)-1
	case "put":
		from = len(args) - 1
		if cmd.Flags().Changed("from-command") {
			from, to = 1, 2
		}
	case "import", "watch":
		from = 2
		if cmd.Flags().Changed("into") {
			return nil
		}
	case "diff":
		from = 3
		info, err := os.Stat(optionalArgument(args, 1))
		if len(args) == 3 && err == nil && info.IsDir() {
			from = 2
		}
	default:
		return nil
	}
	for i := from; i < min(to, len(args)); i++ {
		paths = append(paths, &args[i])
	}
	return paths
}

// treeFlags returns those of a command's flags that take a path in the database.
func treeFlags(name string) []string {
	return map[string][]string{"import": {"into"}, "forget": {"in"}, "restore": {"to"}, "user add": {"root"}, "token add": {"root"}}[name]
}

// convertBackslashesUsingTree turns the backslashes of paths into slashes, except in the names that a database has. It reports
// whether it could read the database.
func convertBackslashesUsingTree(ctx context.Context, e *env, file string, paths []*string) bool {
	quiet := e.Quiet
	e.Quiet = true // the command opens the database again, and prints any notices then
	defer func() { e.Quiet = quiet }()
	err := e.Read(ctx, file, nil, func(s *open.Session) error {
		for _, path := range paths {
			*path = backslashesToSlashes(s.Tree, *path)
		}
		return nil
	})
	return err == nil
}

// backslashesToSlashes turns the backslashes of a path into slashes, except in the names that a tree knows.
func backslashesToSlashes(tree stardust.Tree, path string) string {
	names := strings.Split(path, "/")
	for i, name := range names {
		if strings.Contains(name, `\`) && !isLiteralBackslashName(tree, cleanPath(strings.Join(names[:i+1], "/"))) {
			names[i] = filepath.ToSlash(name)
		}
	}
	return strings.Join(names, "/")
}

// isLiteralBackslashName reports whether the backslashes in a path's last name are part of that name, and not
// separators. They are if the tree has, or once had, a node of exactly that name.
func isLiteralBackslashName(tree stardust.Tree, path string) bool {
	r, err := nodes.Resolve(tree, path)
	if err == nil && (!isDirectory(r) || hasChildren(tree, r.Entity)) {
		return true
	}
	// If the name is gone, or is the empty directory of a failed import, prefer reading its backslashes as
	// separators.
	directory, name := splitPath(path)
	_, other := nodes.Resolve(tree, cleanPath(join(directory, filepath.ToSlash(name))))
	if other == nil {
		return false
	}
	past, failed := nodes.HistoryOfPath(tree, 0, path)
	return err == nil || failed == nil && len(past.Versions()) > 0
}

func hasChildren(tree stardust.Tree, directory int64) bool {
	for range tree.Children(directory) { //nolint:errcheck // a directory that cannot be read is not known to be empty
		return true
	}
	return false
}

// addNoCreateFlag adds --no-create to the commands that make a missing database on their way.
func addNoCreateFlag(e *env, root *cobra.Command) {
	for _, cmd := range root.Commands() {
		if slices.Contains([]string{"import", "put", "mkdir", "untar", "watch", "serve", "mount", "push", "replicate"}, cmd.Name()) {
			cmd.Flags().BoolVar(&e.NoCreate, "no-create", false, "fail if the database is missing, as on a disk that is not mounted")
			cmd.Flags().Lookup("no-create").Hidden = cmd.Name() == "replicate" // which never creates one
		}
	}
}

// checkNewPaths calls [open.CheckNewPath] for each local path that a command line may create,
// except the database that the command opens.
func checkNewPaths(cmd *cobra.Command, args []string) error {
	var paths []string
	switch strings.TrimPrefix(cmd.CommandPath(), "stardust ") {
	case "demo", "man", "user add", "token add":
		paths = append(paths, optionalArgument(args, 0))
	case "backup", "salvage", "clone", "store get":
		paths = append(paths, optionalArgument(args, 1))
	case "get":
		paths = append(paths, optionalArgument(args, 2))
	case "export":
		paths = append(paths, args[len(args)-1])
	}
	for _, name := range []string{"dir", "drafts"} {
		if f := cmd.Flags().Lookup(name); f != nil {
			paths = append(paths, f.Value.String())
		}
	}
	for _, path := range paths {
		if err := open.CheckNewPath(path); err != nil {
			return err
		}
	}
	return nil
}

// destination is where put and mv place things: into a directory, under the name that
// each thing has already, or under name if that is set.
type destination struct {
	directory string // the directory's path
	entity    int64
	name      string
}

// findDestination decides, as cp and mv do, what a path means: things go into a
// directory that exists, and a path that ends in a slash or is for several must
// be one; anything else is the new name.
func findDestination(s *open.Session, raw string, several bool) (destination, error) {
	p := cleanPath(raw)
	mustHold := several || p == "" || strings.HasSuffix(raw, "/")
	r, err := nodes.Resolve(s.Tree, p)
	switch {
	case err == nil && isDirectory(r):
		return destination{directory: p, entity: r.Entity}, nil
	case err == nil && mustHold:
		return destination{}, ui.About(absolutePath(p), bucketurl.ErrNotDirectory)
	case err == nil || isMissing(err) && !mustHold:
		directory, name := splitPath(p)
		parent, err := directoryAt(s, directory)
		return destination{directory, parent.Entity, name}, err
	case isMissing(err):
		return destination{}, fmt.Errorf("the directory %s does not exist; stardust mkdir -p makes it", absolutePath(p))
	}
	return destination{}, err
}

// pathFor returns the path that a thing called name gets.
func (d destination) pathFor(name string) string {
	if d.name != "" {
		name = d.name
	}
	return join(d.directory, name)
}

// refuseSameNames refuses two sources that would get one name in a directory, where the second would replace the
// first. clean returns a source's path in a form that is the same however it was typed.
func refuseSameNames(sources []string, clean func(string) string) error {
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

// existing returns the record of the node that a source called name would replace, if any.
func (d destination) existing(s *open.Session, name string) (r stardust.Record, found bool, err error) {
	if d.name != "" {
		name = d.name
	}
	r, err = s.Tree.Lookup(d.entity, name)
	if isMissing(err) {
		return r, false, nil
	}
	return r, err == nil, err
}

// makeDirectories makes a directory and any missing parents, and returns its entity.
func makeDirectories(s *open.Session, p string) error {
	_, _, err := nodes.MakeDirectories(s.Tree, p)
	if e, ok := errors.AsType[*stardust.Error](err); ok && e.Code == stardust.CodeOtherKind {
		err = bucketurl.ErrNotDirectory // the original message is meant for a directory and a file that swap
	}
	return ui.About(absolutePath(p), err)
}

// inRun calls fn with a session whose commits are one run.
func inRun(ctx context.Context, s *open.Session, options *core.RunOptions, fn func(context.Context, *open.Session) error) error {
	return (*core.DB)(s.DB).Run(ctx, options, func(ctx context.Context) error {
		return fn(ctx, &open.Session{DB: s.DB, Tree: s.Tree.WithContext(ctx), File: s.File})
	})
}

// writeAsOneRun opens a database for writing, and calls fn so that all its commits count as one run.
func writeAsOneRun(ctx context.Context, e *env, file string, create bool, run core.RunOptions, fn func(context.Context, *open.Session) error) error {
	run.Stepwise = true
	return e.Write(ctx, file, create, func(s *open.Session) error { return inRun(ctx, s, &run, fn) })
}
