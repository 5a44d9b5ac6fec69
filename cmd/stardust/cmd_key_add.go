package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
)

func newKeyAddCommand(e *env) *cobra.Command {
	var label, file, recipient string
	cmd := &cobra.Command{
		Use:   "add FILE|URL",
		Short: "Add a passphrase or an age recipient",
		Long: `Add a passphrase, entered twice at the terminal or read from the first line of
--new-passphrase-file, or add an age recipient with --recipient. A bucket has its
own keys: a key added to a file does not open the bucket.`,
		Example: `  stardust key add photos.stardust --label "in the safe"
  stardust key add photos.stardust --recipient age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p`,
		Args: arguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.withKeyring(cmd.Context(), args[0], true, func(keys keyring) error {
				if keys == nil {
					return errPlain(args[0])
				}
				key, err := e.addKey(cmd.Context(), keys, label, file, recipient)
				if err == nil {
					e.notice("added key %d", key.Number)
				}
				return err
			})
		},
		ValidArgsFunction: e.complete(completeFile),
	}
	cmd.Flags().StringVar(&label, "label", "", "label for the passphrase; up to 32 bytes are kept, encrypted")
	cmd.Flags().StringVar(&file, newPassphraseFlag, "", "file with the new passphrase")
	cmd.Flags().StringVar(&recipient, "recipient", "", "an age recipient, age1…")
	cmd.MarkFlagsMutuallyExclusive("recipient", newPassphraseFlag)
	cmd.MarkFlagsMutuallyExclusive("recipient", "label")
	return cmd
}

// errPlain is the error of a change to keys that are not there.
func errPlain(text string) error {
	return fmt.Errorf("%s is not encrypted; clone it to an encrypted one", quote(text))
}

func (e *env) addKey(ctx context.Context, keys keyring, label, file, recipient string) (key stardust.Key, err error) {
	if recipient != "" {
		return keys.AddRecipient(recipient)
	}
	var passphrase string
	if file != "" {
		passphrase, err = readPassphrase(file)
	} else {
		passphrase, err = e.askPassphrase(ctx, true)
	}
	if err != nil {
		return key, err
	}
	return keys.AddPassphrase(passphrase, label)
}
