package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/bmatcuk/doublestar/v4"
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/localname"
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

// The digits of a digest that --digest takes; ls -l prints 12.
const (
	shortestDigest = 8
	wholeDigest    = 64
)

// conditions are what find looks for.
type conditions struct {
	name, iname, path string
	kind              string
	size              string
	digest            string
	since             revision
	deleted           bool
	top               string // the directory that is searched

	// Derived by check.
	lower string // iname in lower case
	order int    // size: 1 larger than, -1 smaller than, 0 exactly
	bytes int64
}

func (c *conditions) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.name, "name", "", "match names against this pattern")
	cmd.Flags().StringVar(&c.iname, "iname", "", "match names against this pattern, ignoring case")
	cmd.Flags().StringVar(&c.path, "path", "", "match paths, from the root or from PATH, against this pattern")
	cmd.Flags().StringVar(&c.kind, "type", "", "only files (f), directories (d) or symbolic links (l)")
	cmd.Flags().StringVar(&c.size, "size", "", "only files of this size; + larger, - smaller")
	cmd.Flags().StringVar(&c.digest, "digest", "", "only files that hold the payload with this SHA-256, or its first digits")
	cmd.Flags().BoolVar(&c.deleted, "deleted", false, "only paths that were removed or moved away, by their last version")
	cmd.Flags().Var(&c.since, "since", "only entries changed after this revision, tag or time")
}

// check refuses conditions that make no sense.
func (c *conditions) check() error {
	c.lower = lowerName(c.iname)
	for _, pattern := range []string{c.name, c.path, c.iname} {
		if !doublestar.ValidatePattern(pattern) {
			return ui.Usagef("%q is not a pattern", pattern)
		}
	}
	for _, pattern := range []string{c.name, c.iname} {
		if strings.Contains(strings.TrimPrefix(pattern, "**/"), "/") && !strings.ContainsAny(pattern, "[{") {
			return ui.Usagef("%s matches no name, since names have no slash; --path matches paths", ui.Quote(pattern))
		}
	}
	switch c.kind {
	case "", "f", "d", "l", "file", "directory", "link":
	default:
		return ui.Usagef("--type %s: must be f, d or l", c.kind)
	}
	if c.digest != "" {
		c.digest = strings.TrimPrefix(strings.ToLower(strings.TrimSpace(c.digest)), "sha256:")
		if n := len(c.digest); n < shortestDigest || n > wholeDigest || strings.Trim(c.digest, "0123456789abcdef") != "" {
			return ui.Usagef("--digest %s: it must be %d to %d hexadecimal digits", c.digest, shortestDigest, wholeDigest)
		}
	}
	return c.parseSize()
}

func (c *conditions) parseSize() (err error) {
	if c.size == "" {
		return nil
	}
	number := strings.TrimSpace(c.size)
	if rest, ok := strings.CutPrefix(number, "+"); ok {
		c.order, number = 1, rest
	} else if rest, ok := strings.CutPrefix(number, "-"); ok {
		c.order, number = -1, rest
	}
	if c.bytes, err = parse.Size(number, parse.Binary); err != nil {
		return ui.Usagef("--size %s: %w", ui.Quote(c.size), err)
	}
	return nil
}

// match reports whether a node at a path meets the conditions that its record decides.
func (c *conditions) match(path string, r *stardust.Record) bool {
	if c.kind != "" && (c.kind[0] == 'd') != isDirectory(*r) || r.Revision <= c.since.number {
		return false
	}
	if c.size != "" && (isDirectory(*r) || cmp.Compare(r.Size, c.bytes) != c.order) {
		return false
	}
	if c.digest != "" && (isDirectory(*r) || !strings.HasPrefix(r.Digest.String(), c.digest)) {
		return false
	}
	return matches(c.name, r.Name) && (c.lower == "" || matches(c.lower, lowerName(r.Name))) && c.matchPath(path)
}

// matchPath reports whether a path matches --path, which may begin at the root or, without a
// slash in front, also at the directory that is searched.
func (c *conditions) matchPath(path string) bool {
	pattern := c.path
	if len(pattern) > 1 {
		pattern = strings.TrimSuffix(strings.TrimPrefix(pattern, "./"), "/")
	}
	return matches(pattern, absolute(path)) || matches(pattern, path) || matches(pattern, strings.TrimPrefix(path, c.top+"/"))
}

// accept reports whether a node at a path meets all conditions.
func (c *conditions) accept(tree stardust.Tree, path string, r *stardust.Record) (bool, error) {
	if ok := c.match(path, r); !ok || !strings.HasPrefix(c.kind, "l") {
		return ok, nil
	}
	known, err := tree.FileAttributes(r.Entity)
	return known.Symlink, err
}

// matches reports whether a stored name or path matches a pattern that was found valid; the
// empty one matches everything. A name that is not UTF-8 matches as it is on disk, or as it is listed.
func matches(pattern, stored string) bool {
	if pattern == "" || doublestar.MatchUnvalidated(pattern, stored) {
		return true
	}
	local := localname.Unescape(stored)
	return local != stored && doublestar.MatchUnvalidated(localname.Letters(pattern), localname.Letters(local))
}

// lowerName returns a name or pattern in lower case, with the bytes that are not UTF-8 kept apart.
func lowerName(name string) string {
	return strings.ToLower(localname.Letters(localname.Unescape(name)))
}
