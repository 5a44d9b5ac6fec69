package serve

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
)

func newTokenCommand(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "token", Short: "Manage a server's access tokens", GroupID: cli.GroupCare,
		Long: `Manage the tokens that programs use to access a server. Send a token as
Authorization: Bearer TOKEN, or as a password with the token's name as the user
name. A token is shown only once, and the accounts file stores its SHA-256. With
--s3, the file stores the token itself, which is needed to verify S3 signatures.`,
		Args: cli.RequireArguments(0, -1), RunE: cli.RunGroup,
		ValidArgsFunction: cli.Complete(e, cli.CompleteNothing),
	}
	cmd.AddCommand(newTokenAddCommand(e), newTokenLsCommand(e), newTokenRmCommand(e))
	return cmd
}

func newTokenAddCommand(e *cli.Env) *cobra.Command {
	var f grantFlags
	var s3 bool
	cmd := &cobra.Command{
		Use: "add ACCOUNTS NAME", Short: "Create a token and print it", Args: cli.RequireArguments(2, 2),
		Example: `  stardust token add accounts backup --root /backups`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.check(cmd); err != nil {
				return err
			}
			people, err := accounts.Open(args[0], true)
			if err != nil {
				return err
			}
			secret, err := people.AddToken(accounts.Token{Name: args[1], Write: !f.readOnly, Root: localname.Stored(f.root)}, s3)
			if err != nil {
				return err
			}
			if s3 {
				e.Notice("the access key is %s, the secret key:", args[1])
			}
			e.Println(secret)
			return nil
		},
	}
	f.addFlags(cmd)
	cmd.Flags().BoolVar(&s3, "s3", false, "create an S3 key, with NAME as the access key")
	return cmd
}

func newTokenLsCommand(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "ls ACCOUNTS", Short: "List the tokens by name", Args: cli.RequireArguments(1, 1), Example: "  stardust token ls accounts",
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
				printGrant(e, t.Name, t.Write, t.Root, more)
			}
			return nil
		},
	}
}

func newTokenRmCommand(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "rm ACCOUNTS NAME", Short: "Remove a token and its share links", Args: cli.RequireArguments(2, 2), Example: "  stardust token rm accounts backup",
		RunE: func(_ *cobra.Command, args []string) error {
			people, err := accounts.Open(args[0], false)
			if err != nil {
				return err
			}
			return changeAccounts(e, people, func() error { return people.RemoveToken(args[1]) })
		},
	}
}
