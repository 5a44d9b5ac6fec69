package main

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/gateway/accounts"
)

func newTokenRmCommand(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "rm ACCOUNTS NAME", Short: "Remove a token and its share links", Args: arguments(2, 2), Example: "  stardust token rm accounts backup",
		RunE: func(_ *cobra.Command, args []string) error {
			people, err := accounts.Open(args[0], false)
			if err != nil {
				return err
			}
			return endingLinks(e, people, func() error { return people.RemoveToken(args[1]) })
		},
	}
}
