package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/objectstore"
)

func newCloneCommand(e *env) *cobra.Command {
	var at revision
	var asJSON, lazy, plain bool
	var keep keeping
	cmd := &cobra.Command{
		Use:   "clone FROM FILE",
		Short: "Create a database file from a bucket or another file",
		Long: `Create FILE from the database at FROM: a bucket URL, a directory, or a database
file. The clone has the same tree, revisions and history (up to --at, if given), and
everything in it is verified. FILE remembers its origin for pull and push, and
appears only when complete. To resume an interrupted clone, run the same command
again.

With --lazy, content stays in the bucket. Names, history and sizes are available
immediately; content is fetched on first read and kept. --keep SIZE limits it to
about that size. stardust pull --keep all fetches the rest.

A clone of an encrypted file or bucket is encrypted with the same keys. --encrypt
gives the clone its own keys: use it to encrypt a plain database or to rekey an
encrypted one.`,
		Example: `  stardust clone s3://backups/photos photos.stardust
  stardust clone s3://backups/photos before.stardust --at 1200
  stardust clone s3://backups/photos photos.stardust --keep 20GB
  stardust clone photos.stardust secret.stardust --encrypt`,
		Args:    arguments(2, 2),
		GroupID: groupBuckets,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			from, err := findPlace(args[0])
			if err != nil {
				return err
			}
			options := bucketdb.PullOptions{Problem: e.problem, Keep: keep.Keep, Plain: plain}
			if lazy && options.Keep == 0 {
				options.Keep = bucketdb.KeepRead
			}
			if from.file != "" && options.Keep != 0 {
				return usagef("--lazy and --keep are for a bucket; %s is a file", quote(args[0]))
			}
			if options.Encryption, err = e.newEncryption(ctx); err != nil {
				return err
			}
			if options.At, err = at.in(ctx, e, from, nil); err != nil {
				return err
			}
			if options.URL, err = from.lasting(); err != nil {
				return err
			}
			err = onFullDisk(args[1], e.clone(ctx, from, args[1], asJSON, &options))
			return stopped(ctx, err, "run the same command again to continue")
		},
		ValidArgsFunction: e.complete(completeLocal, completeFile),
	}
	cmd.Flags().Var(&at, "at", "stop at this revision, tag or time")
	cmd.Flags().BoolVar(&lazy, "lazy", false, "leave the content in the bucket until it is read")
	keep.addFlag(cmd)
	e.keys.addNewFlags(cmd.Flags())
	cmd.Flags().BoolVar(&plain, "plain", false, "do not encrypt the clone of an encrypted database")
	cmd.MarkFlagsMutuallyExclusive("plain", "encrypt")
	jsonFlag(cmd, &asJSON)
	return cmd
}

func (e *env) clone(ctx context.Context, from place, file string, asJSON bool, options *bucketdb.PullOptions) error {
	likeSource := options.Encryption == nil && !options.Plain
	if from.file != "" {
		return from.inFile(ctx, e, false, func(other *stardust.DB) error {
			if likeSource && !other.Encrypted() {
				if err := e.checkPlainCopy(file, "add --encrypt"); err != nil {
					return err
				}
			}
			return e.carry("clone", "Cloned", from, asJSON, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
				options.Progress = progress
				return bucketdb.CloneFile(ctx, other, file, options)
			})
		})
	}
	return from.inBucket(ctx, e, nil, func(store objectstore.Store) error {
		if _, encrypted := store.(*bucketdb.EncryptedStore); likeSource && !encrypted && e.keys.given() && checkDatabase(ctx, store) == nil {
			if err := e.checkPlainCopy(file, "add --encrypt"); err != nil {
				return err
			}
		}
		return e.carry("clone", "Cloned", from, asJSON, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
			options.Progress = progress
			return bucketdb.Clone(ctx, store, file, options)
		})
	})
}
