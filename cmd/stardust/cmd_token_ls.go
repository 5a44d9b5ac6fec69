package main

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/gateway/accounts"
)

func newTokenLsCommand(e *env) *cobra.Command {
	return &cobra.Command{
		Use: "ls ACCOUNTS", Short: "List the tokens by name", Args: arguments(1, 1), Example: "  stardust token ls accounts",
		RunE: func(_ *cobra.Command, args []string) error {
			people, err := accounts.Open(args[0], false)
			if err != nil {
				return err
			}
			for _, t := range people.Tokens() {
				more := ""
				if t.Secret != "" {
					more = "  S3"
				}
				listGrant(e, t.Name, t.Write, t.Root, more)
			}
			return nil
		},
	}
}
