package main

import (
	"cmp"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

func newReplicateCommand(e *env) *cobra.Command {
	r := replicating{env: e}
	cmd := &cobra.Command{
		Use:   "replicate FILE URL -- COMMAND...",
		Short: "Run a service, and keep its database in a bucket",
		Long: `Make FILE ready, run COMMAND, and push FILE's commits to URL until COMMAND has ended.
This is meant as the entry point of a container.

A missing FILE is restored from URL, and so is one that has never had a file or
directory in it. If the bucket is empty too, this is the first start, and FILE begins
empty. Wrong keys or an outage never give an empty FILE.

If the bucket has newer commits, FILE gets them first. If each has commits that the
other lacks, FILE is left as it is, and COMMAND does not start. During an outage of
the bucket, COMMAND starts only if FILE exists and has commits.

Signals are passed on to COMMAND. When it and its workers have ended, the last commits
are pushed. The exit code is COMMAND's, or 1 if that push did not succeed within
--stop-timeout. Workers that outlive COMMAND get SIGTERM, and are killed after
--stop-timeout. The exit code is 126 or 127 if COMMAND cannot be run, and 128 plus the
number of a signal that has ended it.

If a push meets another machine's commits, COMMAND is stopped, and FILE's own commits are
replayed after the other's, and pushed. The exit code is 1 if that leaves out a change, or
gets nowhere for --stop-timeout.

Once another machine's commits were seen, writes fail, and the first one stops COMMAND.
A COMMAND that only reads goes on, after a warning.

With --live, each write is in the bucket before it returns, and any number of machines
may run at once. COMMAND starts without the content, which is fetched when it is read.
It must open FILE with the option shared. Whoever may write FILE then writes to URL.
With --consistent, each read asks the bucket first, and fails in an outage.

With --gc-every it also frees the space of what FILE has forgotten, as stardust gc does.`,
		Example: `  stardust replicate /data/app.stardust s3://backups/app -- gunicorn app:application
  stardust replicate app.stardust s3://backups/app --gc-every 1h --metrics :9101 -- node server.js
  stardust replicate --live --consistent /data/app.stardust s3://apps/app -- gunicorn app:application`,
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() != 2 || len(args) < 3 {
				return ui.Usagef("it takes %s", cmd.Use)
			}
			return nil
		},
		GroupID: groupBuckets,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			r.file = args[0]
			r.to, err = open.FindPlace(args[1])
			if err != nil {
				return err
			}
			r.gcTombstones, err = tombstoneAge(cmd, "gc-keep-tombstones", r.gcTombstones)
			if err != nil {
				return err
			}
			if err := r.check(cmd); err != nil {
				return err
			}
			return r.run(cmd.Context(), args[2:])
		},
		ValidArgsFunction: complete(e, completeFile, completeLocal),
	}
	r.pace.addFlags(cmd, "")
	cmd.Flags().BoolVar(&r.live, "live", false, "store each write in the bucket before it returns, so that several machines can run")
	cmd.Flags().BoolVar(&r.consistent, "consistent", false, "with --live, let each read see every write that any machine has acknowledged")
	cmd.Flags().Var(&r.keep, "keep", "with --live, how much content FILE caches: a size such as 20GB, or read (all that fits on the disk)")
	cmd.Flags().DurationVar(&r.gcEvery, "gc-every", 0, "run gc at the start, and then with pauses of this length")
	cmd.Flags().DurationVar(&r.gcKeep, "gc-keep", 24*time.Hour, "with --gc-every, spare what was forgotten less than this long ago")
	cmd.Flags().DurationVar(&r.gcTombstones, "gc-keep-tombstones", 0, "with --gc-every, delete tombstones after this long; see gc --help for when that is safe")
	cmd.Flags().BoolVar(&e.Keys.Encrypt, "encrypt", false, "at a first start, encrypt the database with the passphrase or identity that is given")
	return cmd
}

// check refuses arguments and flags that make no sense.
func (r *replicating) check(cmd *cobra.Command) error {
	needsLive := r.consistent || r.keep.Keep != 0
	switch {
	case open.IsBucket(r.file):
		return ui.Usagef("%s is a bucket; the database file comes first", ui.Quote(open.Redacted(r.file)))
	case r.to.File != "":
		return ui.Usagef("%s is no bucket; name a URL, or a directory that exists", ui.Quote(r.to.Text))
	case needsLive && !r.live:
		return ui.Usagef("--consistent and --keep require --live")
	case r.keep.Keep == bucketdb.KeepAll:
		return ui.Usagef("--live fetches content when it is read; --keep takes a size, or read")
	case r.gcEvery < 0 || r.gcKeep < 0:
		return ui.Usagef("--gc-every and --gc-keep cannot be negative")
	case r.gcEvery == 0 && cmd.Flags().Changed("gc-keep"):
		return ui.Usagef("--gc-keep requires --gc-every")
	case r.gcEvery == 0 && r.gcTombstones != 0:
		return ui.Usagef("--gc-keep-tombstones requires --gc-every")
	case r.env.Keys.Encrypt && r.env.OpensWithoutKey(r.file): // its restore would be encrypted, which the service does not expect
		return ui.Usagef("%s is not encrypted; stardust clone --encrypt makes a file that is", ui.Quote(r.file))
	}
	return cmp.Or(open.CheckNewPath(r.file), r.pace.check())
}
