package main

import (
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// addBandwidthFlags adds the limits that hold for every store that a command opens.
func addBandwidthFlags(e *env, flags *pflag.FlagSet) {
	e.Bandwidth.Up, e.Bandwidth.Down = 0, 0 // the demo runs several command lines
	flags.Var(byteRate{(*byteSize)(&e.Bandwidth.Up)}, "limit-upload", "send at most this many bytes a second to a bucket, such as 2MB")
	flags.Var(byteRate{(*byteSize)(&e.Bandwidth.Down)}, "limit-download", "receive at most this many bytes a second from a bucket")
}

const outageFlag = "outage-timeout"

// outageOf returns how a command waits for its bucket. Without the flag only jobs do. Somebody waits
// for the other commands, and those that follow or serve have their own ways.
func outageOf(e *env, cmd *cobra.Command) (*open.Outage, error) {
	timeout := e.outageTimeout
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

// takesBuckets reports whether a command opens the database at a URL that is given in place of FILE.
// The others are about a file itself, or work on the bucket's objects.
func takesBuckets(cmd *cobra.Command) bool {
	others := strings.Fields("backup salvage heal compression fast-commits check compact push pull clone replicate fsck gc")
	return cmd.Parent() == cmd.Root() && !slices.Contains(others, cmd.Name())
}

// bucketAt returns the bucket that check or compact was given, and whether it is one. A directory
// counts even without its first object, which may be what is damaged.
func bucketAt(text string) (at open.Place, found bool, err error) {
	if info, err := os.Stat(text); !open.IsBucket(text) && (err != nil || !info.IsDir()) {
		return open.Place{}, false, nil
	}
	at, err = open.FindPlace(text)
	return at, true, err
}

// checkNotDirectory refuses a directory in place of FILE, which is what swapped arguments look like.
func checkNotDirectory(e *env, file string) error {
	if info, err := os.Stat(file); err == nil && info.IsDir() && !e.UsesBucket(file) {
		return open.Failure(file, errIsDirectory)
	}
	return nil
}
