package care

import (
	"context"
	"io/fs"
	"os"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

func newCreateCommand(e *cli.Env) *cobra.Command {
	var compression string
	cmd := &cobra.Command{
		Use:   "create FILE",
		Short: "Create an empty database",
		Long: `Create an empty database. import, put and mkdir also create one, with default
settings. FILE may be a bucket's URL; there only create makes a database.

With --encrypt, the whole database is encrypted. It opens with a passphrase, which
you enter twice, or with the identity of an age recipient. It cannot be opened
without a key.`,
		Example: `  stardust create photos.stardust --compression none
  stardust create diary.stardust --encrypt
  stardust create s3://backups/home --encrypt`,
		Args:    cli.RequireArguments(1, 1),
		GroupID: cli.GroupCare,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkCompression(compression); err != nil {
				return err
			}
			if e.UsesBucket(args[0]) {
				return createBucket(cmd.Context(), e, args[0], compression)
			}
			if _, err := os.Lstat(args[0]); err == nil {
				return ui.About(ui.Quote(args[0]), fs.ErrExist)
			}
			e.Compression = stardust.Compression(compression)
			e.Remember(args[0]) // the user means this directory
			return e.Write(cmd.Context(), args[0], true, func(*open.Session) error { return nil })
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteNothing),
	}
	e.Keys.AddNewFlags(cmd.Flags())
	cmd.Flags().BoolVar(&e.Keys.Plain, "plain", false, "for a bucket: accept a plain database there, although this machine knew the URL as encrypted")
	cmd.MarkFlagsMutuallyExclusive("plain", "encrypt")
	cmd.Flags().StringVar(&compression, "compression", string(stardust.CompressionZstd), "how content is stored: zstd, or none")
	_ = cmd.RegisterFlagCompletionFunc("compression", cobra.FixedCompletions(compressionNames(), cobra.ShellCompDirectiveNoFileComp)) // fails only for an unknown flag
	return cmd
}

func createBucket(ctx context.Context, e *cli.Env, url, compression string) error {
	if compression != string(stardust.CompressionZstd) {
		return ui.Usagef("--compression is for a file; a bucket compresses whatever shrinks")
	}
	if err := e.CreateBucket(ctx, url); err != nil {
		return err
	}
	if e.Keys.Plain {
		e.Notice("the database %s is plain, and this machine writes to it", open.Redacted(url))
		return nil
	}
	e.Notice("created the database %s", open.Redacted(url))
	return nil
}
