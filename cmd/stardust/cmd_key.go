package main

import (
	"github.com/spf13/cobra"
)

func newKeyCommand(e *env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "key", Short: "Manage the keys of an encrypted database", GroupID: groupCare,
		Long: `Add, list and remove the keys of an encrypted database: passphrases and age
recipients (age-encryption.org). Any one key opens the database. Content is not
rewritten, so anyone who had a key can still open older copies; stardust clone FILE
NEW --encrypt creates a database with a new key.`,
		Args: arguments(0, -1),
		RunE: runGroup,
	}
	cmd.AddCommand(newKeyAddCommand(e), newKeyListCommand(e), newKeyRemoveCommand(e))
	return cmd
}
