package files

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/nodes"
)

func newDuCommand(e *cli.Env) *cobra.Command {
	var at cli.RevisionFlag
	var size cli.SizeFormat
	var asJSON, summary bool
	cmd := &cobra.Command{
		Use:   "du FILE [PATH]",
		Short: "Show how much space directories take, before and after deduplication and compression",
		Long: `Show three sizes for each directory in PATH (the root by default) and in total: its
files (logical), their distinct chunks (unique), and the space those chunks use in
the database after any compression (stored).

A shared chunk counts in every directory that uses it but only once in the total, so
the parts may add up to more than the total.`,
		Example: `  stardust du photos.stardust
  stardust du photos.stardust 2025 -s --json`,
		Args:    cli.RequireArguments(1, 2),
		GroupID: cli.GroupLook,
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			return e.Read(ctx, args[0], at.ForPaths(args[1:]...), func(s *open.Session) error {
				all, err := diskUsage(s.Tree.WithContext(ctx), cli.CleanPath(cli.OptionalArgument(args, 1)), summary)
				if err != nil {
					return err
				}
				return printDiskUsage(e, all, &size, asJSON)
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompletePath),
	}
	cli.AddAtFlag(cmd, &at)
	cmd.Flags().BoolVarP(&summary, "summary", "s", false, "show the total only")
	cli.AddJSONFlag(cmd, &asJSON)
	size.AddFlags(cmd)
	return cmd
}

// diskUsage returns the usage of the directories in a path, unless only a summary is wanted, and
// then its own. The paths are absolute.
func diskUsage(tree stardust.Tree, path string, summary bool) ([]core.Usage, error) {
	top, err := nodes.Resolve(tree, path)
	if err != nil {
		return nil, err
	}
	total, all, err := core.Tree(tree).Usage(top.Entity)
	if err != nil {
		return nil, err
	}
	if summary {
		all = nil
	}
	for i := range all {
		all[i].Path = cli.AbsolutePath(cli.JoinPath(path, all[i].Path))
	}
	total.Path = cli.AbsolutePath(path)
	return append(all, total), nil
}

func printDiskUsage(e *cli.Env, all []core.Usage, size *cli.SizeFormat, asJSON bool) error {
	if asJSON {
		for _, s := range all {
			if err := e.PrintJSON(s); err != nil {
				return err
			}
		}
		return nil
	}
	e.Printf("%12s %12s %12s %9s  %s\n", "LOGICAL", "UNIQUE", "STORED", "FILES", "PATH")
	for _, s := range all {
		e.Println(fmt.Sprintf("%12s %12s %12s %9d  %s",
			size.Format(e, s.Logical), size.Format(e, s.Unique), size.Format(e, s.Stored), s.Files, e.Name(s.Path)))
	}
	return nil
}
