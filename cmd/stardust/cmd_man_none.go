//go:build !man

package main

import "github.com/spf13/cobra"

// manCommands returns nothing in the regular binary, to keep the man page generator out
// of it.
func manCommands() []func(*env) *cobra.Command { return nil }
