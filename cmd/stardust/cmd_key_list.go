package main

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
)

func newKeyListCommand(e *env) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "list FILE|URL",
		Short:   "List the keys",
		Example: `  stardust key list photos.stardust`,
		Args:    arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			inUse := e.keyInUse()
			return e.withKeyring(cmd.Context(), args[0], false, func(ring keyring) error {
				var keys []stardust.Key
				if ring != nil {
					var err error
					if keys, err = ring.Keys(); err != nil {
						return err
					}
				}
				if asJSON {
					return e.printJSON(append([]stardust.Key{}, keys...))
				}
				if ring == nil {
					e.notice("%s is not encrypted", args[0])
				}
				for _, k := range keys {
					e.printf("%2d  %-10s  %s\n", k.Number, k.Kind, e.name(k.Label))
				}
				if len(keys) > 1 {
					e.notice("key %d is the one that you gave", inUse())
				}
				return nil
			})
		},
		ValidArgsFunction: e.complete(completeFile),
	}
	jsonFlag(cmd, &asJSON)
	return cmd
}
