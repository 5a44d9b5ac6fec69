package tree

import (
	"cmp"
	"encoding/json"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// annotationPurge removes purged paths from the annotations that repeat them: run infos and the retention rules.
type annotationPurge struct {
	match       func(path string, directory bool) bool
	paths       map[string]bool // of the purged nodes, and those found here
	shared      map[string]bool // those of paths that a node which stays has had too
	annotations map[catalog.AnnotationID][]byte
	policies    []string // the paths whose present policies go
}

// takes reports whether a path, with a slash in front, is purged. An annotation may name a path that no revision
// has any more. A former path of a purged node is retained if another node has had it too.
func (p *annotationPurge) takes(name string, directory bool) bool {
	_, purged := p.paths[name]
	if purged && !p.shared[name] {
		return true
	}
	for at := name; at != "/" && at != "."; at = path.Dir(at) {
		if p.match(strings.TrimPrefix(at, "/"), directory || at != name) {
			p.paths[name] = true
			return true
		}
	}
	return false
}

func (p *annotationPurge) find(v *catalog.View, rows []RunRow) (err error) {
	names := make(map[string]bool)
	for purged, matches := range p.paths {
		if matches || !p.shared[purged] {
			names[path.Base(purged)] = true
		}
	}
	for _, row := range rows {
		if p.scrub(&row.RunInfo, names) {
			if p.annotations[row.AnnotationID], err = json.Marshal(row.RunInfo); err != nil {
				return err
			}
		}
	}
	rules, err := StoredRules(v)
	if err != nil {
		return err
	}
	p.policies = slices.DeleteFunc(slices.Sorted(maps.Keys(rules.In)), func(name string) bool { return !p.takes(name, true) })
	var bad error
	err = v.AttributeRows(catalog.Root, AttributePolicy, func(a *catalog.AttributeRow) bool {
		bad = p.scrubRules(a)
		return bad == nil
	})
	return cmp.Or(err, bad)
}

// scrub removes purged paths from a run info, and reports whether it had any. A source is a local path. It is
// removed with its destination, or if it ends in one of the purged names.
func (p *annotationPurge) scrub(info *RunInfo, names map[string]bool) bool {
	info.Origins = info.AllOrigins() // so that the run stays in its series without its Sources
	destinations, others := len(info.Destinations), len(info.Files)+len(info.Sources)
	info.Destinations = slices.DeleteFunc(info.Destinations, func(name string) bool { return p.takes(name, true) })
	info.Files = slices.DeleteFunc(info.Files, func(name string) bool { return p.takes(name, false) })
	lostDestination := len(info.Destinations) < destinations
	goes := func(source string) bool { return lostDestination || names[filepath.Base(source)] }
	info.Sources = slices.DeleteFunc(info.Sources, goes)
	changed := lostDestination || len(info.Files)+len(info.Sources) < others
	excluded := info.Excluded.WithoutPurged(func(at string) bool { return p.takes(at, true) }, func(name string) bool { return names[name] })
	changed = changed || len(excluded) < len(info.Excluded)
	info.Excluded = excluded
	for i, cut := range info.Owed {
		changed = changed || slices.ContainsFunc(cut.Sources, goes)
		info.Owed[i].Sources = slices.DeleteFunc(cut.Sources, goes)
	}
	return changed
}

// scrubRules removes the policies of purged paths from one value of the retention rules.
func (p *annotationPurge) scrubRules(a *catalog.AttributeRow) error {
	rules, err := parseRules(a.Value)
	if err != nil {
		return err
	}
	before := len(rules.In)
	for _, name := range slices.Collect(maps.Keys(rules.In)) {
		if p.takes(name, true) {
			delete(rules.In, name)
		}
	}
	if len(rules.In) < before {
		p.annotations[catalog.AnnotationID{Name: a.Name, Revision: a.Revision}], err = json.Marshal(rules)
	}
	return err
}
