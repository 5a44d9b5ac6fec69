package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

func newKeyAddCommand(e *env) *cobra.Command {
	var label, file, recipient string
	cmd := &cobra.Command{
		Use:   "add FILE|URL",
		Short: "Add a passphrase or an age recipient",
		Long: `Add a passphrase, entered twice at the terminal or read from the first line of
--new-passphrase-file, or add an age recipient with --recipient.

The file's next push adds the key to its bucket too. That does not happen if the bucket
got keys of its own with --encrypt. Give the bucket's URL as FILE to add a key there.`,
		Example: `  stardust key add photos.stardust --label "in the safe"
  stardust key add photos.stardust --recipient age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p`,
		Args: arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.WithKeyring(cmd.Context(), args[0], true, func(keys open.Keyring) error {
				if keys == nil {
					return errPlain(args[0])
				}
				key, err := addKey(cmd.Context(), e, keys, label, file, recipient)
				if err == nil {
					e.Notice("added key %d", key.Number)
				}
				return err
			})
		},
		ValidArgsFunction: complete(e, completeFile),
	}
	cmd.Flags().StringVar(&label, "label", "", "label for the passphrase; up to 32 bytes are kept, encrypted")
	cmd.Flags().StringVar(&file, open.NewPassphraseFlag, "", "file with the new passphrase")
	cmd.Flags().StringVar(&recipient, "recipient", "", "an age recipient, age1…")
	cmd.MarkFlagsMutuallyExclusive("recipient", open.NewPassphraseFlag)
	cmd.MarkFlagsMutuallyExclusive("recipient", "label")
	return cmd
}

// errPlain is the error of a change to keys that are not there.
func errPlain(text string) error {
	return fmt.Errorf("%s is not encrypted; clone it to an encrypted one", ui.Quote(text))
}

func addKey(ctx context.Context, e *env, keys open.Keyring, label, file, recipient string) (key stardust.Key, err error) {
	if recipient != "" {
		return keys.AddRecipient(recipient)
	}
	var passphrase string
	if file != "" {
		passphrase, err = open.ReadPassphrase(file)
	} else {
		passphrase, err = e.AskPassphrase(ctx, true)
	}
	if err != nil {
		return key, err
	}
	return keys.AddPassphrase(passphrase, label)
}
