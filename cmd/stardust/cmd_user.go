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
