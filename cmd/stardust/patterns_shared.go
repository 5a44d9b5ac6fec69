package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/transfer/ignore"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// apply gives each source of an import its patterns.
func (p *patterns) apply(t *ui.Terminal, list *sourceList) (err error) {
	if list.shared {
		return p.applyShared(t, list)
	}
	source := &list.sources[0]
	if source.Path == absolute(list.into) { // a file lies beneath, and takes no patterns
		source.Exclude, err = p.under(t, source.Local, localname.Unescape(list.into), nil)
	}
	return err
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
func (p *patterns) applyShared(t *ui.Terminal, list *sourceList) error {
	if err := p.checkTyped(); err != nil || len(p.list) == 0 {
		return err
	}
	top := newTop()
	all := make([]sharedPattern, len(p.list))
	for i := range p.list {
		all[i] = sharedPattern{pattern: &p.list[i], full: ignore.ParseFullPath(p.list[i].text, top.Home)}
	}
	for i := range list.sources {
		source := &list.sources[i]
		top.Dir, top.Path = source.Local, localname.Unescape(cleanPath(source.Path))
		source.Exclude = list.match(t, source, &top, all)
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
func (l *sourceList) match(t *ui.Terminal, s *stardust.ImportSource, top *ignore.Top, all []sharedPattern) (lines []string) {
	names := l.fullPaths(s)
	var by *pattern // the last that names the source itself
	for i := range all {
		one := &all[i]
		within, itself := one.within(top, names)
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
	own := cleanPath(strings.TrimPrefix(s.Path, absolute(l.into)))
	paths := []string{
		filepath.ToSlash(full), filepath.ToSlash(localfs.Resolved(s.Local)),
		filepath.ToSlash(full[len(filepath.VolumeName(full)):]), localname.Unescape(absolute(own)), localname.Unescape(s.Path),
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
