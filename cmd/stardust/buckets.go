package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// addBandwidthFlags adds the limits that hold for every store that a command opens.
func addBandwidthFlags(e *env, flags *pflag.FlagSet) {
	e.Bandwidth.Up, e.Bandwidth.Down = 0, 0 // the demo runs several command lines
	flags.Var(byteRate{(*byteSize)(&e.Bandwidth.Up)}, "limit-upload", "send at most this many bytes a second to a bucket, such as 2MB")
	flags.Var(byteRate{(*byteSize)(&e.Bandwidth.Down)}, "limit-download", "receive at most this many bytes a second from a bucket")
}

// readsBuckets reports whether a command takes a bucket's URL in place of FILE. Those that are
// about the file itself, such as check, would describe the cache.
func readsBuckets(cmd *cobra.Command) bool {
	names := strings.Fields("ls tree cat stat find du log diff tag get export tar")
	return cmd.Parent() == cmd.Root() && slices.Contains(names, cmd.Name())
}
