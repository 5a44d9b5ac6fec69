package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/ignore"
	"github.com/stardustdb/stardust/internal/localname"
)

// apply gives each source of an import its patterns. The local directories in never
// are left out whatever they say.
func (p *patterns) apply(t *ui.Terminal, list *sourceList, never []string) error {
	if list.shared {
		return p.applyShared(t, list, never)
	}
	source := list.sources[0]
	if source.isFile {
		return nil
	}
	lines, err := p.under(t, source.local, localname.Unescape(source.place), nil)
	if err != nil {
		return err
	}
	source.exclude, err = newRules(append(lines, patternsFor(source.local, never)...))
	return err
}

func newRules(lines []string) (*ignore.Rules, error) {
	rules := new(ignore.Rules)
	for _, line := range lines {
		if err := rules.Add(line); err != nil {
			return nil, err
		}
	}
	return rules, nil
}

// sharedPattern is a pattern of an import with --into, and what it has come to so far.
type sharedPattern struct {
	*pattern
	full    *ignore.FullPath // nil unless it is one
	applies bool             // to some source
	doubt   error
}

// applyShared is apply for sources that share a tree. A full path means that path alone; every
// other pattern holds in each source.
func (p *patterns) applyShared(t *ui.Terminal, list *sourceList, never []string) error {
	if err := p.checkTyped(); err != nil || len(p.list) == 0 && len(never) == 0 {
		return err
	}
	top := newTop()
	all := make([]sharedPattern, len(p.list))
	for i := range p.list {
		all[i] = sharedPattern{pattern: &p.list[i], full: ignore.ParseFullPath(p.list[i].text, top.Home)}
	}
	known := make(map[string]*ignore.Rules) // most sources have the same
	for _, source := range list.sources {
		top.Dir, top.Path = source.local, localname.Unescape(source.place)
		lines := append(source.match(t, &top, all), patternsFor(source.local, never)...)
		key := strings.Join(lines, "\x00")
		if known[key] == nil {
			rules, err := newRules(lines)
			if err != nil {
				return err
			}
			known[key] = rules
		}
		source.exclude = known[key]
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

// match returns the patterns that hold within a source, and notes whether it is excluded itself.
func (s *importSource) match(t *ui.Terminal, top *ignore.Top, all []sharedPattern) (lines []string) {
	names := s.fullPaths()
	var by *pattern // the last that names the source itself
	for i := range all {
		one := &all[i]
		within, itself := one.within(top, names)
		lines = append(lines, within...)
		if itself {
			by, s.excluded = one.pattern, !strings.HasPrefix(one.text, "!")
		}
	}
	if s.excluded && s.err == nil {
		by.warn(t, fmt.Errorf("pattern %s: leaves out the source %s", by.text, ui.Quote(s.local)))
	}
	return lines
}

// fullPaths returns the paths that a source goes by: on the disk, and in the tree.
func (s *importSource) fullPaths() []string {
	paths := []string{
		filepath.ToSlash(s.absolute), filepath.ToSlash(resolved(s.local)),
		localname.Unescape(absolute(s.own)), localname.Unescape(absolute(s.place)),
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// within returns what a pattern stands for in one source, and whether it names the source itself.
func (one *sharedPattern) within(top *ignore.Top, fullPaths []string) (lines []string, itself bool) {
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
