//go:build !man

package main

import (
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
)

// manCommands returns nothing in the regular binary, to keep the man page generator out
// of it.
func manCommands(*cli.Env) []*cobra.Command { return nil }
