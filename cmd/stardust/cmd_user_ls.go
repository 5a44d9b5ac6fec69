package main

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/gateway/accounts"
)

func newUserLsCommand(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "ls ACCOUNTS", Short: "List the users", Args: arguments(1, 1), Example: "  stardust user ls accounts",
		RunE: func(_ *cobra.Command, args []string) error {
			people, err := accounts.Open(args[0], false)
			if err != nil {
				return err
			}
			for _, u := range people.Users() {
				listGrant(e, u.Name, u.Write, u.Root, "")
			}
			return nil
		},
	}
}
