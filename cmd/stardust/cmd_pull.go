package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/objectstore"
)

func newPullCommand(e *env) *cobra.Command {
	var at revision
	var asJSON, plain, replay bool
	var keep keeping
	cmd := &cobra.Command{
		Use:   "pull FILE [FROM]",
		Short: "Fetch new commits into a database",
		Long: `Update FILE with new data from the remote FROM: a bucket URL, a directory, or a database
file. FROM defaults to the remote that FILE was cloned from. If there is none, and FILE
was pushed to just one remote, that one is used. Every chunk and every file's content
is verified. An interrupted pull keeps its progress, and the next one resumes.

If FILE and FROM each have commits that the other lacks, they have diverged. Nothing is
changed then, and the error says where they diverged. But if FILE's own commits only
record jobs that changed nothing, they are replayed without being asked for.

--replay resolves that, as a rebase does in git. FILE gets FROM's commits, and then its
own commits again, with new revisions. The old database stays as FILE.diverged. A file
that both sides changed is kept twice, with FILE's version as NAME.conflict-XXXXXXXX.
FROM's changes are never undone, with one exception: if both sides had a file and either
has purged it, it stays purged, with the other side's edits. The replay names such files.
FILE is a new file afterwards, so restart its read-only servers, mounts and programs.

A pull brings back the revisions that FILE has forgotten, if another machine pushed before
FILE could. It says so; forget again then.

--keep changes how much content FILE holds from now on; see stardust clone.`,
		Example: `  stardust pull photos.stardust
  stardust pull photos.stardust s3://backups/photos --at 1200
  stardust pull photos.stardust --keep all`,
		Args:    arguments(1, 2),
		GroupID: groupBuckets,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			options := bucketdb.PullOptions{Problem: e.Problem, Keep: keep.Keep, Plain: plain}
			if replay {
				return runReplay(ctx, e, args, options, asJSON, true)
			}
			onlyRuns := false
			err := e.WriteAlone(ctx, args[0], false, func(s *open.Session) error {
				from, err := otherPlace(ctx, s.DB, args)
				if err != nil {
					return err
				}
				if from.File != "" && options.Keep != 0 {
					return ui.Usagef("--keep is for a bucket; %s is a file", ui.Quote(from.Text))
				}
				if options.At, err = at.in(ctx, e, from, s.DB); err != nil {
					return err
				}
				if len(args) > 1 {
					if options.URL, err = from.Absolute(); err != nil {
						return err
					}
				}
				err = runPull(ctx, e, s.DB, from, asJSON, &options)
				onlyRuns = !at.set && divergedByRuns(s.DB, err)
				return err
			})
			if onlyRuns {
				return runReplay(ctx, e, args, options, asJSON, false)
			}
			return ui.Stopped(ctx, err, "progress is saved; run the same command again to continue")
		},
		ValidArgsFunction: complete(e, completeFile, completeLocal),
	}
	keep.addFlag(cmd)
	cmd.Flags().Var(&at, "at", "stop at this revision, tag or time")
	cmd.Flags().BoolVar(&plain, "plain", false, "pull from an encrypted file into an unencrypted one")
	cmd.Flags().BoolVar(&replay, "replay", false, "if the histories have diverged, put the file's own commits after the other's")
	cmd.MarkFlagsMutuallyExclusive("replay", "at")
	jsonFlag(cmd, &asJSON)
	return cmd
}

func runPull(ctx context.Context, e *env, db *stardust.DB, from open.Place, asJSON bool, options *bucketdb.PullOptions) error {
	if from.File != "" {
		return from.InFile(ctx, &e.Opener, false, func(other *stardust.DB) error {
			return carry(e, "pull", "Pulled", from, asJSON, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
				options.Progress = progress
				return bucketdb.Copy(ctx, other, db, options)
			})
		})
	}
	return from.InBucket(ctx, &e.Opener, db, func(store objectstore.Store) error {
		return carry(e, "pull", "Pulled", from, asJSON, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
			options.Progress = progress
			return bucketdb.Pull(ctx, db, store, options)
		})
	})
}
