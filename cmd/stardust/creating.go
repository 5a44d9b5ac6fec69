package main

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/internal/parse"
)

// addNoCreate adds --no-create to the commands that make a missing database on their way.
func (e *env) addNoCreate(root *cobra.Command) {
	for _, cmd := range root.Commands() {
		if slices.Contains([]string{"import", "put", "mkdir", "untar", "watch", "serve", "mount", "push"}, cmd.Name()) {
			cmd.Flags().BoolVar(&e.noCreate, "no-create", false, "fail if the database is missing, as on a disk that is not mounted")
		}
	}
}

// mayCreate is called before a missing database is made.
func (e *env) mayCreate(name string) error {
	if e.noCreate {
		return fmt.Errorf("%s: no such database, and --no-create makes none", quote(name))
	}
	return nil
}

// checkNewPath refuses to make a local file or directory whose name was probably meant as
// another place, such as user@host:dir.
func checkNewPath(path string) error {
	if _, err := os.Lstat(path); err == nil {
		return nil
	}
	return checkLocal(path)
}

// checkLocal is checkNewPath, whether or not something has that name.
func checkLocal(path string) error {
	if err := parse.LocalPath(path); err != nil {
		return usagef("%s %w", quote(redacted(path)), err)
	}
	return nil
}

// checkNewPaths calls checkNewPath for what a command line may make, besides a database
// that it opens.
func checkNewPaths(cmd *cobra.Command, args []string) error {
	var paths []string
	switch strings.TrimPrefix(cmd.CommandPath(), "stardust ") {
	case "demo", "man", "user add", "token add":
		paths = append(paths, argument(args, 0))
	case "backup", "salvage", "clone", "store get":
		paths = append(paths, argument(args, 1))
	case "get":
		paths = append(paths, argument(args, 2))
	case "export":
		paths = append(paths, args[len(args)-1])
	}
	for _, name := range []string{"dir", "drafts"} {
		if f := cmd.Flags().Lookup(name); f != nil {
			paths = append(paths, f.Value.String())
		}
	}
	for _, path := range paths {
		if err := checkNewPath(path); err != nil {
			return err
		}
	}
	return nil
}
