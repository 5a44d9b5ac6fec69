package ignore

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/base/treepath"
)

// Exclusions records what an import has neither stored nor removed. Its keys are absolute paths in the tree. The
// innermost key at or above a path decides. Where there is none, nothing is known.
type Exclusions map[string]Exclusion

// Exclusion says what an import has left alone at and beneath a path. The zero value means nothing.
type Exclusion struct {
	Patterns []string `json:"patterns,omitempty"`
	All      bool     `json:"all,omitempty"`
}

// Exclusion returns the record of the rules.
func (r *Rules) Exclusion() Exclusion {
	if r == nil {
		return Exclusion{}
	}
	return Exclusion{Patterns: r.lines}
}

// maxRecordedBytes bounds the paths and patterns that an import records for one destination.
const maxRecordedBytes = 64 << 10

// Within returns the part of the record at and beneath a destination, or nil if that is too large to store.
func (e Exclusions) Within(destination string) Exclusions {
	part, size := make(Exclusions), 0
	for top, exclusion := range e {
		if treepath.Within(top, destination) {
			part[top] = exclusion
			size += len(top) + len(strings.Join(exclusion.Patterns, ","))
		}
	}
	if size > maxRecordedBytes {
		return nil
	}
	return part
}

// WithoutPurged returns the record without the purged paths. It returns nil if a pattern has a purged name, since the other
// patterns alone would be untrue.
func (e Exclusions) WithoutPurged(isPurgedPath, isPurgedName func(string) bool) Exclusions {
	punctuation := strings.NewReplacer(`\`, "", "*", "")
	rest := maps.Clone(e)
	for top, exclusion := range e {
		for _, pattern := range exclusion.Patterns {
			if slices.ContainsFunc(strings.Split(punctuation.Replace(strings.TrimPrefix(pattern, "!")), "/"), isPurgedName) {
				return nil
			}
		}
		if isPurgedPath(top) {
			delete(rest, top)
		}
	}
	return rest
}

// Coverage says whether an import could have changed a path.
type Coverage int

// The values of Coverage, from the least to the most.
const (
	Excluded Coverage = iota
	Unknown
	Covered
)

// Matcher returns a function that tells the Coverage of an absolute path. That function is safe for concurrent use.
func (e Exclusions) Matcher() func(at string, isDirectory bool) Coverage {
	rules := make(map[string]*Rules, len(e))
	for top, exclusion := range e {
		rules[top] = new(Rules)
		for _, pattern := range exclusion.Patterns {
			if rules[top].Add(pattern) != nil {
				return Exclusions{}.Matcher()
			}
		}
	}
	return func(at string, isDirectory bool) Coverage {
		top := at
		for rules[top] == nil && len(top) > 1 {
			top = path.Dir(top)
		}
		rest := localname.Unescape(strings.TrimPrefix(at[len(top):], "/"))
		switch {
		case rules[top] == nil:
			return Unknown
		case e[top].All, rest != "" && rules[top].MatchAny(rest, isDirectory):
			return Excluded
		}
		return Covered
	}
}
