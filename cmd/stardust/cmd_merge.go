package main

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
)

// mergeFlags holds the arguments and flags of merge.
type mergeFlags struct {
	history.MergeOptions

	source, target string
	json           bool
}

func newMergeCommand(e *env) *cobra.Command {
	var m mergeFlags
	var since, at revisionFlag
	cmd := &cobra.Command{
		Use:   "merge FILE SOURCE DEST --since TAG",
		Short: "Publish the changes of a branch, in one commit",
		Long: `Do to the directory DEST what was done to SOURCE since the tag of stardust branch.
Changes that were made in DEST meanwhile stay. Files are compared whole, and attributes
one by one. The merge is one commit, which stardust undo takes back.

If both sides have changed the same thing, merge changes nothing and lists every
conflict. --skip keeps what DEST has at a path. To take another version, put it on both
sides.

SOURCE and its tag stay. To merge its later changes, first move the tag to the revision
that was merged.`,
		Example: `  stardust merge notes.stardust try essays --since fork --dry-run
  stardust merge notes.stardust try essays --since fork --at 57 --skip drafts`,
		Args:    requireArguments(3, 3),
		GroupID: groupPast,
		RunE: func(cmd *cobra.Command, args []string) error {
			if !since.set {
				return ui.Usagef("merge needs --since with the tag of the branch; stardust tag FILE lists the tags")
			}
			m.Since, m.At = since.text, at.text
			m.source, m.target = absolutePath(cleanPath(args[1])), absolutePath(cleanPath(args[2]))
			return e.Write(cmd.Context(), args[0], false, func(s *open.Session) error {
				merged, err := history.Merge(cmd.Context(), s.DB, m.source, m.target, m.MergeOptions)
				if err != nil {
					return m.printConflicts(e, err)
				}
				return m.print(e, &merged)
			})
		},
		ValidArgsFunction: complete(e, completeFile, completePath),
	}
	cmd.Flags().Var(&since, "since", "the tag or revision at which SOURCE began")
	cmd.Flags().Var(&at, "at", "merge SOURCE as it was at this revision, tag or time (latest by default)")
	cmd.Flags().StringArrayVar(&m.Skip, "skip", nil, "leave out this path of SOURCE, with all beneath it; may be repeated")
	cmd.Flags().StringVarP(&m.Message, "message", "m", "", "describe the commit in the log")
	cmd.Flags().BoolVarP(&m.DryRun, "dry-run", "n", false, "list the changes or the conflicts, and change nothing")
	addJSONFlag(cmd, &m.json)
	return cmd
}

func (m *mergeFlags) print(e *env, merged *history.Merged) error {
	source, target := fmt.Sprintf("%s at revision %d", e.Name(m.source), merged.At), e.Name(m.target)
	switch {
	case m.json:
		changes := make([]*difference, len(merged.Changes))
		for i := range changes {
			changes[i] = newDifference(&merged.Changes[i])
		}
		return e.PrintJSON(map[string]any{"commit": merged.Commit, "at": merged.At, "changes": changes})
	case len(merged.Changes) == 0:
		e.Printf("Nothing of %s is left to merge into %s.\n", source, target)
	case m.DryRun:
		e.Printf("Would merge %s into %s.\n", source, target)
	default:
		e.Printf("Merged %s into %s, as revision %d.\n", source, target, merged.Commit)
	}
	return printDifferences(e, merged.Changes, new(sizeFormat), false)
}

// printConflicts prints the conflicts of a failed merge, if it has any, and returns the command's error.
func (m *mergeFlags) printConflicts(e *env, failure error) error {
	refused, ok := errors.AsType[*history.ConflictError](failure)
	if !ok {
		return failure
	}
	advice := fmt.Errorf("%w, so nothing was merged; --skip PATH keeps what %s has, or put the version that you want on both sides", refused, ui.Quote(m.target))
	if m.json {
		return errors.Join(advice, e.PrintJSON(map[string]any{"conflicts": refused.Paths(), "details": refused.Conflicts}))
	}
	for _, c := range refused.Conflicts {
		e.Warn("conflict: %s: %s %s, and %s %s", ui.Quote(c.Path), ui.Quote(m.source), c.Source, ui.Quote(m.target), c.Target)
	}
	return advice
}
