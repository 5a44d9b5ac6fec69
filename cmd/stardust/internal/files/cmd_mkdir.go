package files

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/db/core"
)

func newMkdirCommand(e *cli.Env) *cobra.Command {
	var parents bool
	cmd := &cobra.Command{
		Use:   "mkdir FILE PATH...",
		Short: "Create directories",
		Long: `Create directories in the database. FILE is created if missing. With -p, missing
parents are created in the same commit, and an existing directory is not an error.`,
		Example: `  stardust mkdir notes.stardust essays
  stardust mkdir notes.stardust essays/2026/drafts -p`,
		Args:    cli.RequireArguments(2, -1),
		GroupID: cli.GroupChange,
		RunE: func(cmd *cobra.Command, args []string) error {
			return cli.WriteAsOneRun(cmd.Context(), e, args[0], true, core.RunOptions{Command: "mkdir"}, func(_ context.Context, s *open.Session) error {
				for _, path := range args[1:] {
					if err := makeDirectory(s, cli.CleanPath(path), parents); err != nil {
						return err
					}
				}
				return nil
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath),
	}
	cmd.Flags().BoolVarP(&parents, "parents", "p", false, "create missing parents; an existing directory is not an error")
	return cmd
}

func makeDirectory(s *open.Session, path string, parents bool) error {
	if parents {
		err := cli.MakeDirectories(s, path)
		return err
	}
	directory, name := cli.SplitPath(path)
	if name == "" {
		return fmt.Errorf("the root directory always exists")
	}
	parent, err := cli.DirectoryAt(s, directory)
	if cli.IsMissing(err) {
		return fmt.Errorf("the directory %s does not exist; -p makes it as well", cli.AbsolutePath(directory))
	}
	if err == nil {
		_, err = s.Tree.Create(stardust.NewNode{Name: name, Parent: parent.Entity})
	}
	return ui.About(cli.AbsolutePath(path), err)
}
