package main

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/bmatcuk/doublestar/v4"
	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
)

// conditions are what find looks for.
type conditions struct {
	name, iname, path string
	kind              string
	size              string
	digest            string
	since             revision

	// Derived by check.
	lower string // iname in lower case
	order int    // size: 1 larger than, -1 smaller than, 0 exactly
	bytes int64
}

func (c *conditions) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.name, "name", "", "match names against this pattern")
	cmd.Flags().StringVar(&c.iname, "iname", "", "match names against this pattern, ignoring case")
	cmd.Flags().StringVar(&c.path, "path", "", "match full paths against this pattern")
	cmd.Flags().StringVar(&c.kind, "type", "", "only files (f) or directories (d)")
	cmd.Flags().StringVar(&c.size, "size", "", "only files of this size; + larger, - smaller")
	cmd.Flags().StringVar(&c.digest, "digest", "", "only files that hold the payload with this SHA-256")
	cmd.Flags().Var(&c.since, "since", "only entries changed after this revision, tag or time")
}

// check refuses conditions that make no sense.
func (c *conditions) check() error {
	c.lower = strings.ToLower(c.iname)
	for _, pattern := range []string{c.name, c.path, c.iname} {
		if !doublestar.ValidatePattern(pattern) {
			return usagef("%q is not a pattern", pattern)
		}
	}
	switch c.kind {
	case "", "f", "d", "file", "directory":
	default:
		return usagef("--type %s: must be f or d", c.kind)
	}
	if c.digest != "" {
		if _, err := stardust.ParseDigest(c.digest); err != nil {
			return usagef("--digest %s: it must be 64 hexadecimal digits", c.digest)
		}
	}
	return c.parseSize()
}

func (c *conditions) parseSize() error {
	number := c.size
	if number == "" {
		return nil
	}
	switch number[0] {
	case '+':
		c.order, number = 1, number[1:]
	case '-':
		c.order, number = -1, number[1:]
	}
	shift := 0
	if len(number) > 0 {
		if unit := strings.IndexByte("KMGT", number[len(number)-1]&^0x20); unit >= 0 {
			shift, number = 10*(unit+1), number[:len(number)-1]
		}
	}
	n, err := strconv.ParseUint(number, 10, 63)
	if err != nil || n > uint64(1<<63-1)>>shift {
		return usagef("--size %s: give a number such as 100, +10M or -2K", c.size)
	}
	c.bytes = int64(n << shift)
	return nil
}

// match reports whether a node at a path meets the conditions.
func (c *conditions) match(path string, r *stardust.Record) bool {
	if c.kind != "" && (c.kind[0] == 'd') != isDirectory(*r) || r.Revision <= c.since.number {
		return false
	}
	if c.size != "" && (isDirectory(*r) || cmp.Compare(r.Size, c.bytes) != c.order) {
		return false
	}
	return matches(c.name, r.Name) && matches(c.lower, strings.ToLower(r.Name)) &&
		(c.path == "" || matches(c.path, absolute(path)))
}

// matches reports whether a text matches a pattern that was found valid; the
// empty one matches everything.
func matches(pattern, text string) bool {
	if pattern == "" {
		return true
	}
	ok, err := doublestar.Match(pattern, text)
	return ok && err == nil
}
