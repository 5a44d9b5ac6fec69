package transfer

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/ignore"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/base/parse"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// longestPatternFile bounds a file of patterns, in bytes.
const longestPatternFile = 64 << 20

// patterns are the gitignore patterns of the command line, in its order.
type patterns struct {
	list     []pattern
	excludes bool // a flag that excludes has been seen
	exports  bool // the patterns are for an export
}

// pattern is a line of a gitignore file, as it was given. One from a flag has slashes, also on Windows.
type pattern struct {
	text  string
	where string // the file and line of the pattern; empty for a flag
}

func (p *patterns) addFlags(cmd *cobra.Command) {
	read := func(path string) error {
		if path == "-" {
			return p.read("standard input", cli.InterruptibleReader(cmd.Context(), cmd.InOrStdin()))
		}
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		defer func() { _ = file.Close() }() // only read from
		return p.read(ui.Quote(path), file)
	}
	flags := cmd.Flags()
	flags.Var(patternFlag{p.exclude, "pattern"}, "exclude", "exclude paths that match this gitignore pattern, or this path in DIR; may be repeated")
	flags.Var(patternFlag{p.include, "pattern"}, "include", "re-include excluded paths that match this pattern; may be repeated")
	flags.Var(patternFlag{read, "file"}, "exclude-from", "read exclude patterns from this file, or - for standard input; may be repeated")
}

// checkLines refuses a doubtful pattern, unless it spells a path that exists in one of the tops.
func (p *patterns) checkLines(tops ...ignore.Top) error {
	for _, one := range p.list {
		doubt := ignore.CheckLine(one.text, one.where == "")
		spellsPath := func(top ignore.Top) bool { return top.Has(one.text) || top.Has(strings.TrimPrefix(one.text, "!")) }
		if doubt != nil && !slices.ContainsFunc(tops, spellsPath) {
			return one.describe(doubt)
		}
	}
	return nil
}

func (p *patterns) exclude(text string) error {
	if strings.HasPrefix(text, "!") {
		return p.include(text)
	}
	if strings.HasPrefix(text, "#") {
		text = "[#]" + text[1:] // only a file has comments; on Windows a backslash would be a separator
	}
	p.list, p.excludes = append(p.list, pattern{text: filepath.ToSlash(text)}), true
	return nil
}

func (p *patterns) include(text string) error {
	if !p.excludes {
		return &parse.AmbiguousError{
			One:   "nothing but this (write --exclude '/*' before it, or name it as PATH or DIR)",
			Other: "an exception to an exclusion, but none comes before it",
		}
	}
	p.list = append(p.list, pattern{text: "!" + strings.TrimPrefix(filepath.ToSlash(text), "!")})
	return nil
}

func (p *patterns) read(name string, from io.Reader) error {
	data, err := io.ReadAll(io.LimitReader(from, longestPatternFile+1))
	if err != nil {
		return err
	}
	if len(data) > longestPatternFile {
		return errors.New("is longer than " + ui.Size(longestPatternFile))
	}
	lines, err := ignore.Lines(data)
	for i, line := range lines {
		text, err := ignore.ExpandVariables(line, os.Getenv)
		if err != nil {
			return fmt.Errorf("line %d: %w", i+1, err)
		}
		p.list = append(p.list, pattern{text: text, where: fmt.Sprintf("%s, line %d", name, i+1)})
	}
	p.excludes = true
	return err
}

