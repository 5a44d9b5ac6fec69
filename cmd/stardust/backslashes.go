package main

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/nodes"
)

// Windows users type backslashes between names, also in a path of the database. But a name there may
// have a backslash in it, as some from Linux do. So on Windows a backslash is a separator, unless the
// database has, or had, the name as it is typed.

// convertBackslashes rewrites the paths in the database that a command line names.
func convertBackslashes(e *cli.Env, cmd *cobra.Command, args []string) error {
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
		info, err := os.Stat(cli.OptionalArgument(args, 1))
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
func convertBackslashesUsingTree(ctx context.Context, e *cli.Env, file string, paths []*string) bool {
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
		if strings.Contains(name, `\`) && !isLiteralBackslashName(tree, cli.CleanPath(strings.Join(names[:i+1], "/"))) {
			names[i] = filepath.ToSlash(name)
		}
	}
	return strings.Join(names, "/")
}

// isLiteralBackslashName reports whether the backslashes in a path's last name are part of that name, and not
// separators. They are if the tree has, or once had, a node of exactly that name.
func isLiteralBackslashName(tree stardust.Tree, path string) bool {
	r, err := nodes.Resolve(tree, path)
	if err == nil && (!cli.IsDirectory(r) || hasChildren(tree, r.Entity)) {
		return true
	}
	// If the name is gone, or is the empty directory of a failed import, prefer reading its backslashes as
	// separators.
	directory, name := cli.SplitPath(path)
	_, other := nodes.Resolve(tree, cli.CleanPath(cli.JoinPath(directory, filepath.ToSlash(name))))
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
