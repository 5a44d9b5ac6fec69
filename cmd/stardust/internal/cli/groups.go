package cli

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
)

// The groups of commands in the help.
const (
	GroupDaily    = "daily"
	GroupMirror   = "mirror"
	GroupTransfer = "transfer"
	GroupLook     = "look"
	GroupChange   = "change"
	GroupPast     = "past"
	GroupCare     = "care"
	GroupBuckets  = "buckets"
)

// RunGroup runs a command that only groups others: it prints help, or reports an unknown subcommand.
func RunGroup(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		cmd.SetOut(cmd.ErrOrStderr())
		if err := cmd.Help(); err != nil {
			return err
		}
		return ui.Usagef("a subcommand is required")
	}
	text := fmt.Sprintf("there is no command %q", args[0])
	cmd.SuggestionsMinimumDistance = min(2, len(args[0])/2) // or every short command would resemble a short word
	similar := cmd.SuggestionsFor(args[0])
	isVerb := slices.ContainsFunc(cmd.Commands(), func(c *cobra.Command) bool { return slices.Contains(c.SuggestFor, args[0]) })
	if _, err := os.Stat(args[0]); err == nil && !cmd.HasParent() && !isVerb {
		return ui.Usagef("%s; the command comes first, such as %s", text, ui.Command("ls", args[0]))
	}
	if len(similar) > 0 {
		slices.Sort(similar)
		text += "; did you mean " + strings.Join(slices.Compact(similar), " or ") + "?"
	}
	return ui.Usagef("%s", text)
}
