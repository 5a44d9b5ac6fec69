package cli

import (
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/parse"
)

// AgeAnnotation marks the flags that [AgeVar] has defined.
const AgeAnnotation = "age"

// AgeVar defines a duration flag for the age at which something expires. Such an age is often
// months, so 6m is refused as ambiguous.
func AgeVar(flags *pflag.FlagSet, age *time.Duration, name string, value time.Duration, usage string) {
	flags.DurationVar(age, name, value, usage)
	flags.Lookup(name).Annotations = map[string][]string{AgeAnnotation: {}}
}

// RequireArguments demands between low and high arguments; high < 0 means no upper
// bound. The command's Use line names them.
func RequireArguments(low, high int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) == 0 && cmd.Flags().Changed("human"): // a lone -h asks for help
			return pflag.ErrHelp
		case len(args) < low:
			return ui.Usagef("too few arguments; it takes %s", cmd.Use)
		case high >= 0 && len(args) > high:
			return ui.Usagef("too many arguments; it takes %s", cmd.Use)
		}
		return nil
	}
}

// OptionalArgument returns argument i, or empty when there are fewer.
func OptionalArgument(args []string, i int) string {
	if i < len(args) {
		return args[i]
	}
	return ""
}

// ByteSize is a flag with a number of bytes, such as 10GiB.
type ByteSize int64

// String implements pflag.Value.
func (b *ByteSize) String() string {
	if *b == 0 {
		return ""
	}
	return ui.Size(int64(*b))
}

// Set implements pflag.Value.
func (b *ByteSize) Set(text string) error {
	n, err := parse.Size(text, parse.Decimal)
	*b = ByteSize(n)
	return err
}

// Type implements pflag.Value.
func (b *ByteSize) Type() string { return "size" }

// ByteRate is a flag with a number of bytes a second, such as 50MiB or 50MiB/s.
type ByteRate struct{ *ByteSize }

// Set implements pflag.Value.
func (b ByteRate) Set(text string) error { return b.ByteSize.Set(strings.TrimSuffix(text, "/s")) }

// SizeFormat says how a listing prints numbers of bytes: for people on a terminal,
// in full in a pipe, or as the flags say.
type SizeFormat struct{ bytes, human bool }

// AddFlags adds --bytes and --human to a command.
func (s *SizeFormat) AddFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&s.bytes, "bytes", false, "print sizes in bytes (the default in a pipe)")
	short := ""
	if cmd.GroupID == GroupLook { // as in ls -lh; where a command changes things, -h must stay help
		short = "h"
		cmd.Flags().Bool("help", false, "help for "+cmd.Name())
	}
	cmd.Flags().BoolVarP(&s.human, "human", short, false, "print sizes as KiB, MiB and so on (the default on a terminal)")
	cmd.MarkFlagsMutuallyExclusive("bytes", "human")
}

// Format returns a size as the flags and the terminal want it.
func (s *SizeFormat) Format(e *Env, n int64) string {
	if s.human || e.OutTerminal && !s.bytes {
		return ui.Size(n)
	}
	return strconv.FormatInt(n, 10)
}

// FormatWithUnit returns a size for a sentence, with its unit: in full only when the flags
// ask for that.
func (s *SizeFormat) FormatWithUnit(n int64) string {
	if s.bytes {
		return strconv.FormatInt(n, 10) + " B"
	}
	return ui.Size(n)
}

// BucketAt returns the bucket that check or compact was given, and whether the argument names a
// bucket. A directory counts even without its first object, which may be what is damaged.
func BucketAt(text string) (at open.Remote, found bool, err error) {
	if info, err := os.Stat(text); !open.IsBucket(text) && (err != nil || !info.IsDir()) {
		return open.Remote{}, false, nil
	}
	at, err = open.FindRemote(text)
	return at, true, err
}

// CheckNotDirectory refuses a directory in place of FILE, which is what swapped arguments look like.
func CheckNotDirectory(e *Env, file string) error {
	if info, err := os.Stat(file); err == nil && info.IsDir() && !e.UsesBucket(file) {
		return open.Failure(file, ErrIsDirectory)
	}
	return nil
}
