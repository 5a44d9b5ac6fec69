package past

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/transfer"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/db/tree"
)

func newTagCommand(e *cli.Env) *cobra.Command {
	var at cli.RevisionFlag
	var remove, force, asJSON bool
	cmd := &cobra.Command{
		Use:   "tag FILE [NAME]",
		Short: "Tag a revision, or list tags",
		Long: `Tag the latest revision, or the one given by --at, as NAME. Any --at then accepts
that name. Without NAME, list the tags and their revisions. A tag keeps its revision
from being forgotten, so an existing tag is moved only with --force.`,
		Example: `  stardust tag notes.stardust release-1
  stardust tag notes.stardust before-the-move --at 118
  stardust tag notes.stardust`,
		Args:    cli.RequireArguments(1, 2),
		GroupID: cli.GroupPast,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			switch name := cli.OptionalArgument(args, 1); {
			case name == "" && (remove || force || at.IsSet):
				return ui.Usagef("it takes a NAME")
			case name == "":
				return e.Read(ctx, args[0], nil, func(s *open.Session) error { return listTags(s, e, asJSON) })
			case remove:
				return e.Write(ctx, args[0], false, func(s *open.Session) error { return s.DB.RemoveTag(ctx, name) })
			default:
				return e.Write(ctx, args[0], false, func(s *open.Session) error { return setTag(ctx, e, s, name, &at, force) })
			}
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompleteNothing),
	}
	cmd.Flags().Var(&at, "at", "the revision to tag: a number, a tag or a time (latest by default)")
	cmd.Flags().BoolVarP(&remove, "delete", "d", false, "remove the tag")
	cmd.Flags().BoolVarP(&force, "force", "f", false, "move the tag if another revision has it")
	cli.AddJSONFlag(cmd, &asJSON)
	return cmd
}

func setTag(ctx context.Context, e *cli.Env, s *open.Session, name string, at *cli.RevisionFlag, force bool) error {
	view, err := at.ForPaths().View(s.DB, &e.Terminal)
	if err != nil {
		return err
	}
	if force {
		return transfer.MoveTag(ctx, e, s.DB, name, view.Revision())
	}
	err = (*core.DB)(s.DB).StoreTag(ctx, tree.Tag{Name: name, Revision: view.Revision()}, false)
	if !status.HasCode(err, stardust.CodeNameTaken) {
		return err
	}
	old, err := (*core.DB)(s.DB).TagRevision(name)
	if err != nil || old == view.Revision() {
		return err
	}
	return fmt.Errorf("the tag %s keeps revision %d; choose another name, or move the tag with --force, after which that revision can be forgotten", ui.Quote(name), old)
}

func listTags(s *open.Session, e *cli.Env, asJSON bool) error {
	tags, err := s.DB.Tags()
	if err != nil {
		return err
	}
	for _, tag := range tags {
		when, err := cli.CommitTime(s, tag.Revision)
		if err != nil {
			return err
		}
		if asJSON {
			err := e.PrintJSON(struct {
				Name     string    `json:"name"`
				Revision int64     `json:"revision"`
				Time     time.Time `json:"time,omitzero"`
			}{tag.Name, tag.Revision, when})
			if err != nil {
				return err
			}
			continue
		}
		e.Printf("%-24s revision %-8d %s\n", tag.Name, tag.Revision, cli.RevisionTimestamp(s, tag.Revision, when))
	}
	return nil
}
