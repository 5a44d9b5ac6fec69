package main

import (
	"strconv"

	"github.com/spf13/cobra"
)

func newKeyRemoveCommand(e *env) *cobra.Command {
	return &cobra.Command{
		Use:   "remove FILE|URL NUMBER",
		Short: "Remove a key, unless it is the last one",
		Long: `Remove a key by its number, as shown by stardust key list. The last remaining key
cannot be removed.`,
		Example: `  stardust key remove photos.stardust 2`,
		Args:    arguments(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			number, err := strconv.Atoi(args[1])
			if err != nil {
				return usagef("%s is not the number of a key", quote(args[1]))
			}
			return e.withKeyring(cmd.Context(), args[0], true, func(keys keyring) error {
				if keys == nil {
					return errPlain(args[0])
				}
				return keys.RemoveKey(number)
			})
		},
		ValidArgsFunction: e.complete(completeFile, completeNothing),
	}
}
