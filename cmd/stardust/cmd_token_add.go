package main

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/gateway/accounts"
	"github.com/stardustdb/stardust/internal/base/localname"
)

func newTokenAddCommand(e *env) *cobra.Command {
	var f grantFlags
	var s3 bool
	cmd := &cobra.Command{
		Use: "add ACCOUNTS NAME", Short: "Create a token and print it", Args: arguments(2, 2),
		Example: `  stardust token add accounts backup --root /backups`,
		RunE: func(_ *cobra.Command, args []string) error {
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
	f.add(cmd)
	cmd.Flags().BoolVar(&s3, "s3", false, "create an S3 key, with NAME as the access key")
	return cmd
}
