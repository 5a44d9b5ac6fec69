package history

// The option Skip of a merge, which takes paths and no patterns.

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/bmatcuk/doublestar/v4"

	"github.com/stardustdb/stardust/internal/nodes"
)

func (m *merge) parseSkippedPaths() error {
	for _, given := range m.options.Skip {
		clean := path.Clean(given)
		switch {
		case given == "", strings.HasPrefix(clean+"/", "../"):
			return invalidArgumentError("skip: %q is no path within the source", given)
		case clean == ".":
			clean = ""
		case path.IsAbs(clean) && isWithin(clean, m.source):
			clean = clean[len(m.source):]
		case path.IsAbs(clean) && isWithin(clean, m.target):
			clean = clean[len(m.target):]
		}
		m.skip = append(m.skip, absolutePath(clean))
	}
	return nil
}

// refuseSkippedPatterns refuses a skipped path that no side has, but that as a pattern matches one of the relative
// paths which the merge would change. The merge would publish what its caller meant to leave out. Any other such path
// is accepted, since a job may always skip what only some of its branches have.
func (p *mergePlan) refuseSkippedPatterns(changed []string) error {
	for i, at := range p.skip {
		has := func(s side) bool { return p.NodeOrNil(nodes.Resolve(s.tree, s.path+at)) != nil }
		if slices.ContainsFunc([]side{p.head, p.base, {tree: p.graph.committed, path: p.target}}, has) {
			continue
		}
		given, pattern, otherwise := p.options.Skip[i], at, ""
		if !strings.Contains(strings.TrimSuffix(given, "/"), "/") { // as in .gitignore, a name matches in any directory
			pattern = "/**" + at
			if !strings.ContainsAny(given, "*?[{") {
				otherwise = fmt.Sprintf(", or %q if you mean only the one at the top", "./"+given)
			}
		}
		for _, path := range changed {
			if doublestar.ValidatePattern(pattern) && doublestar.MatchUnvalidated(pattern+"/**", path) {
				const format = "skip takes whole paths and no patterns, so %q would not leave out %q; skip that path instead%s"
				return invalidArgumentError(format, given, path[1:], otherwise)
			}
		}
	}
	return p.Err
}
