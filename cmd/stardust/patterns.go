package main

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
	// exports says that the patterns are for an export. With protect, they keep local files from being deleted, so
	// none may be misread.
	exports bool
	protect bool
}

// pattern is a line of a gitignore file, as it was given. One from a flag has slashes, also on Windows.
type pattern struct {
	text  string
	where string // the file and line of the pattern; empty for a flag
}

func (p *patterns) addFlags(cmd *cobra.Command) {
	read := func(path string) error {
		if path == "-" {
			return p.read("standard input", interruptibleReader(cmd.Context(), cmd.InOrStdin()))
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

// checkFlagPatterns refuses a pattern in a flag that is not well formed. Only a file may have one, as for git.
func (p *patterns) checkFlagPatterns() error {
	for _, one := range p.list {
		if one.where != "" {
			continue
		}
		if err := new(ignore.Rules).Add(one.text); err != nil {
			return err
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
		p.list = append(p.list, pattern{text: line, where: fmt.Sprintf("%s, line %d", name, i+1)})
	}
	p.excludes = true
	return err
}

// relativeTo returns the patterns for a transfer between a local directory and a path of the
// database, with those that are written as paths made relative. stored, if not nil, tells
// whether the database has a path below that one.
func (p *patterns) relativeTo(t *ui.Terminal, dir, path string, stored func(string) bool) ([]string, error) {
	if err := p.checkFlagPatterns(); err != nil {
		return nil, err
	}
	p.warnOfRsyncRules(t)
	top := localPatternBases()
	top.Dir, top.Path, top.Stored = dir, path, stored
	var all []string
	for i := range p.list {
		one := &p.list[i]
		lines, doubt := top.Patterns(one.text, one.where == "")
		all = append(all, lines...)
		switch {
		case doubt == nil, p.exports && errors.Is(doubt, ignore.ErrAnchored):
		case !p.protect || errors.Is(doubt, ignore.ErrOutside):
			one.warn(t, doubt)
		case one.where == "":
			return nil, doubt
		default:
			return nil, ui.About(one.where, doubt)
		}
	}
	return all, nil
}

// warnOfRsyncRules warns of each line of a file that looks like a filter rule of rsync. As a gitignore pattern, such
// a line matches only names that begin with its sign and a space.
func (p *patterns) warnOfRsyncRules(t *ui.Terminal) {
	for _, one := range p.list {
		for sign, instead := range map[string]string{"- ": "", "+ ": "!"} {
			rest, isRule := strings.CutPrefix(one.text, sign)
			if isRule && one.where != "" {
				one.warn(t, fmt.Errorf("%s looks like a rule of rsync, but is read as a gitignore pattern; write %s", ui.Quote(one.text), ui.Quote(instead+rest)))
			}
		}
	}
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

// warn prints a warning about a doubtful pattern. It is no error, since one pattern must not end a
// nightly backup, least of all a pattern from a file that is shared with git.
func (p *pattern) warn(t *ui.Terminal, doubt error) {
	if p.where == "" {
		t.Warn("warning: %v", doubt)
		return
	}
	t.Warn("warning: %s: %v", p.where, doubt)
}

// patternFlag is one of several flags that add to the same patterns, so that
// their order counts. It is a pflag.Value.
type patternFlag struct {
	add  func(string) error
	kind string
}

func (f patternFlag) Set(text string) error { return f.add(text) }
func (f patternFlag) Type() string          { return f.kind }
func (f patternFlag) String() string        { return "" }

// apply gives each source of an import its patterns.
func (p *patterns) apply(t *ui.Terminal, list *sourceList) (err error) {
	if list.shared {
		return p.applyShared(t, list)
	}
	source := &list.sources[0]
	if source.Path == absolutePath(list.into) { // a directory; a single file lies beneath the destination, and takes no patterns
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
// full path means that path alone; every other pattern holds in each source.
func (p *patterns) applyShared(t *ui.Terminal, list *sourceList) error {
	if err := p.checkFlagPatterns(); err != nil || len(p.list) == 0 {
		return err
	}
	p.warnOfRsyncRules(t)
	top := localPatternBases()
	all := make([]sharedPattern, len(p.list))
	for i := range p.list {
		all[i] = sharedPattern{pattern: &p.list[i], full: ignore.ParseFullPath(p.list[i].text, top.Home)}
	}
	for i := range list.sources {
		source := &list.sources[i]
		top.Dir, top.Path = source.Local, localname.Unescape(cleanPath(source.Path))
		source.Exclude = list.patternsFor(t, source, &top, all)
	}
	for _, one := range all {
		switch {
		case one.doubt != nil && !(one.applies && errors.Is(one.doubt, ignore.ErrOutside)):
			one.warn(t, one.doubt)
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
	own := cleanPath(strings.TrimPrefix(s.Path, absolutePath(l.into)))
	paths := []string{
		filepath.ToSlash(full), filepath.ToSlash(localfs.Resolved(s.Local)),
		filepath.ToSlash(full[len(filepath.VolumeName(full)):]), localname.Unescape(absolutePath(own)), localname.Unescape(s.Path),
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
