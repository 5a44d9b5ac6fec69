package main

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/bucketurl"
)

// useOwnParsers gives every duration and whole number of a command, and of those below it, the
// grammar of package parse in place of pflag's, which knows no days and takes 010 for eight.
func useOwnParsers(cmd *cobra.Command) {
	replace := func(f *pflag.Flag) {
		switch f.Value.Type() {
		case "duration":
			f.Value = &durationFlag{Value: f.Value, isAge: f.Annotations[ageAnnotation] != nil}
			if f.DefValue == "0s" {
				f.DefValue = "0" // the help omits this default: a typed zero may differ from no flag
			}
		case "int", "int64":
			f.Value = integerFlag{f.Value}
		}
	}
	cmd.Flags().VisitAll(replace)
	cmd.PersistentFlags().VisitAll(replace)
	for _, below := range cmd.Commands() {
		useOwnParsers(below)
	}
}

// showSwitchesPlainly keeps the help of all commands from showing "[=true|false]" after every switch. pflag adds that
// to a value with the method IsBoolFlag, so the method is hidden just before the help is written, when cobra has added its
// own switches too.
func showSwitchesPlainly(root *cobra.Command) {
	usage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() == "bool" {
				f.Value = struct{ pflag.Value }{f.Value}
			}
		})
		return usage(cmd)
	})
}

// ageAnnotation marks the flags that [ageVar] has defined.
const ageAnnotation = "age"

// ageVar defines a duration flag for the age at which something expires. Such an age is often
// months, so 6m is refused as ambiguous.
func ageVar(flags *pflag.FlagSet, age *time.Duration, name string, value time.Duration, usage string) {
	flags.DurationVar(age, name, value, usage)
	flags.Lookup(name).Annotations = map[string][]string{ageAnnotation: {}}
}

// integerFlag reads a whole number for the flag that it wraps.
type integerFlag struct{ pflag.Value }

func (f integerFlag) Set(text string) error {
	n, err := parse.Integer(text)
	if err != nil {
		return err
	}
	return f.Value.Set(strconv.FormatInt(n, 10))
}

// durationFlag reads a duration for the flag that it wraps.
type durationFlag struct {
	pflag.Value
	isAge bool // 6m may have been meant as months
}

func (f *durationFlag) Set(text string) error {
	d, err := parse.Duration(text)
	if err != nil {
		return err
	}
	if _, err := parse.Retention(text); f.isAge && errors.As(err, new(*parse.AmbiguousError)) {
		return err
	}
	return f.Value.Set(d.String())
}

// retentionFlag is a flag that says for how long revisions are kept.
type retentionFlag time.Duration

func (r *retentionFlag) Set(text string) error {
	if text == "" { // probably a shell variable that is not set
		*r = 0
		return nil
	}
	d, err := parse.Retention(text)
	if err == nil && d <= 0 {
		err = errors.New("must be longer than zero")
	}
	*r = retentionFlag(d)
	return err
}

func (r *retentionFlag) String() string {
	if *r == 0 {
		return ""
	}
	return time.Duration(*r).String()
}

func (r *retentionFlag) Type() string { return "period" }

// requireArguments demands between low and high arguments; high < 0 means no upper
// bound. The command's Use line names them.
func requireArguments(low, high int) cobra.PositionalArgs {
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

// optionalArgument returns argument i, or empty when there are fewer.
func optionalArgument(args []string, i int) string {
	if i < len(args) {
		return args[i]
	}
	return ""
}

// byteSize is a flag with a number of bytes, such as 10GiB.
type byteSize int64

// String implements pflag.Value.
func (b *byteSize) String() string {
	if *b == 0 {
		return ""
	}
	return ui.Size(int64(*b))
}

// Set implements pflag.Value.
func (b *byteSize) Set(text string) error {
	n, err := parse.Size(text, parse.Decimal)
	*b = byteSize(n)
	return err
}

// Type implements pflag.Value.
func (b *byteSize) Type() string { return "size" }

// byteRate is a flag with a number of bytes a second, such as 50MiB or 50MiB/s.
type byteRate struct{ *byteSize }

// Set implements pflag.Value.
func (b byteRate) Set(text string) error { return b.byteSize.Set(strings.TrimSuffix(text, "/s")) }

// byteCount is a flag with a size that may also be negative or hexadecimal.
type byteCount int64

// String implements pflag.Value.
func (b *byteCount) String() string { return strconv.FormatInt(int64(*b), 10) }

// Set implements pflag.Value.
func (b *byteCount) Set(text string) error {
	n, err := parse.Integer(text)
	if err != nil {
		n, err = parse.Size(text, parse.Decimal)
	}
	*b = byteCount(n)
	return err
}

// Type implements pflag.Value.
func (b *byteCount) Type() string { return "size" }

// sizeFormat says how a listing prints numbers of bytes: for people on a terminal,
// in full in a pipe, or as the flags say.
type sizeFormat struct{ bytes, human bool }

func (s *sizeFormat) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&s.bytes, "bytes", false, "print sizes in bytes (the default in a pipe)")
	short := ""
	if cmd.GroupID == groupLook { // as in ls -lh; where a command changes things, -h must stay help
		short = "h"
		cmd.Flags().Bool("help", false, "help for "+cmd.Name())
	}
	cmd.Flags().BoolVarP(&s.human, "human", short, false, "print sizes as KiB, MiB and so on (the default on a terminal)")
	cmd.MarkFlagsMutuallyExclusive("bytes", "human")
}

