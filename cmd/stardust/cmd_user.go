package main

import (
	"github.com/spf13/cobra"
)

func newUserCommand(e *env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "user", Short: "Manage a server's users and passwords", GroupID: groupCare,
		Long: `Manage a server's users. The accounts file, passed to serve with --users, stores a
hash of each password (argon2id). A running server picks up changes within a second.`,
		Args: arguments(0, -1), RunE: runGroup,
		ValidArgsFunction: complete(e, completeNothing),
	}
	cmd.AddCommand(newUserAddCommand(e), newUserLsCommand(e), newUserRmCommand(e))
	return cmd
}

// grantFlags say what a user or token may do.
type grantFlags struct {
	readOnly bool
	root     string
}

func (f *grantFlags) add(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.readOnly, "read-only", false, "grant read-only access")
	cmd.Flags().StringVar(&f.root, "root", "", "restrict access to this directory, such as /team")
}

func listGrant(e *env, name string, write bool, root, more string) {
	e.Printf("%-20s %-10s /%s%s\n", name, rights(write), root, more)
}

func rights(write bool) string {
	if write {
		return "read-write"
	}
	return "read-only"
}
