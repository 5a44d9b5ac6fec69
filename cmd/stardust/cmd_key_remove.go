package main

import (
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

func newKeyRemoveCommand(e *env) *cobra.Command {
	return &cobra.Command{
		Use:   "remove FILE|URL NUMBER",
		Short: "Remove a key, unless it is the last one",
		Long: `Remove a key by its number, as shown by stardust key list. The last remaining key
cannot be removed. The file's next push removes the key from its bucket too.

Open the database with a key that will stay, so that you know that key works. If you
type the passphrase that is to be removed, the command refuses. If that passphrase
comes from a file or a variable, the command removes it and warns.`,
		Example: `  stardust key remove photos.stardust 2`,
		Args:    arguments(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			number, err := strconv.Atoi(args[1])
			if err != nil {
				return ui.Usagef("%s is not the number of a key", ui.Quote(args[1]))
			}
			inUse := e.KeyInUse()
			return e.WithKeyring(cmd.Context(), args[0], true, func(keys open.Keyring) error {
				if keys == nil {
					return errPlain(args[0])
				}
				if number == inUse() && e.Keys.Asked != "" {
					return fmt.Errorf("key %d is the passphrase that you typed; type one that stays, so that you are not locked out", number)
				}
				err := keys.RemoveKey(number)
				if err == nil && number == inUse() { // even with --quiet
					fmt.Fprintf(e.Err, "key %d was the one that you gave, and does not open the database any more; try another one now\n", number)
				}
				return err
			})
		},
		ValidArgsFunction: complete(e, completeFile, completeNothing),
	}
}
