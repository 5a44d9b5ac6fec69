package main

import (
	"cmp"
	"strings"

	"github.com/bmatcuk/doublestar/v4"
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/base/parse"
)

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
