package care

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/parse"
)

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
		var size cli.ByteSize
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
