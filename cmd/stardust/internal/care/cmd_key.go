package care

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/bucketurl"
)

func newKeyCommand(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "key", Short: "Manage the keys of an encrypted database", GroupID: cli.GroupCare,
		Long: `Add, list and remove the keys of an encrypted database: passphrases and age
recipients (age-encryption.org). Any one key opens the database. Content is not
rewritten, so anyone who had a key can still open older copies; stardust clone FILE
NEW --encrypt creates a database with a new key.`,
		Args: cli.RequireArguments(0, -1),
		RunE: cli.RunGroup,
	}
	cmd.AddCommand(newKeyAddCommand(e), newKeyListCommand(e), newKeyRemoveCommand(e))
	return cmd
}

func newKeyAddCommand(e *cli.Env) *cobra.Command {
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
		Args: cli.RequireArguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.WithKeyring(cmd.Context(), args[0], true, func(keys bucketurl.Keyring) error {
				if keys == nil {
					return notEncryptedError(args[0])
				}
				key, err := addKey(cmd.Context(), e, keys, label, file, recipient)
				if err == nil {
					e.Notice("added key %d", key.Number)
				}
				return err
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile),
	}
	cmd.Flags().StringVar(&label, "label", "", "label for the passphrase; up to 32 bytes are kept, encrypted")
	cmd.Flags().StringVar(&file, open.NewPassphraseFlag, "", "file with the new passphrase")
	cmd.Flags().StringVar(&recipient, "recipient", "", "an age recipient, age1…")
	cmd.MarkFlagsMutuallyExclusive("recipient", open.NewPassphraseFlag)
	cmd.MarkFlagsMutuallyExclusive("recipient", "label")
	return cmd
}

// notEncryptedError returns the error for changing the keys of a database that is not encrypted.
func notEncryptedError(text string) error {
	return fmt.Errorf("%s is not encrypted; clone it to an encrypted one", ui.Quote(text))
}

func addKey(ctx context.Context, e *cli.Env, keys bucketurl.Keyring, label, file, recipient string) (key stardust.Key, err error) {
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

func newKeyListCommand(e *cli.Env) *cobra.Command {
	var asJSON bool
	cmd := &cobra.Command{
		Use:     "list FILE|URL",
		Short:   "List the keys",
		Example: `  stardust key list photos.stardust`,
		Args:    cli.RequireArguments(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			inUse := e.KeyInUse()
			return e.WithKeyring(cmd.Context(), args[0], false, func(ring bucketurl.Keyring) error {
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
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile),
	}
	cli.AddJSONFlag(cmd, &asJSON)
	return cmd
}

func newKeyRemoveCommand(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "remove FILE|URL NUMBER",
		Short: "Remove a key, other than the one that you give",
		Long: `Remove a key by its number, as shown by stardust key list. The last remaining key
cannot be removed. The file's next push removes the key from its bucket too.

The key with which you open the database cannot be removed. Open it with a key that
stays, which proves that this key works.`,
		Example: `  stardust key remove photos.stardust 2`,
		Args:    cli.RequireArguments(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			number, err := strconv.Atoi(args[1])
			if err != nil {
				return ui.Usagef("%s is not the number of a key", ui.Quote(args[1]))
			}
			inUse := e.KeyInUse()
			return e.WithKeyring(cmd.Context(), args[0], true, func(keys bucketurl.Keyring) error {
				if keys == nil {
					return notEncryptedError(args[0])
				}
				// RemoveKey refuses the last key itself, with a better message.
				if all, _ := keys.Keys(); number == inUse() && len(all) != 1 {
					return fmt.Errorf("key %d is the one that you gave; give only a key that stays, so that you are not locked out", number)
				}
				return keys.RemoveKey(number)
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompleteNothing),
	}
}
