package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/base/treepath"
)

func newFindCommand(e *env) *cobra.Command {
	var at revision
	var l listing
	var c conditions
	cmd := &cobra.Command{
		Use:   "find FILE [PATH]",
		Short: "Find files and directories by name, size, digest or age",
		Long: `Print the paths under PATH (the root by default) that meet all conditions. Patterns
support * ? [a-z] {a,b}, and --path also supports ** for any number of directories.

--size takes a size, in which K, M, G and T are powers of 1024 and KB, MB and so on
powers of 1000: +10M means larger than, -10M smaller than, and 10M exactly that size.
With all 64 digits, --digest uses an index to find the files that hold a payload.
--deleted searches the paths that only the history has; get --deleted copies one out.`,
		Example: `  stardust find photos.stardust --name '*.jpg' --size +5M
  stardust find work.stardust --path '/src/**/*.go' --since 40
  stardust find photos.stardust --digest 95e84da38cbefdf3f9f6ef02201074c73124f7cf2025d3e1d69e591a410856fb`,
		Args:    arguments(1, 2),
		GroupID: groupLook,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.check(); err != nil {
				return err
			}
			if cmd.Flags().Changed("since") && !c.since.set {
				return ui.Usagef("--since latest: nothing is newer than that")
			}
			ctx := cmd.Context()
			return e.Read(ctx, args[0], at.looking(args[1:]...), func(s *open.Session) error {
				return runFind(ctx, e, s, cleanPath(argument(args, 1)), &c, &l)
			})
		},
		ValidArgsFunction: complete(e, completeFile, completePath),
	}
	atFlag(cmd, &at)
	l.addFlags(cmd)
	c.addFlags(cmd)
	return cmd
}

func runFind(ctx context.Context, e *env, s *open.Session, path string, c *conditions, l *listing) error {
	top, err := resolvePath(s, path)
	if err != nil && !c.deleted {
		return suggestDeleted(err)
	}
	if c.since.number, err = c.since.of(s.DB); err != nil {
		return err
	}
	if when, err := parse.Time(c.since.text, e.Now()); err == nil && when.After(e.Now()) {
		e.Notice("--since %s means after %s, which is still to come", c.since.text, when.Format(time.DateTime))
	}
	if c.top, l.tree = path, s.Tree; c.deleted {
		return findDeleted(ctx, e, s, path, c, l)
	}
	if len(c.digest) == wholeDigest {
		return findDigest(s, e, path, c, l)
	}
	damaged := int64(0)
	for entry, err := range s.Tree.Walk(top.Entity) {
		if err == nil {
			err = ctx.Err()
		}
		p := join(path, entry.Path)
		if errors.Is(err, stardust.StatusEvaluationFailed) {
			damaged++
			e.Notice("damaged: %s: %s", absolute(p), ui.Explain(err))
			continue
		}
		if err != nil {
			return err
		}
		ok, err := c.accept(s.Tree, p, &entry.Record)
		if ok && p != "" {
			err = l.print(e, p, absolute(p), entry.Record)
		}
		if err != nil {
			return err
		}
	}
	if damaged > 0 {
		return errors.New(ui.Plural(damaged, "place is damaged", "places are damaged") + "; the listing is incomplete")
	}
	return nil
}

// findDigest prints the files that hold a payload, in the order of their paths.
func findDigest(s *open.Session, e *env, path string, c *conditions, l *listing) error {
	digest, err := stardust.ParseDigest(c.digest)
	if err != nil {
		return err
	}
	entities, err := s.Tree.Files(digest)
	if err != nil {
		return err
	}
	var found []stardust.Entry
	for _, entity := range entities {
		r, err := s.Tree.Get(entity)
		if err != nil {
			return err
		}
		p, err := pathOf(s.Tree, entity)
		if err != nil {
			return err
		}
		p = cleanPath(p)
		ok, err := c.accept(s.Tree, p, &r)
		if err != nil {
			return err
		}
		if ok && (path == "" || p == path || strings.HasPrefix(p, path+"/")) {
			found = append(found, stardust.Entry{Path: p, Record: r})
		}
	}
	slices.SortFunc(found, func(a, b stardust.Entry) int { return treepath.Compare(a.Path, b.Path) })
	for _, f := range found {
		if err := l.print(e, f.Path, absolute(f.Path), f.Record); err != nil {
			return err
		}
	}
	return nil
}
