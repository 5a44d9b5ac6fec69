package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/objectstore"
)

func newPullCommand(e *env) *cobra.Command {
	var at revision
	var asJSON, plain bool
	var keep keeping
	cmd := &cobra.Command{
		Use:   "pull FILE [FROM]",
		Short: "Fetch new commits into a database",
		Long: `Update FILE with new data from the database at FROM: a bucket URL, a directory, or a
database file. FROM defaults to FILE's origin. Every chunk and every file's content
is verified.

An interrupted pull keeps its progress, and the next one resumes. If the histories
have diverged, nothing is changed and the error says where they diverged.

--keep changes how much content FILE holds from now on; see stardust clone.`,
		Example: `  stardust pull photos.stardust
  stardust pull photos.stardust s3://backups/photos --at 1200
  stardust pull photos.stardust --keep all`,
		Args:    arguments(1, 2),
		GroupID: groupBuckets,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			err := e.write(ctx, args[0], false, func(s *session) error {
				from, err := otherPlace(ctx, s.db, args)
				if err != nil {
					return err
				}
				options := bucketdb.PullOptions{Problem: e.problem, Keep: keep.Keep, Plain: plain}
				if from.file != "" && options.Keep != 0 {
					return usagef("--keep is for a bucket; %s is a file", quote(from.text))
				}
				if options.At, err = at.in(ctx, e, from, s.db); err != nil {
					return err
				}
				if len(args) > 1 {
					if options.URL, err = from.lasting(); err != nil {
						return err
					}
				}
				return e.pull(ctx, s.db, from, asJSON, &options)
			})
			return stopped(ctx, err, "progress is saved; run the same command again to continue")
		},
		ValidArgsFunction: e.complete(completeFile, completeLocal),
	}
	keep.addFlag(cmd)
	cmd.Flags().Var(&at, "at", "stop at this revision, tag or time")
	cmd.Flags().BoolVar(&plain, "plain", false, "pull from an encrypted file into an unencrypted one")
	jsonFlag(cmd, &asJSON)
	return cmd
}

func (e *env) pull(ctx context.Context, db *stardust.DB, from place, asJSON bool, options *bucketdb.PullOptions) error {
	if from.file != "" {
		return from.inFile(ctx, e, false, func(other *stardust.DB) error {
			return e.carry("pull", "Pulled", from, asJSON, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
				options.Progress = progress
				return bucketdb.Copy(ctx, other, db, options)
			})
		})
	}
	return from.inBucket(ctx, e, db, func(store objectstore.Store) error {
		return e.carry("pull", "Pulled", from, asJSON, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
			options.Progress = progress
			return bucketdb.Pull(ctx, db, store, options)
		})
	})
}
