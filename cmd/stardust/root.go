package main

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stardustdb/stardust/cmd/stardust/internal/care"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/files"
	"github.com/stardustdb/stardust/cmd/stardust/internal/mirrorcmd"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/past"
	"github.com/stardustdb/stardust/cmd/stardust/internal/serve"
	"github.com/stardustdb/stardust/cmd/stardust/internal/transfer"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// defaultLockTimeout is how long a command waits for another writer.
const defaultLockTimeout = 5 * time.Second

// newRootCommand returns the whole command line.
func newRootCommand(e *cli.Env) *cobra.Command {
	var wantsVersion bool
	root := &cobra.Command{
		Use:   "stardust",
		Short: "An object database in one file, and a local mirror of a bucket",
		Long: `Stardust has two halves.

The database keeps files with their history, in one file. Programs embed it, and these
commands fill, inspect, serve and replicate it. Every change is an atomic commit, every
read is verified, and equal content is stored once.

    stardust import notes.stardust ~/notes --into / --delete
    stardust export notes.stardust restored --at yesterday

The mirror is a local copy of the objects that matter in a bucket, such as those of a
SlateDB. Reads are local, and writes are durable in the bucket.

    stardust mirror serve --upstream s3://data --dir mirror

Most commands take the database FILE first and then paths in it, such as /a/b or a/b.
FILE may also be a bucket's URL, such as s3://backups/home. - stands for standard input
or output. Results go to standard output, and all else to standard error.

Ctrl-C or SIGTERM stops a command, and every commit stays whole. A large command makes
several commits, so it may be partly done. It then says what it has kept.
Exit codes: 0 done, 1 something failed, 2 invalid usage, 130 interrupted.`,
		Args:          cli.RequireArguments(0, -1),
		SilenceErrors: true,
		SilenceUsage:  true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if wantsVersion && len(args) == 0 {
				printVersion(e)
				return nil
			}
			return cli.RunGroup(cmd, args)
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteNothing),
	}
	root.SetOut(e.Out)
	root.SetErr(e.Err)
	root.SetIn(e.In)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 {
			return cli.RunGroup(cmd, args) // the flag is of a command that does not exist
		}
		return ui.Usage(withDashAdvice(cmd, err))
	})
	root.Flags().BoolVar(&wantsVersion, "version", false, "show version information")
	flags := root.PersistentFlags()
	flags.DurationVar(&e.LockTimeout, "lock-timeout", defaultLockTimeout, "wait this long for another process that is writing to the database")
	flags.BoolVar(&e.AcceptMissingLog, "accept-missing-log", false, "open a database whose log is missing, losing the latest commits")
	flags.StringVar(&e.Upstream, "upstream", "", "use FILE as a replica of the database at this bucket URL; writes reach the bucket before the command exits")
	flags.BoolVar(&e.StaleReads, "stale-reads", false, "with a bucket, read without asking it first: faster, and works in an outage, but may miss other machines' latest writes")
	flags.DurationVar(&e.OutageTimeout, outageFlag, open.DefaultOutageTimeout, "wait this long for a bucket that does not answer; without it only jobs wait, such as import, export or push, for 10m")
	flags.Lookup(outageFlag).DefValue = "0" // the help omits this default
	e.Keys.AddFlags(flags)
	addBandwidthFlags(e, flags)
	flags.BoolVarP(&e.Quiet, "quiet", "q", false, "hide the progress bar and notices")
	flags.BoolVarP(&e.Verbose, "verbose", "v", false, "log database activity to standard error")
	root.AddGroup(
		&cobra.Group{ID: cli.GroupDaily, Title: "The database, in daily use:"},
		&cobra.Group{ID: cli.GroupMirror, Title: "The mirror:"},
		&cobra.Group{ID: cli.GroupTransfer, Title: "Move files in and out:"},
		&cobra.Group{ID: cli.GroupLook, Title: "Inspect:"},
		&cobra.Group{ID: cli.GroupChange, Title: "Change:"},
		&cobra.Group{ID: cli.GroupPast, Title: "History:"},
		&cobra.Group{ID: cli.GroupCare, Title: "Maintenance:"},
		&cobra.Group{ID: cli.GroupBuckets, Title: "Buckets:"},
	)
	for _, cmd := range commands(e) {
		if slices.Contains(dailyCommands(), cmd.Name()) {
			cmd.GroupID = cli.GroupDaily
		}
		root.AddCommand(cmd)
	}
	suggestCommands(root)
	addNoCreateFlag(e, root)
	addPrintCommitFlag(e, root)
	useOwnParsers(root)
	showSwitchesPlainly(root)
	checkBeforeRunning(e, root)
	return root
}

// dailyCommands returns the everyday commands, which the help lists first. The README begins with five of them.
func dailyCommands() []string {
	return strings.Fields("put find rm undo cat ls get log import export forget mount")
}

// commands returns all commands and groups of commands.
func commands(e *cli.Env) []*cobra.Command {
	return slices.Concat(
		files.Commands(e), transfer.Commands(e), past.Commands(e, care.Compact), care.Commands(e), serve.Commands(e), mirrorcmd.Commands(e),
		manCommands(e), []*cobra.Command{newDemoCommand(e), newVersionCommand(e)},
	)
}

// checkBeforeRunning gives the commands of a group the checks that all command lines share.
func checkBeforeRunning(e *cli.Env, group *cobra.Command) {
	for _, cmd := range group.Commands() {
		cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
			if err := checkFlagGroups(cmd); err != nil {
				return err
			}
			if err := refuseUnsetVariables(cmd, args); err != nil {
				return err
			}
			cli.NoteRevisionsLikeYears(e, cmd)
			e.TakesBuckets = acceptsBucketURL(cmd)
			if err := checkSeries(e, cmd, args); err != nil {
				return err
			}
			outage, err := outageSettingsOf(e, cmd)
			e.Outage = outage
			if err := cmp.Or(err, checkNewPaths(cmd, args)); err != nil {
				return err
			}
			return convertBackslashes(e, cmd, args)
		}
		checkBeforeRunning(e, cmd)
	}
}

// checkFlagGroups turns flags that exclude each other into usage errors, in words.
func checkFlagGroups(cmd *cobra.Command) error {
	if upstream := cmd.Flags().Lookup("upstream"); upstream != nil && upstream.Changed && cmd.GroupID == cli.GroupBuckets {
		return ui.Usagef("--upstream is for commands that work on a database; %s takes URLs as arguments", cmd.Name())
	}
	if cmd.ValidateFlagGroups() == nil {
		return nil
	}
	var given []string
	cmd.Flags().Visit(func(f *pflag.Flag) { given = append(given, "--"+f.Name) })
	return ui.Usagef("%s cannot be used together", strings.Join(given, " and "))
}
