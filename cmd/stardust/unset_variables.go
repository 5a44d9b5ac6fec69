package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// refuseUnsetVariables refuses the values that a script passes by accident, where they would mean something else than the
// script intends: an empty word from a variable that is not set, and the 0 that --print-commit prints for no commit.
func refuseUnsetVariables(cmd *cobra.Command, args []string) error {
	// Without these flags, a command stores data unencrypted, or in another place.
	for name := range strings.FieldsSeq("passphrase-file passphrase-command identity recipient new-passphrase-file upstream into to") {
		if f := cmd.Flags().Lookup(name); f != nil && f.Changed && slices.Contains(valuesOf(f), "") {
			return ui.Usagef("--%s is empty; give it a value, or leave it out", name)
		}
	}
	name := strings.TrimPrefix(cmd.CommandPath(), "stardust ")
	switch {
	case name == "tag" && len(args) == 2 && args[1] == "":
		return ui.Usagef("NAME is empty; leave it out to list the tags")
	case slices.Contains([]string{"import", "watch", "restore", "undo"}, name) && len(args) > 1 && slices.Contains(args[1:], ""):
		return ui.Usagef("an argument is empty; for the root of the database, write /")
	}
	at := cmd.Flags().Lookup("at")
	if at != nil && at.Changed && at.Value.String() == "0" && slices.Contains([]string{"tag", "share", "restore", "export"}, name) {
		return ui.Usagef("--at 0 is the empty tree, and what --print-commit prints if nothing has changed; stardust log shows the latest revision")
	}
	return nil
}

func valuesOf(f *pflag.Flag) []string {
	if list, isList := f.Value.(pflag.SliceValue); isList {
		return list.GetSlice()
	}
	return []string{f.Value.String()}
}