// relativeTo returns the patterns for a transfer between a local directory and a path of the
// database, with those that are written as paths made relative. stored, if not nil, tells
// whether the database has a path below that one.
func (p *patterns) relativeTo(t *ui.Terminal, dir, path string, stored func(string) bool) ([]string, error) {
	top := localPatternBases()
	top.Dir, top.Path, top.Stored = dir, path, stored
	if err := p.checkLines(top); err != nil {
		return nil, err
	}
	var all []string
	for i := range p.list {
		one := &p.list[i]
		lines, doubt := top.Patterns(one.text, one.where == "")
		all = append(all, lines...)
		if p.exports && errors.Is(doubt, ignore.ErrAnchored) {
			continue
		}
		if err := one.settle(t, doubt); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// localPatternBases returns the working and home directories, against which a pattern that is written as a
// local path is resolved.
func localPatternBases() ignore.Top {
	working, _ := os.Getwd() // without a working directory, no relative path can be opened either
	return ignore.Top{Working: working, Home: homeDir()}
}

// homeDir returns the user's home, also in a service that has no HOME. It is empty if there is none.
func homeDir() string {
	home, err := os.UserHomeDir()
	if err == nil {
		return home
	}
	account, err := user.LookupId(strconv.Itoa(os.Getuid()))
	if err != nil {
		return ""
	}
	return account.HomeDir
}

// settle returns the error that a doubt about the pattern, which may be nil, calls for. Two doubts get only a warning, since the
// pattern does what it says: one that is meant for another machine or source, and one like /tmp in a project's .gitignore.
func (p *pattern) settle(t *ui.Terminal, doubt error) error {
	if errors.Is(doubt, ignore.ErrOutside) || errors.Is(doubt, ignore.ErrAnchored) {
		p.warn(t, doubt)
		return nil
	}
	return p.describe(doubt)
}

func (p *pattern) warn(t *ui.Terminal, doubt error) { t.Warn("warning: %v", p.describe(doubt)) }

// describe puts the pattern's file and line before a doubt. Nil stays nil.
func (p *pattern) describe(doubt error) error {
	if p.where == "" {
		return doubt
	}
	return ui.About(p.where, doubt)
}

// patternFlag is one of several flags that add to the same patterns, so that
// their order counts. It is a pflag.Value.
type patternFlag struct {
	add  func(string) error
	kind string
}

func (f patternFlag) Set(text string) error { return f.add(text) }

func (f patternFlag) Type() string { return f.kind }

func (f patternFlag) String() string { return "" }

// apply gives each source of an import its patterns.
func (p *patterns) apply(t *ui.Terminal, list *sourceList) (err error) {
	if list.shared {
		return p.applyShared(t, list)
	}
	source := &list.sources[0]
	if source.Path == cli.AbsolutePath(list.into) { // a directory; a single file lies beneath the destination, and takes no patterns
		source.Exclude, err = p.relativeTo(t, source.Local, localname.Unescape(list.into), nil)
	}
	return err
}

// sharedPattern is a pattern that all sources of an import with --into share. It records whether
// the pattern has applied to any source so far.
type sharedPattern struct {
	*pattern
	full    *ignore.FullPath // nil unless the pattern is a full path
	applies bool             // the pattern applies to some source
	doubt   error
}

// applyShared distributes the command line's patterns to the sources of an import with --into. A
// full path means that path alone; every other pattern holds in each source. It refuses an import that is left without a source.
func (p *patterns) applyShared(t *ui.Terminal, list *sourceList) error {
	if len(p.list) == 0 {
		return nil
	}
	top := localPatternBases()
	tops := make([]ignore.Top, len(list.sources))
	for i, source := range list.sources {
		top.Dir, top.Path = source.Local, localname.Unescape(cli.CleanPath(source.Path))
		tops[i] = top
	}
	if err := p.checkLines(tops...); err != nil {
		return err
	}
	all := make([]sharedPattern, len(p.list))
	for i := range p.list {
		all[i] = sharedPattern{pattern: &p.list[i], full: ignore.ParseFullPath(p.list[i].text, top.Home)}
	}
	for i := range list.sources {
		list.sources[i].Exclude = list.patternsFor(t, &list.sources[i], &tops[i], all)
	}
	isLeft := func(s stardust.ImportSource) bool { return !s.Excluded && open.Exists(s.Local) }
	if slices.ContainsFunc(list.sources, func(s stardust.ImportSource) bool { return s.Excluded }) && !slices.ContainsFunc(list.sources, isLeft) {
		return errors.New("nothing was imported, since the patterns leave no source")
	}
	for _, one := range all {
		switch {
		case one.doubt != nil && !(one.applies && errors.Is(one.doubt, ignore.ErrOutside)):
			if err := one.settle(t, one.doubt); err != nil {
				return err
			}
		case !one.applies:
			one.warn(t, fmt.Errorf("pattern %s: is a full path outside all sources, so it matches nothing; write ./NAME for a name at the top of each", one.text))
		}
	}
	return nil
}

// patternsFor returns the patterns that hold within a source, and notes whether it is excluded itself.
func (l *sourceList) patternsFor(t *ui.Terminal, s *stardust.ImportSource, top *ignore.Top, all []sharedPattern) (lines []string) {
	names := l.fullPaths(s)
	var by *pattern // the last pattern that names the source itself
	for i := range all {
		one := &all[i]
		if one.full != nil && top.MeansInside(one.text) {
			lines, one.applies = append(lines, one.text), true
			l.doubts = append(l.doubts, one.describe(fmt.Errorf("pattern %s: with --into this is a full path, which does not exist, so %s was left out instead; "+
				"write .%[1]s for that, or else remove the pattern", one.text, ui.Quote(filepath.Join(s.Local, one.text)))))
			continue
		}
		within, itself := one.resolveInSource(top, names)
		lines = append(lines, within...)
		if itself {
			by, s.Excluded = one.pattern, !strings.HasPrefix(one.text, "!")
		}
	}
	if s.Excluded && open.Exists(s.Local) {
		by.warn(t, fmt.Errorf("pattern %s: leaves out the source %s", by.text, ui.Quote(s.Local)))
	}
	return lines
}

// fullPaths returns the paths that a source goes by: on the disk, and in the tree.
func (l *sourceList) fullPaths(s *stardust.ImportSource) []string {
	full, _ := filepath.Abs(s.Local) // the import says what is wrong
	own := cli.CleanPath(strings.TrimPrefix(s.Path, cli.AbsolutePath(l.into)))
	paths := []string{
		filepath.ToSlash(full), filepath.ToSlash(localfs.Resolved(s.Local)),
		filepath.ToSlash(full[len(filepath.VolumeName(full)):]), localname.Unescape(cli.AbsolutePath(own)), localname.Unescape(s.Path),
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// resolveInSource returns what a pattern stands for in one source, and whether it names the source itself.
func (one *sharedPattern) resolveInSource(top *ignore.Top, fullPaths []string) (lines []string, itself bool) {
	if one.full != nil {
		lines, itself = one.full.Beneath(fullPaths)
		if one.full.Includes { // as in --exclude '/*' --include /docs
			lines = append(lines, one.text)
		}
		one.applies = one.applies || itself || len(lines) > 0
		return lines, itself
	}
	lines, doubt := top.Patterns(one.text, one.where == "")
	itself = errors.Is(doubt, ignore.ErrWhole)
	one.applies = one.applies || !errors.Is(doubt, ignore.ErrOutside)
	if doubt != nil && !itself && one.doubt == nil {
		one.doubt = doubt
	}
	return lines, itself
}
