package care

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/objectstore"
)

func newCloneCommand(e *cli.Env) *cobra.Command {
	var at cli.RevisionFlag
	var asJSON, lazy, salvage bool
	var keep keepFlag
	cmd := &cobra.Command{
		Use:   "clone FROM FILE",
		Short: "Create a database file from a bucket or another file",
		Long: `Create FILE from the database at FROM: a bucket URL, a directory, or a database
file. The clone has the same tree, revisions and history (up to --at, if given), and
everything in it is verified. FILE remembers FROM as its origin, which pull and push
use by default. FILE appears only when complete. To resume an interrupted clone, run
the same command again.

With --lazy, content stays in the bucket. Names, history and sizes are available
immediately. Content is fetched when it is first read, and then kept. --keep SIZE limits
the kept content to about that size. stardust pull --keep all fetches the rest.

A clone of an encrypted file or bucket is encrypted with the same keys. --encrypt
gives the clone its own keys: use it to encrypt a plain database or to rekey an
encrypted one. Name the new key with --new-passphrase-file or --recipient, or type it
at the terminal. If FROM is not encrypted, the usual passphrase or identity will do too.

--salvage takes what is left of a damaged bucket, and lists what is lost. The exit code
is then 1. FILE is then a new database, which cannot push to that bucket or pull from it.`,
		Example: `  stardust clone s3://backups/photos photos.stardust
  stardust clone s3://backups/photos before.stardust --at 1200
  stardust clone s3://backups/photos photos.stardust --keep 20GB
  stardust clone photos.stardust secret.stardust --encrypt`,
		Args:    cli.RequireArguments(2, 2),
		GroupID: cli.GroupBuckets,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			from, err := open.FindRemote(args[0])
			if err != nil {
				return err
			}
			options := bucketdb.PullOptions{Problem: e.Problem, Keep: keep.Keep, Plain: e.Keys.Plain}
			if lazy && options.Keep == 0 {
				options.Keep = bucketdb.KeepRead
			}
			if from.File != "" && options.Keep != 0 {
				return ui.Usagef("--lazy and --keep are for a bucket; %s is a file", ui.Quote(args[0]))
			}
			if salvage {
				return ui.Stopped(ctx, open.OnFullDisk(args[1], salvageClone(ctx, e, from, args[1], asJSON, &options)), "run the same command again to continue")
			}
			if options.At, err = at.ResolveAtRemote(ctx, e, from, nil); err != nil {
				return err
			}
			if options.URL, err = from.Absolute(); err != nil {
				return err
			}
			err = open.OnFullDisk(args[1], runClone(ctx, e, from, args[1], asJSON, &options))
			if err == nil {
				e.Remember(args[1])
			}
			return ui.Stopped(ctx, err, "run the same command again to continue")
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteLocal, cli.CompleteFile),
	}
	cmd.Flags().Var(&at, "at", "stop at this revision, tag or time")
	cmd.Flags().BoolVar(&lazy, "lazy", false, "leave the content in the bucket until it is read")
	keep.addFlag(cmd)
	e.Keys.AddNewFlags(cmd.Flags())
	cmd.Flags().BoolVar(&e.Keys.Plain, "plain", false, "do not encrypt the clone of an encrypted database")
	cmd.MarkFlagsMutuallyExclusive("plain", "encrypt")
	cmd.Flags().BoolVar(&salvage, "salvage", false, "take what is left of a damaged bucket")
	for _, other := range []string{"at", "lazy", "keep"} {
		cmd.MarkFlagsMutuallyExclusive("salvage", other)
	}
	cli.AddJSONFlag(cmd, &asJSON)
	return cmd
}

func runClone(ctx context.Context, e *cli.Env, from open.Remote, file string, asJSON bool, options *bucketdb.PullOptions) error {
	if from.File != "" {
		return from.InFile(ctx, &e.Opener, nil, false, func(other *stardust.DB) (err error) {
			if options.Encryption, err = e.NewEncryption(ctx, (*core.DB)(other).Encrypted()); err != nil {
				return err
			}
			return runReplication(e, "clone", "Cloned", from, asJSON, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
				options.Progress = progress
				return bucketdb.CloneFile(ctx, other, file, options)
			})
		})
	}
	return from.InBucket(ctx, &e.Opener, nil, func(store objectstore.Store) error {
		if err := chooseCloneKeys(ctx, e, store, options); err != nil {
			return err
		}
		return runReplication(e, "clone", "Cloned", from, asJSON, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
			options.Progress = progress
			return bucketdb.Clone(ctx, store, file, options)
		})
	})
}

// chooseCloneKeys puts the keys for the clone of an unlocked store into the options.
func chooseCloneKeys(ctx context.Context, e *cli.Env, store objectstore.Store, options *bucketdb.PullOptions) (err error) {
	_, encrypted := store.(*bucketdb.EncryptedStore)
	options.Encryption, err = e.NewEncryption(ctx, encrypted)
	return err
}

// salvageClone runs clone --salvage.
func salvageClone(ctx context.Context, e *cli.Env, from open.Remote, file string, asJSON bool, options *bucketdb.PullOptions) (err error) {
	if from.File != "" {
		return ui.Usagef("--salvage is for a bucket; stardust salvage reads a damaged file")
	}
	if options.URL, err = from.Absolute(); err != nil {
		return err
	}
	return from.InBucket(ctx, &e.Opener, nil, func(store objectstore.Store) error {
		if err := chooseCloneKeys(ctx, e, store, options); err != nil {
			return err
		}
		b := e.NewBar("clone", 0)
		options.Problem, options.Progress = checkOptionsWithBar(b, false).Problem, showProgress(b)
		r, err := bucketdb.Salvage(ctx, store, file, options)
		if b.Done(r.Bytes); err != nil {
			return err
		}
		if asJSON {
			err = e.PrintJSON(struct {
				replicationOutcome
				Damaged int64         `json:"damaged"`
				Lost    []lostVersion `json:"lost,omitempty"`
			}{newReplicationOutcome(&r.Report), r.Check.Damaged, lostVersions(r.Check)})
		} else {
			printLostFiles(e, r.Check)
			e.Println(replicationSummary("clone", "Cloned", e.Name(open.Redacted(from.Text)), &r.Report))
		}
		switch {
		case err != nil || r.Whole:
			return err
		case r.LostCommits:
			return errors.New("the file has what was left; some commits are lost, so files may be missing, out of date or in lost+found")
		}
		return errors.New("the file has what was left, without " + ui.Plural(int64(len(r.Check.Lost)), "version of a file", "versions of files"))
	})
}
