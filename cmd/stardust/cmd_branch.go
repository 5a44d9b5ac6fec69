package main

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
)

func newBranchCommand(e *env) *cobra.Command {
	var tag string
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "branch FILE SOURCE DEST --tag NAME",
		Short: "Copy a directory to try changes in it, for a later merge",
		Long: `Copy the directory SOURCE to DEST, and tag that commit. Neither DEST nor the tag may
exist. Any program can then edit DEST. stardust diff shows its changes since the tag,
and stardust merge publishes them.

No content is read or stored. To discard a branch, remove DEST and the tag. The tag
keeps a revision of the whole database until then.`,
		Example: `  stardust branch notes.stardust essays try --tag fork`,
		Args:    requireArguments(3, 3),
		GroupID: groupPast,
		RunE: func(cmd *cobra.Command, args []string) error {
			if tag == "" {
				return ui.Usagef("branch needs --tag NAME, which merge takes as --since")
			}
			from, to := absolutePath(cleanPath(args[1])), absolutePath(cleanPath(args[2]))
			return e.Write(cmd.Context(), args[0], false, func(s *open.Session) error {
				revision, err := history.Branch(cmd.Context(), s.DB, from, to, tag)
				refused, ok := errors.AsType[*stardust.Error](err)
				switch {
				case ok && refused.Code == stardust.CodeNameTaken: // the message says whether that is the path or the tag
					return errors.New(refused.Message)
				case err != nil:
					return err
				case asJSON:
					return e.PrintJSON(map[string]any{"commit": revision, "path": to, "tag": tag})
				}
				e.Printf("Branched %s to %s at revision %d, with the tag %s.\n", e.Name(from), e.Name(to), revision, tag)
				return nil
			})
		},
		ValidArgsFunction: complete(e, completeFile, completePath),
	}
	cmd.Flags().StringVar(&tag, "tag", "", "the name for the revision at which the branch begins")
	addJSONFlag(cmd, &asJSON)
	return cmd
}
