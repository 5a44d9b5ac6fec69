package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/history"
)

func newDiffCommand(e *env) *cobra.Command {
	var asJSON bool
	var size sizeFormat
	var local importFlags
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
		Args:    requireArguments(2, 4),
		GroupID: groupPast,
		RunE: func(cmd *cobra.Command, args []string) error {
			if info, err := os.Stat(args[1]); len(args) < 4 && err == nil && info.IsDir() {
				local.delete, local.dryRun, local.json = true, true, asJSON
				return local.run(cmd.Context(), e, args[0], oneSource(args[1], cleanPath(optionalArgument(args, 2))))
			}
			if len(local.patterns.list) > 0 || local.skipCaches || local.oneDevice {
				return ui.Usagef("--exclude, --include and the other flags of an import apply only to a local directory, not to two revisions")
			}
			var from, to revisionFlag
			for i, r := range []*revisionFlag{&from, &to}[:min(2, len(args)-1)] {
				if err := r.Set(args[1+i]); err != nil {
					return ui.Usage(err)
				}
			}
			ctx := cmd.Context()
			return e.Read(ctx, args[0], nil, func(s *open.Session) error {
				if _, err := from.resolve(s.DB); len(args) < 3 && errors.Is(err, stardust.StatusInvalidArgument) {
					return ui.Usagef("%s is not a local directory, and %s", ui.Quote(args[1]), ui.Explain(err))
				}
				differences, err := diffRevisions(ctx, e, s, &from, &to, cleanPath(optionalArgument(args, 3)))
				if err != nil {
					return err
				}
				return printDifferences(e, differences, &size, asJSON)
			})
		},
		ValidArgsFunction: complete(e, completeFile, completeLocal, completeNothing, completePath),
	}
	addJSONFlag(cmd, &asJSON)
	local.addSelectionFlags(cmd)
	cmd.Flags().BoolVar(&local.readAll, "read-all", false, "also read local files that seem unchanged")
	size.addFlags(cmd)
	return cmd
}

// difference is one difference between two revisions.
type difference struct {
	Change     history.Action `json:"change"`
	Path       string         `json:"path"`
	From       string         `json:"from,omitempty"` // the old path of a moved node
	Before     *nodeJSON      `json:"before,omitempty"`
	After      *nodeJSON      `json:"after,omitempty"`
	Attributes []string       `json:"attributes,omitempty"`
}

func newDifference(d *history.Difference) *difference {
	nodeFor := func(entry *stardust.Entry) *nodeJSON {
		if entry == nil {
			return nil
		}
		return new(newNode(cleanPath(entry.Path), entry.Record))
	}
	out := &difference{Change: d.Action, Path: d.Path(), Before: nodeFor(d.Before), After: nodeFor(d.After), Attributes: d.Attributes}
	if d.Action == history.Moved {
		out.From = d.Before.Path
	}
	return out
}

func (d *difference) print(e *env, size *sizeFormat, asJSON bool) error {
	if asJSON {
		return e.PrintJSON(d)
	}
	line := actionSign(d.Change) + " "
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
		line += "  (" + size.format(e, *d.Before.Size) + " -> " + size.format(e, *n.Size) + ")"
	default:
		line += "  (" + size.format(e, *n.Size) + ")"
	}
	names := slices.DeleteFunc(d.Attributes, func(name string) bool { return name == history.AttributeFile })
	if len(names) > 0 {
		line += "  " + e.Name(strings.Join(names, ", "))
	}
	e.Println(line)
	return nil
}

// diffRevisions compares a part of the tree at two revisions.
func diffRevisions(ctx context.Context, e *env, s *open.Session, from, to *revisionFlag, path string) ([]history.Difference, error) {
	old, err := from.forPaths(path).View(s.DB, &e.Terminal)
	if err != nil {
		return nil, err
	}
	now, err := to.forPaths(path).View(s.DB, &e.Terminal)
	if err != nil {
		return nil, err
	}
	return history.Diff(old.Tree().WithContext(ctx), now.Tree().WithContext(ctx), path)
}
