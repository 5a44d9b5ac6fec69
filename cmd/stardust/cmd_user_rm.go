package main

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/gateway/accounts"
)

func newUserRmCommand(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "rm ACCOUNTS NAME", Short: "Remove a user and its share links", Args: arguments(2, 2), Example: "  stardust user rm accounts ann",
		RunE: func(_ *cobra.Command, args []string) error {
			people, err := accounts.Open(args[0], false)
			if err != nil {
				return err
			}
			return endingLinks(e, people, func() error { return people.RemoveUser(args[1]) })
		},
	}
}
