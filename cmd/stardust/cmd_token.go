package main

import (
	"github.com/spf13/cobra"
)

func newTokenCommand(e *env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "token", Short: "Manage a server's access tokens", GroupID: groupCare,
		Long: `Manage the tokens that programs use to access a server. Send a token as
Authorization: Bearer TOKEN, or as a password with the token's name as the user
name. A token is shown only once, and the accounts file stores its SHA-256. With
--s3, the file stores the token itself, which is needed to verify S3 signatures.`,
		Args: arguments(0, -1), RunE: runGroup,
		ValidArgsFunction: complete(e, completeNothing),
	}
	cmd.AddCommand(newTokenAddCommand(e), newTokenLsCommand(e), newTokenRmCommand(e))
	return cmd
}
