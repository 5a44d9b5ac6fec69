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
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/history/replay"
	"github.com/stardustdb/stardust/objectstore"
)

func newPullCommand(e *cli.Env) *cobra.Command {
	var at cli.RevisionFlag
	var asJSON, replay bool
	var keep keepFlag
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
FROM's changes are never undone, with two exceptions. If both sides had a file and either
has purged it, it stays purged, with the other side's edits. The replay names such files.
And an import with --delete is repeated as a whole state, so each such backup restores
exactly what its source had. The newest becomes the latest state of its directory, and the
replay names the revision of the other.
If both sides have forgotten their last common revision, every change in doubt is kept twice.
FILE is a new file afterwards, so restart its read-only servers, mounts and programs.

A pull brings back the revisions that FILE has forgotten, if another machine pushed before
FILE could. It says so; forget again then.

--keep changes how much content FILE holds from now on; see stardust clone. Before a full
replica keeps less, the bucket's copy of its content is downloaded and verified.`,
		Example: `  stardust pull photos.stardust
  stardust pull photos.stardust s3://backups/photos --at 1200
  stardust pull photos.stardust --keep all`,
		Args:    cli.RequireArguments(1, 2),
		GroupID: cli.GroupBuckets,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			options := bucketdb.PullOptions{Problem: e.Problem, Keep: keep.Keep, Plain: e.Keys.Plain}
			e.Keys.AllowPlain(args[0])
			if replay {
				return runReplay(ctx, e, args, options, asJSON, true)
			}
			onlyRuns := false
			err := e.WriteAlone(ctx, args[0], false, func(s *open.Session) error {
				from, err := chooseRemote(ctx, e, s.DB, args)
				if err != nil {
					return err
				}
				if from.File != "" && options.Keep != 0 {
					return ui.Usagef("--keep is for a bucket; %s is a file", ui.Quote(from.Text))
				}
				if options.At, err = at.ResolveAtRemote(ctx, e, from, s.DB); err != nil {
					return err
				}
				if len(args) > 1 {
					if options.URL, err = from.Absolute(); err != nil {
						return err
					}
				}
				err = runPull(ctx, e, s.DB, from, asJSON, &options)
				onlyRuns = !at.IsSet && divergedOnlyByRunRecords(s.DB, err)
				return err
			})
			if onlyRuns {
				return runReplay(ctx, e, args, options, asJSON, false)
			}
			return ui.Stopped(ctx, err, "progress is saved; run the same command again to continue")
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompleteLocal),
	}
	keep.addFlag(cmd)
	cmd.Flags().Var(&at, "at", "stop at this revision, tag or time")
	cmd.Flags().BoolVar(&e.Keys.Plain, "plain", false, "pull from an encrypted file into an unencrypted one")
	cmd.Flags().BoolVar(&replay, "replay", false, "if the histories have diverged, put the file's own commits after the other's")
	cmd.MarkFlagsMutuallyExclusive("replay", "at")
	cli.AddJSONFlag(cmd, &asJSON)
	return cmd
}

func runPull(ctx context.Context, e *cli.Env, db *stardust.DB, from open.Remote, asJSON bool, options *bucketdb.PullOptions) error {
	if from.File != "" {
		return from.InFile(ctx, &e.Opener, db, false, func(other *stardust.DB) error {
			return runReplication(e, "pull", "Pulled", from, asJSON, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
				options.Progress = progress
				return bucketdb.Copy(ctx, other, db, options)
			})
		})
	}
	return from.InBucket(ctx, &e.Opener, db, func(store objectstore.Store) error {
		return runReplication(e, "pull", "Pulled", from, asJSON, func(progress func(bucketdb.Progress)) (*bucketdb.Report, error) {
			options.Progress = progress
			return bucketdb.Pull(ctx, db, store, options)
		})
	})
}

// replayOutcome is the report of pull --replay as --json prints it.
type replayOutcome struct {
	replicationOutcome
	Replayed  int64             `json:"replayed"`
	Conflicts []replay.Conflict `json:"conflicts"`
	Purged    []string          `json:"purged,omitempty"`
	Copies    []string          `json:"copies,omitempty"`
	Older     []replay.Backup   `json:"older,omitempty"`
	Original  string            `json:"original,omitempty"`
}

// divergedOnlyByRunRecords reports whether an error is that of a file whose own commits only record runs.
func divergedOnlyByRunRecords(db *stardust.DB, err error) bool {
	diverged, ok := errors.AsType[*bucketdb.DivergedError](err)
	return ok && replay.OnlyRuns(db, diverged.Revision)
}

