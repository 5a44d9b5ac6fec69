package main

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
)

func newKeyListCommand(e *env) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "list FILE|URL",
		Short:   "List the keys",
		Example: `  stardust key list photos.stardust`,
		Args:    arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			inUse := e.KeyInUse()
			return e.WithKeyring(cmd.Context(), args[0], false, func(ring open.Keyring) error {
				var keys []stardust.Key
				if ring != nil {
					var err error
					if keys, err = ring.Keys(); err != nil {
						return err
					}
				}
				if asJSON {
					return e.PrintJSON(append([]stardust.Key{}, keys...))
				}
				if ring == nil {
					e.Notice("%s is not encrypted", args[0])
				}
				for _, k := range keys {
					e.Printf("%2d  %-10s  %s\n", k.Number, k.Kind, e.Name(k.Label))
				}
				if len(keys) > 1 {
					e.Notice("key %d is the one that you gave", inUse())
				}
				return nil
			})
		},
		ValidArgsFunction: complete(e, completeFile),
	}
	jsonFlag(cmd, &asJSON)
	return cmd
}