// format returns a size as the flags and the terminal want it.
func (s *sizeFormat) format(e *env, n int64) string {
	if s.human || e.OutTerminal && !s.bytes {
		return ui.Size(n)
	}
	return strconv.FormatInt(n, 10)
}

// formatWithUnit returns a size for a sentence, with its unit: in full only when the flags
// ask for that.
func (s *sizeFormat) formatWithUnit(n int64) string {
	if s.bytes {
		return strconv.FormatInt(n, 10) + " B"
	}
	return ui.Size(n)
}

// keepFlag is the flag --keep.
type keepFlag struct{ bucketdb.Keep }

func (k *keepFlag) addFlag(cmd *cobra.Command) {
	cmd.Flags().Var(k, "keep", "how much content the file holds: all, read (what was read), packs (and its whole packs), or a size such as 20GB")
	_ = cmd.RegisterFlagCompletionFunc("keep", cobra.FixedCompletions([]string{"all", "read", "packs"}, cobra.ShellCompDirectiveNoFileComp)) // fails only for an unknown flag
}

// String implements pflag.Value.
func (k *keepFlag) String() string {
	switch {
	case k.Keep == bucketdb.KeepAll:
		return "all"
	case k.Keep == bucketdb.KeepRead:
		return "read"
	case k.Keep == bucketdb.KeepPacks:
		return "packs"
	case k.Keep > 0:
		return ui.Size(int64(k.Keep))
	}
	return ""
}

// Set implements pflag.Value.
func (k *keepFlag) Set(text string) error {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "all":
		k.Keep = bucketdb.KeepAll
	case "read":
		k.Keep = bucketdb.KeepRead
	case "packs":
		k.Keep = bucketdb.KeepPacks
	default:
		var size byteSize
		err := size.Set(text)
		if _, ambiguous := errors.AsType[*parse.AmbiguousError](err); ambiguous {
			return err
		}
		if err != nil || size <= 0 {
			return errors.New("must be all, read, packs, or a size such as 20GB")
		}
		k.Keep = bucketdb.Keep(size)
	}
	return nil
}

// Type implements pflag.Value.
func (k *keepFlag) Type() string { return "SIZE" }

// addBandwidthFlags adds the limits that hold for every store that a command opens.
func addBandwidthFlags(e *env, flags *pflag.FlagSet) {
	e.Bandwidth.Up, e.Bandwidth.Down = 0, 0 // the demo runs several command lines
	flags.Var(byteRate{(*byteSize)(&e.Bandwidth.Up)}, "limit-upload", "send at most this many bytes a second to a bucket, such as 2MB")
	flags.Var(byteRate{(*byteSize)(&e.Bandwidth.Down)}, "limit-download", "receive at most this many bytes a second from a bucket")
}

const outageFlag = "outage-timeout"

// outageSettingsOf returns how a command waits for its bucket. Without --outage-timeout, only long jobs such as import wait.
// Other commands have a user waiting for them, and those that follow or serve retry by themselves.
func outageSettingsOf(e *env, cmd *cobra.Command) (*bucketurl.Outage, error) {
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

// acceptsBucketURL reports whether a command opens the database at a URL that is given in place of
// FILE. The other commands are about a file itself, or work on the bucket's objects.
func acceptsBucketURL(cmd *cobra.Command) bool {
	others := strings.Fields("backup salvage heal compression fast-commits check compact push pull clone replicate fsck gc")
	return cmd.Parent() == cmd.Root() && !slices.Contains(others, cmd.Name())
}

// bucketAt returns the bucket that check or compact was given, and whether the argument names a
// bucket. A directory counts even without its first object, which may be what is damaged.
func bucketAt(text string) (at open.Remote, found bool, err error) {
	if info, err := os.Stat(text); !open.IsBucket(text) && (err != nil || !info.IsDir()) {
		return open.Remote{}, false, nil
	}
	at, err = open.FindRemote(text)
	return at, true, err
}

// checkNotDirectory refuses a directory in place of FILE, which is what swapped arguments look like.
func checkNotDirectory(e *env, file string) error {
	if info, err := os.Stat(file); err == nil && info.IsDir() && !e.UsesBucket(file) {
		return open.Failure(file, errIsDirectory)
	}
	return nil
}
