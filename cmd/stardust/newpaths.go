package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
)

// addNoCreate adds --no-create to the commands that make a missing database on their way.
func addNoCreate(e *env, root *cobra.Command) {
	for _, cmd := range root.Commands() {
		if slices.Contains([]string{"import", "put", "mkdir", "untar", "watch", "serve", "mount", "push", "replicate"}, cmd.Name()) {
			cmd.Flags().BoolVar(&e.NoCreate, "no-create", false, "fail if the database is missing, as on a disk that is not mounted")
		}
	}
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
		if err := open.CheckNewPath(path); err != nil {
			return err
		}
	}
	return nil
}
