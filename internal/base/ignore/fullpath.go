package ignore

import (
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/system"
)

// FullPath is a pattern that names paths from the top of the disk, such as /var/tmp or
// ~/*/.cache. Where several sources share one tree, it means those paths alone.
type FullPath struct {
	// Includes says that the pattern is an exception to earlier ones.
	Includes  bool
	directory bool
	spellings [][]string // the path's names as written, and with symlinks resolved
}

// ParseFullPath returns nil for a line that is no full path, or is not well formed. A line whose
// first name has a wildcard, such as /*.log, is none. Home is what ~ stands for, or empty.
func ParseFullPath(line, home string) *FullPath {
	f := new(FullPath)
	var body string
	body, f.Includes = strings.CutPrefix(trimSpaces(line), "!")
	body, f.directory = strings.CutSuffix(body, "/")
	full, _ := (&Top{Home: home}).fullPath(body, false)
	names := splitPath(full)
	if len(names) < 2 || strings.ContainsAny(names[1], wildcards) || new(Rules).Add(line) != nil {
		return nil
	}
	f.spellings = [][]string{names}
	if dir, err := system.Resolve(path.Dir(full)); err == nil {
		f.spellings = append(f.spellings, splitPath(path.Join(filepath.ToSlash(dir), path.Base(full))))
	}
	if filepath.Separator != '/' {
		f.spellings = append(f.spellings, withDrive(names))
	}
	return f
}

// withDrive returns the names of a full path as Windows spells them, up to the first that does not
// exist: with the drive, and in their stored case.
func withDrive(names []string) []string {
	for i := len(names) - 1; i > 0; i-- {
		dir, err := filepath.Abs(strings.Join(names[:i], "/") + "/")
		if err == nil {
			dir, err = system.Resolve(dir)
		}
		if err == nil {
			return append(splitPath(filepath.ToSlash(dir)), names[i:]...)
		}
	}
	return names
}

// Beneath returns the patterns that f stands for within a source, and whether f names the source
// itself. Tops are the full paths that the source goes by.
func (f *FullPath) Beneath(tops []string) (patterns []string, itself bool) {
	for _, top := range tops {
		for _, names := range f.spellings {
			for _, rest := range remainingPatterns(names, splitPath(top)) {
				if rest == "" {
					itself = true
					continue
				}
				patterns = append(patterns, anchoredPattern(rest, f.Includes, f.directory))
			}
		}
	}
	slices.Sort(patterns)
	return slices.Compact(patterns), itself
}

// remainingPatterns returns what can be left of a pattern once its first names have matched those of a directory.
func remainingPatterns(pattern, directory []string) (rests []string) {
	positions := []int{0} // indexes into pattern, ascending
	for _, name := range directory {
		var next []int
		for _, at := range positions {
			for ; at < len(pattern) && pattern[at] == "**"; at++ {
				next = append(next, at) // ** may consume this name, or match nothing
			}
			if at < len(pattern) && matchesName(pattern[at], name) {
				next = append(next, at+1)
			}
		}
		slices.Sort(next)
		positions = slices.Compact(next)
	}
	for _, at := range positions {
		rests = append(rests, strings.Join(pattern[at:], "/"))
	}
	return rests
}

func matchesName(pattern, name string) bool {
	same := sameName(pattern, name)
	if same || !strings.ContainsAny(pattern, wildcards) {
		return same
	}
	rules := new(Rules)
	return rules.Add("/"+pattern) == nil && rules.Match(name, true)
}

// sameName reports whether two names are equal but for their Unicode form and, on Windows, their case.
func sameName(a, b string) bool {
	return a == b || comparableForms(a).Normal == comparableForms(b).Normal
}