// runReplay runs pull --replay. Without keepOld, the old file is removed, if the new one has all of it.
func runReplay(ctx context.Context, e *cli.Env, args []string, pull bucketdb.PullOptions, asJSON, keepOld bool) error {
	file := args[0]
	var from open.Remote
	var keys *stardust.DB // closed, but its key may open the bucket
	err := e.ReadBeside(ctx, file, func(db *stardust.DB) (err error) {
		keys = db
		if from, err = chooseRemote(ctx, e, db, args); err == nil && len(args) > 1 {
			pull.URL, err = from.Absolute()
		}
		return err
	})
	if err != nil {
		return err
	}
	if from.File != "" && pull.Keep != 0 {
		return ui.Usagef("--keep is for a bucket; %s is a file", ui.Quote(from.Text))
	}
	bar := e.NewBar("pull", 0)
	pull.Progress = func(p bucketdb.Progress) { bar.Set(p.Bytes) }
	options := &bucketdb.ReplayOptions{PullOptions: pull, Database: e.Options(false)}
	options.Database.Encryption = &stardust.Encryption{Like: (*core.DB)(keys)}
	report := new(bucketdb.ReplayReport)
	if from.File != "" {
		err = from.InFile(ctx, &e.Opener, keys, false, func(other *stardust.DB) (err error) {
			report, err = bucketdb.ReplayFile(ctx, file, other, options)
			return err
		})
	} else {
		err = from.InBucket(ctx, &e.Opener, keys, func(store objectstore.Store) (err error) {
			report, err = bucketdb.Replay(ctx, file, store, options)
			return err
		})
	}
	bar.Done(report.Bytes)
	if err != nil {
		return ui.Stopped(ctx, open.OnFullDisk(file, err), "nothing is lost; run the same command again")
	}
	if report.StillRead {
		warnOfStaleReaders(e, file)
	}
	for _, name := range report.Stranded() {
		warnRemoteCannotFollow(e, name)
	}
	if !keepOld && report.Superseded && system.Remove(report.Original) == nil {
		report.Original, report.Replayed = "", nil
	}
	return printReplayed(e, from, report, asJSON)
}

// warnRemoteCannotFollow says that a remote cannot follow the replayed file. name is empty if it is not known.
func warnRemoteCannotFollow(e *cli.Env, name string) {
	remote := "another remote"
	if name != "" {
		remote = e.Name(open.Redacted(name))
	}
	e.Warn("%s has commits to which the replay has given other revision numbers, so it takes no more pushes and no purge reaches it. "+
		"Push to a new place instead, and then delete the old one", remote)
}

func printReplayed(e *cli.Env, from open.Remote, r *bucketdb.ReplayReport, asJSON bool) error {
	out := replayOutcome{replicationOutcome: newReplicationOutcome(&r.Report), Conflicts: []replay.Conflict{}, Original: r.Original}
	if r.Replayed != nil {
		out.Replayed, out.Conflicts = r.Replayed.Commits, append(out.Conflicts, r.Replayed.Conflicts...)
		out.Purged, out.Copies, out.Older = r.Replayed.Purged, r.Replayed.Copies, r.Replayed.Older
	}
	if asJSON {
		return e.PrintJSON(out)
	}
	e.Println(replicationSummary("pull", "Pulled", e.Name(open.Redacted(from.Text)), &r.Report))
	printConflicts(e, func(format string, args ...any) { e.Printf(format+"\n", args...) }, out.Conflicts)
	for _, path := range out.Purged {
		e.Printf("purged again: %s\n", e.Name(path))
	}
	for _, path := range out.Copies {
		e.Printf(purgedCopyFormat+"\n", e.Name(path))
	}
	for _, backup := range out.Older {
		whose := "the other side's"
		if backup.Own {
			whose = "this file's"
		}
		e.Printf("both sides backed up %s: the newest backup is the latest state, and %s is revision %d\n", e.Name(backup.Path), whose, backup.Revision)
	}
	if r.Replayed == nil {
		return nil
	}
	if r.KeptBothSides {
		e.Println("The last revision that both sides had was forgotten, so both were kept. Files that the other side has removed may be back.")
	}
	advice := "which you may delete"
	if !r.Superseded {
		advice = "which alone has what was left out"
	}
	e.Printf("Replayed %s after those; stardust push sends them. The file as it was is %s, %s.\n",
		ui.Plural(out.Replayed, "commit", "commits"), e.Name(r.Original), advice)
	return nil
}

const purgedCopyFormat = "stays: %s has the content of a purged file, now or in its history; forget --path purges it too, if that must go"
