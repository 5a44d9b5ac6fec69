package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/bucketurl"
)

// addBandwidthFlags adds the limits that hold for every store that a command opens.
func addBandwidthFlags(e *cli.Env, flags *pflag.FlagSet) {
	e.Bandwidth.Up, e.Bandwidth.Down = 0, 0 // the demo runs several command lines
	flags.Var(cli.ByteRate{ByteSize: (*cli.ByteSize)(&e.Bandwidth.Up)}, "limit-upload", "send at most this many bytes a second to a bucket, such as 2MB")
	flags.Var(cli.ByteRate{ByteSize: (*cli.ByteSize)(&e.Bandwidth.Down)}, "limit-download", "receive at most this many bytes a second from a bucket")
}

const outageFlag = "outage-timeout"

// outageSettingsOf returns how a command waits for its bucket. Without --outage-timeout, only long jobs such as import wait.
// Other commands have a user waiting for them, and those that follow or serve retry by themselves.
func outageSettingsOf(e *cli.Env, cmd *cobra.Command) (*bucketurl.Outage, error) {
	timeout := e.OutageTimeout
	if timeout < 0 {
		return nil, ui.Usagef("--%s: it cannot be negative", outageFlag)
	}
	jobs := strings.Fields("import export put get cat tar untar watch tag forget compact check backup push pull clone replicate fsck gc")
	isJob := cmd.Parent() == cmd.Root() && slices.Contains(jobs, cmd.Name())
	if cmd.Flags().Changed("follow") || !isJob && !cmd.Flags().Changed(outageFlag) {
		return nil, nil
	}
	return open.NewOutage(cmd.Context(), &e.Terminal, timeout), nil
}

// acceptsBucketURL reports whether a command opens the database at a URL that is given in place of
// FILE. The other commands are about a file itself, or work on the bucket's objects.
func acceptsBucketURL(cmd *cobra.Command) bool {
	others := strings.Fields("backup salvage heal compression check compact push pull clone replicate fsck gc")
	return cmd.Parent() == cmd.Root() && !slices.Contains(others, cmd.Name())
}

// addPrintCommitFlag gives the flag --print-commit to the commands that make commits and then end.
func addPrintCommitFlag(e *cli.Env, root *cobra.Command) {
	names := strings.Fields("import put untar mkdir cp mv rm patch tag restore undo branch merge forget")
	for _, cmd := range root.Commands() {
		if !slices.Contains(names, cmd.Name()) {
			continue
		}
		isAsked := cmd.Flags().Bool("print-commit", false, "print the revision that this makes, or 0 for none, as the last line")
		run := cmd.RunE
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			ctx, commits := stardust.TrackCommits(cmd.Context())
			cmd.SetContext(ctx)
			err := run(cmd, args)
			if *isAsked && (err == nil || commits.Last() != 0) { // a command that fails may have done a part
				e.Printf("%d\n", commits.Last())
			}
			return err
		}
	}
}

// addNoCreateFlag adds --no-create to the commands that make a missing database on their way.
func addNoCreateFlag(e *cli.Env, root *cobra.Command) {
	for _, cmd := range root.Commands() {
		if slices.Contains([]string{"import", "put", "mkdir", "untar", "watch", "serve", "mount", "push"}, cmd.Name()) {
			cmd.Flags().BoolVar(&e.NoCreate, "no-create", false, "fail if the database is missing, as on a disk that is not mounted")
		}
	}
}

// checkNewPaths calls [open.CheckNewPath] for each local path that a command line may create,
// except the database that the command opens.
func checkNewPaths(cmd *cobra.Command, args []string) error {
	var paths []string
	switch strings.TrimPrefix(cmd.CommandPath(), "stardust ") {
	case "demo", "man", "user add", "token add":
		paths = append(paths, cli.OptionalArgument(args, 0))
	case "backup", "salvage", "clone", "store get":
		paths = append(paths, cli.OptionalArgument(args, 1))
	case "get":
		paths = append(paths, cli.OptionalArgument(args, 2))
	case "export":
		paths = append(paths, args[len(args)-1])
	}
	for _, name := range []string{"dir", "drafts"} {
		if f := cmd.Flags().Lookup(name); f != nil {
			paths = append(paths, f.Value.String())
		}
	}
	for _, path := range paths {
		if err := open.CheckNewPath(path); err != nil {
			return err
		}
	}
	return nil
}
