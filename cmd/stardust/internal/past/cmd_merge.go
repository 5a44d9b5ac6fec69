package past

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/nodes"
)

// mergeFlags holds the arguments and flags of merge.
type mergeFlags struct {
	history.MergeOptions

	source, target string
	json           bool
}

func newMergeCommand(e *cli.Env) *cobra.Command {
	var m mergeFlags
	var since, at cli.RevisionFlag
	cmd := &cobra.Command{
		Use:   "merge FILE BRANCH DEST",
		Short: "Publish the changes of a branch, in one commit",
		Long: `Do to the directory DEST what was done to BRANCH since its last merge. Changes that
were made in DEST meanwhile stay. Files are compared whole, and attributes one by one.
The merge is one commit, which stardust undo takes back.

If both sides have changed the same thing, merge changes nothing and lists every
conflict. --skip keeps what DEST has at a path, and takes no pattern. To take another
version, put it on both sides.

To catch up with DEST, branch it anew, and merge BRANCH into the new branch.`,
		Example: `  stardust merge notes.stardust try essays --dry-run
  stardust merge notes.stardust try essays --at 57 --skip drafts`,
		Args:    cli.RequireArguments(3, 3),
		GroupID: cli.GroupPast,
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("since") && !since.IsSet {
				return ui.Usagef("nothing has changed since the latest revision; leave out --since")
			}
			m.Since, m.At = since.Text, at.Text
			m.source, m.target = cli.AbsolutePath(cli.CleanPath(args[1])), cli.AbsolutePath(cli.CleanPath(args[2]))
			return e.Write(cmd.Context(), args[0], false, func(s *open.Session) error {
				merged, err := history.Merge(cmd.Context(), s.DB, m.source, m.target, m.MergeOptions)
				if status.HasCode(err, history.CodeCatchUp) {
					return m.adviseOnCatchingUp(e, s, open.Redacted(args[0]))
				}
				if err != nil {
					return m.printConflicts(e, err)
				}
				return m.print(e, &merged)
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath),
	}
	cmd.Flags().Var(&since, "since", "begin at this revision or tag, in place of the last merge")
	cmd.Flags().Var(&at, "at", "merge BRANCH as it was at this revision, tag or time (latest by default)")
	cmd.Flags().StringArrayVar(&m.Skip, "skip", nil, "keep what DEST has at and beneath this path; may be repeated")
	cmd.Flags().StringVarP(&m.Message, "message", "m", "", "describe the commit in the log")
	cmd.Flags().BoolVarP(&m.DryRun, "dry-run", "n", false, "list the changes or the conflicts, and change nothing")
	cli.AddJSONFlag(cmd, &m.json)
	return cmd
}

func (m *mergeFlags) print(e *cli.Env, merged *history.Merged) error {
	source, target := fmt.Sprintf("%s at revision %d", e.Name(m.source), merged.At), e.Name(m.target)
	switch {
	case m.json:
		changes := make([]*difference, len(merged.Changes))
		for i := range changes {
			changes[i] = newDifference(&merged.Changes[i])
		}
		return e.PrintJSON(struct {
			At      int64         `json:"at"`
			Changes []*difference `json:"changes"`
			Commit  int64         `json:"commit"`
		}{merged.At, changes, merged.Commit})
	case len(merged.Changes) == 0 && merged.Commit == 0:
		e.Printf("Nothing of %s is left to merge into %s.\n", source, target)
	case m.DryRun:
		e.Printf("Would merge %s into %s.\n", source, target)
	default:
		e.Printf("Merged %s into %s, as revision %d.\n", source, target, merged.Commit)
	}
	return printDifferences(e, merged.Changes, new(cli.SizeFormat), false)
}

// adviseOnCatchingUp says what to run in place of a merge into a branch of its source, and returns the command's error.
// file is the database as the user gave it, without credentials.
func (m *mergeFlags) adviseOnCatchingUp(e *cli.Env, s *open.Session, file string) error {
	var next string
	for number, err := 2, error(nil); err == nil; number++ {
		next = fmt.Sprintf("%s-%d", m.target, number)
		_, err = nodes.Resolve(s.DB.Tree(), next)
	}
	origin, branch := m.source, m.target
	e.Warn("To publish the work of %s, run", ui.Quote(branch))
	e.Warn("  %s", ui.Command("merge", file, branch, origin))
	e.Warn("To catch up with %s, branch anew, and merge the old branch into the new one:", ui.Quote(origin))
	e.Warn("  %s", ui.Command("branch", file, origin, next))
	e.Warn("  %s", ui.Command("merge", file, branch, next))
	e.Warn("  %s", ui.Command("branch", file, "--delete", branch))
	return fmt.Errorf("%s is a branch of %s, so nothing was merged", ui.Quote(m.target), ui.Quote(m.source))
}

// printConflicts prints the conflicts of a failed merge, if it has any, and returns the command's error.
func (m *mergeFlags) printConflicts(e *cli.Env, failure error) error {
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
