package main

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/bucketdb"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/parse"
)

// keeping is the flag --keep.
type keeping struct{ bucketdb.Keep }

func (k *keeping) addFlag(cmd *cobra.Command) {
	cmd.Flags().Var(k, "keep", "how much content the file holds: all, read (what was read), packs (and its whole packs), or a size such as 20GB")
	_ = cmd.RegisterFlagCompletionFunc("keep", cobra.FixedCompletions([]string{"all", "read", "packs"}, cobra.ShellCompDirectiveNoFileComp)) // the flag exists
}

// String implements pflag.Value.
func (k *keeping) String() string {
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
func (k *keeping) Set(text string) error {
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
func (k *keeping) Type() string { return "SIZE" }
