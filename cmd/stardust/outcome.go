package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
)

// addPrintCommitFlag gives the flag --print-commit to the commands that make commits and then end.
func addPrintCommitFlag(e *env, root *cobra.Command) {
	names := strings.Fields("import put untar mkdir cp mv rm patch tag restore undo branch merge forget")
	for _, cmd := range root.Commands() {
		if !slices.Contains(names, cmd.Name()) {
			continue
		}
		isAsked := cmd.Flags().Bool("print-commit", false, "print the revision that this makes, or 0 for none, as the last line")
		run := cmd.RunE
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			ctx, commits := stardust.TrackCommits(cmd.Context())
			cmd.SetContext(ctx)
			err := run(cmd, args)
			if *isAsked && (err == nil || commits.Last() != 0) { // a command that fails may have done a part
				e.Printf("%d\n", commits.Last())
			}
			return err
		}
	}
}

// printDifferences prints a line for each difference.
func printDifferences(e *env, differences []history.Difference, size *sizeFormat, asJSON bool) error {
	for i := range differences {
		if err := newDifference(&differences[i]).print(e, size, asJSON); err != nil {
			return err
		}
	}
	return nil
}
