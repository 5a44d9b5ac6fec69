package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/db/core"
)

func newTagCommand(e *env) *cobra.Command {
	var at revisionFlag
	var remove, asJSON bool
	cmd := &cobra.Command{
		Use:   "tag FILE [NAME]",
		Short: "Tag a revision, or list tags",
		Long: `Tag the latest revision, or the one given by --at, as NAME. Any --at then accepts
that name. Without NAME, list the tags and their revisions. An existing tag is
moved; its old position stays in the history.`,
		Example: `  stardust tag notes.stardust release-1
  stardust tag notes.stardust before-the-move --at 118
  stardust tag notes.stardust`,
		Args:    requireArguments(1, 2),
		GroupID: groupPast,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			switch name := optionalArgument(args, 1); {
			case name == "" && (remove || at.set):
				return ui.Usagef("it takes a NAME")
			case name == "":
				return e.Read(ctx, args[0], nil, func(s *open.Session) error { return listTags(s, e, asJSON) })
			case remove:
				return e.Write(ctx, args[0], false, func(s *open.Session) error { return s.DB.RemoveTag(ctx, name) })
			default:
				return e.Write(ctx, args[0], false, func(s *open.Session) error { return setTag(ctx, e, s, name, &at) })
			}
		},
		ValidArgsFunction: complete(e, completeFile, completeNothing),
	}
	cmd.Flags().Var(&at, "at", "the revision to tag: a number, a tag or a time (latest by default)")
	cmd.Flags().BoolVarP(&remove, "delete", "d", false, "remove the tag")
	addJSONFlag(cmd, &asJSON)
	return cmd
}

func setTag(ctx context.Context, e *env, s *open.Session, name string, at *revisionFlag) error {
	view, err := at.forPaths().View(s.DB, &e.Terminal)
	if err != nil {
		return err
	}
	return moveTag(ctx, e, s.DB, name, view.Revision())
}

// moveTag sets a tag, and warns if that takes the tag from another revision, which may then be forgotten.
func moveTag(ctx context.Context, e *env, db *stardust.DB, name string, revision int64) error {
	old, missing := (*core.DB)(db).TagRevision(name)
	if err := db.SetTag(ctx, name, revision); err != nil {
		return err
	}
	if missing == nil && old != revision {
		e.Notice("the tag %s moved from revision %d to %d, and no longer keeps %d from being forgotten", ui.Quote(name), old, revision, old)
	}
	return nil
}

func listTags(s *open.Session, e *env, asJSON bool) error {
	tags, err := s.DB.Tags()
	if err != nil {
		return err
	}
	for _, tag := range tags {
		when, err := commitTime(s, tag.Revision)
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
		e.Printf("%-24s revision %-8d %s\n", tag.Name, tag.Revision, revisionTimestamp(s, tag.Revision, when))
	}
	return nil
}
