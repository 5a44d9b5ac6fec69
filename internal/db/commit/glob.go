package commit

import (
	"path"
	"strings"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// anyDepth is the part of a pattern that matches any number of names, or none.
const anyDepth = "**"

// glob returns the nodes whose paths match the parts of a pattern, with those paths as their names.
func (p *Plan) glob(parts []string) (matches []catalog.Node, err error) {
	type step struct {
		entity int64
		part   int
	}
	taken := make(map[step]bool) // several anyDepth reach a node in several ways
	var follow func(n catalog.Node, at string, part int)
	follow = func(n catalog.Node, at string, part int) {
		if err != nil || taken[step{n.Entity, part}] {
			return
		}
		taken[step{n.Entity, part}] = true
		if part == len(parts) {
			n.Name = at
			matches = append(matches, n)
			return
		}
		next := part + 1
		if parts[part] == anyDepth {
			follow(n, at, next)
			next = part
		}
		var children []catalog.Node
		if err == nil && !n.File {
			children, err = p.matching(n.Entity, parts[part])
		}
		for _, child := range children {
			follow(child, path.Join(at, child.Name), next)
		}
	}
	follow(catalog.Node{}, "/", 0)
	return matches, err
}

// matching returns the children of a directory that match one part of a pattern, which is well formed.
func (p *Plan) matching(directory int64, part string) (matches []catalog.Node, _ error) {
	if !strings.ContainsAny(part, `*?[\`) {
		n, found, err := p.recorder().Child(directory, part)
		if found {
			matches = append(matches, n)
		}
		return matches, err
	}
	children, err := p.page(directory, "", 0)
	for i := range children {
		isMatch, _ := path.Match(part, children[i].Name)
		if isMatch {
			matches = append(matches, children[i])
		}
	}
	return matches, err
}
