package past

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/transfer"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
)

func newDiffCommand(e *cli.Env) *cobra.Command {
	var asJSON bool
	var size cli.SizeFormat
	var local transfer.LocalDiff
	cmd := &cobra.Command{
		Use:   "diff FILE REVISION1 REVISION2 [PATH]",
		Short: "Show what changed between two revisions, or in a local directory",
		Long: `Show how PATH (the root by default) changed from REVISION1 to REVISION2, which is the
latest if left out: + created, - removed, > moved, ~ changed content, = changed
permissions or other attributes. The contents of a moved directory are not listed.

With a local directory instead of both revisions, show what stardust import --delete
would change. Files unchanged since an import are not read. Owners, hard links and
extended attributes are compared only if --preserve lists them.`,
		Example: `  stardust diff notes.stardust 12 latest
  stardust diff notes.stardust yesterday latest essays --json
  stardust diff photos.stardust ~/Pictures`,
		Args:    cli.RequireArguments(2, 4),
		GroupID: cli.GroupPast,
		RunE: func(cmd *cobra.Command, args []string) error {
			if info, err := os.Stat(args[1]); len(args) < 4 && err == nil && info.IsDir() {
				return local.Run(cmd.Context(), e, args[0], args[1], cli.OptionalArgument(args, 2), asJSON)
			}
			if local.Selects() {
				return ui.Usagef("--exclude, --include and the other flags of an import apply only to a local directory, not to two revisions")
			}
			var from, to cli.RevisionFlag
			for i, r := range []*cli.RevisionFlag{&from, &to}[:min(2, len(args)-1)] {
				if err := r.Set(args[1+i]); err != nil {
					return ui.Usage(err)
				}
			}
			ctx := cmd.Context()
			return e.Read(ctx, args[0], nil, func(s *open.Session) error {
				if _, err := from.Resolve(s.DB); len(args) < 3 && errors.Is(err, stardust.StatusInvalidArgument) {
					return ui.Usagef("%s is not a local directory, and %s", ui.Quote(args[1]), ui.Explain(err))
				}
				differences, err := diffRevisions(ctx, e, s, &from, &to, cli.CleanPath(cli.OptionalArgument(args, 3)))
				if err != nil {
					return err
				}
				return printDifferences(e, differences, &size, asJSON)
			})
		},
		ValidArgsFunction: cli.Complete(e, cli.CompleteFile, cli.CompleteLocal, cli.CompleteNothing, cli.CompletePath),
	}
	cli.AddJSONFlag(cmd, &asJSON)
	local.AddFlags(cmd)
	size.AddFlags(cmd)
	return cmd
}

// difference is one difference between two revisions.
type difference struct {
	Change     history.Action `json:"change"`
	Path       string         `json:"path"`
	From       string         `json:"from,omitempty"` // the old path of a moved node
	Before     *cli.NodeJSON  `json:"before,omitempty"`
	After      *cli.NodeJSON  `json:"after,omitempty"`
	Attributes []string       `json:"attributes,omitempty"`
}

func newDifference(d *history.Difference) *difference {
	nodeFor := func(entry *stardust.Entry) *cli.NodeJSON {
		if entry == nil {
			return nil
		}
		return new(cli.NewNode(cli.CleanPath(entry.Path), entry.Record))
	}
	out := &difference{Change: d.Action, Path: d.Path(), Before: nodeFor(d.Before), After: nodeFor(d.After), Attributes: d.Attributes}
	if d.Action == history.Moved {
		out.From = d.Before.Path
	}
	return out
}

func (d *difference) print(e *cli.Env, size *cli.SizeFormat, asJSON bool) error {
	if asJSON {
		return e.PrintJSON(d)
	}
	line := cli.ActionSign(d.Change) + " "
	if d.From != "" {
		line += e.Name(d.From) + " -> "
	}
	line += e.Name(d.Path)
	n := d.After
	if n == nil {
		n = d.Before
	}
	switch {
	case n.Kind == stardust.KindDirectory:
		line += "/"
	case d.Change == history.Changed:
		line += "  (" + size.Format(e, *d.Before.Size) + " -> " + size.Format(e, *n.Size) + ")"
	default:
		line += "  (" + size.Format(e, *n.Size) + ")"
	}
	names := slices.DeleteFunc(d.Attributes, func(name string) bool { return name == history.AttributeFile })
	if len(names) > 0 {
		line += "  " + e.Name(strings.Join(names, ", "))
	}
	e.Println(line)
	return nil
}

// diffRevisions compares a part of the tree at two revisions.
func diffRevisions(ctx context.Context, e *cli.Env, s *open.Session, from, to *cli.RevisionFlag, path string) ([]history.Difference, error) {
	old, err := from.ForPaths(path).View(s.DB, &e.Terminal)
	if err != nil {
		return nil, err
	}
	now, err := to.ForPaths(path).View(s.DB, &e.Terminal)
	if err != nil {
		return nil, err
	}
	return history.Diff(old.Tree().WithContext(ctx), now.Tree().WithContext(ctx), path)
}

// printDifferences prints a line for each difference.
func printDifferences(e *cli.Env, differences []history.Difference, size *cli.SizeFormat, asJSON bool) error {
	for i := range differences {
		if err := newDifference(&differences[i]).print(e, size, asJSON); err != nil {
			return err
		}
	}
	return nil
}
