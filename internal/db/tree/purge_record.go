package tree

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// maxRecorded bounds the paths of a record, and its nodes, so that it fits into a commit.
const maxRecorded = 1 << 20

// purgeRecord is a value of [catalog.AttributePurged]. It tells which paths a purge took, without naming them.
// A replay or a repair needs that: its commits may have files of which the purge has left no other trace.
type purgeRecord struct {
	// Paths has, by pathKey, the revision that each purge followed. It leaves out those beneath another.
	Paths map[string]int64 `json:"paths"`
	// Unlisted is above the revision that any purge followed whose paths are not all here. If it is the
	// revision of an earlier record, that one has the rest.
	Unlisted int64 `json:"unlisted,omitempty"`
	// Previous is the revision of the purge before, if Unlisted is not.
	Previous *int64 `json:"previous,omitempty"`
	// Former has those of Paths that did not match: the other names of what was purged.
	Former pathSet `json:"former,omitempty"`
	// Pattern is that of the [Selection].
	Pattern bool `json:"pattern,omitempty"`
	// Nodes are the entities that went whole under any name, and Inside the files that did with their
	// directory. Nodes is nil if they are not recorded.
	Nodes  []int64 `json:"nodes"`
	Inside []int64 `json:"inside,omitempty"`
	// WipeUpTo is set if the purge defers its wipe. It is the revision of the last purge that did not, or zero.
	WipeUpTo *int64 `json:"wipeUpTo,omitempty"`
}

type ownWipeKey struct{}

// WithOwnWipe returns a context for a compaction that no user has asked for. Such a compaction leaves it to the other
// machines when they wipe. Otherwise each machine's wipe would start the next one's.
func WithOwnWipe(ctx context.Context) context.Context {
	return context.WithValue(ctx, ownWipeKey{}, true)
}

// IsOwnWipe reports whether ctx comes from [WithOwnWipe].
func IsOwnWipe(ctx context.Context) bool { return ctx.Value(ownWipeKey{}) != nil }

// DeferredWipe reports whether the last purge defers its wipe; see [Selection.DefersWipe]. dueUpTo is the revision of
// the last purge that does not, or zero.
func DeferredWipe(v *catalog.View) (dueUpTo int64, isDeferred bool, _ error) {
	last, err := v.Annotation(catalog.AttributePurge)
	if err != nil {
		return 0, false, err
	}
	annotation, err := v.Annotation(catalog.AttributePurged)
	var record struct {
		WipeUpTo *int64 `json:"wipeUpTo"`
	}
	if err != nil || annotation.Revision != last.Revision || json.Unmarshal(annotation.Value, &record) != nil || record.WipeUpTo == nil {
		return last.Revision, false, err
	}
	return *record.WipeUpTo, true, nil
}

// pathKey returns what stands for a path, which begins with a slash.
func pathKey(at string) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte("purged\x00"+at))) }

// pathSet is a set of paths, by pathKey. It cannot list them.
type pathSet map[string]bool

// PurgedPaths is a set of paths that were purged.
type PurgedPaths struct {
	pathSet
	matched pathSet // without the other names of what was purged
	// nodes says of each purged entity whether it went only with its directory.
	nodes      map[int64]bool
	lacksNodes bool
	// Any says that there was a purge, and Unlisted that the set lacks some of the paths.
	Any, Unlisted bool
	// Pattern says that one was asked by a pattern. The set has only the paths that matched at the time.
	Pattern bool
}

// PurgedSince returns the paths of the purges after a revision.
func PurgedSince(v *catalog.View, revision int64) (*PurgedPaths, error) {
	last, err := v.Annotation(catalog.AttributePurge)
	if err != nil {
		return nil, err
	}
	p := &PurgedPaths{pathSet: make(pathSet), matched: make(pathSet), nodes: make(map[int64]bool), Any: last.Revision > revision}
	unlisted, withoutNodes := last.Revision, last.Revision
	err = v.AnnotationValues(catalog.AttributePurged, func(annotation *catalog.AttributeRow) bool {
		var record purgeRecord
		if annotation.Revision <= revision || json.Unmarshal(annotation.Value, &record) != nil {
			return false
		}
		if annotation.Revision == unlisted {
			unlisted = record.Unlisted
		}
		p.Pattern = p.Pattern || record.Pattern
		for key, after := range record.Paths {
			if after >= revision {
				p.pathSet[key] = true
				p.matched[key] = p.matched[key] || !record.Former[key]
			}
		}
		for i, entity := range slices.Concat(record.Nodes, record.Inside) {
			p.nodes[entity] = i >= len(record.Nodes)
		}
		if annotation.Revision == withoutNodes && record.Nodes != nil {
			withoutNodes = *cmp.Or(record.Previous, &record.Unlisted)
		}
		return true
	})
	p.Unlisted, p.lacksNodes = unlisted > revision, withoutNodes > revision
	return p, err
}

// MayTake reports whether the purges may take a node that has another path by now.
// inferred says that an import may have moved it there.
func (p *PurgedPaths) MayTake(entity int64, inferred bool) bool {
	withDirectory, taken := p.nodes[entity]
	hasLeft := withDirectory && inferred
	if taken {
		return !hasLeft
	}
	return p.lacksNodes
}

// ListsNode reports whether a record names an entity as purged.
func (p *PurgedPaths) ListsNode(entity int64) bool {
	_, listed := p.nodes[entity]
	return listed
}

// NamedNodes returns the purged entities up to a revision that went whole under any name.
func (p *PurgedPaths) NamedNodes(upTo int64) []int64 { return p.nodesUpTo(upTo, false) }

// InsideNodes returns the purged files up to a revision that went only with their directory.
func (p *PurgedPaths) InsideNodes(upTo int64) []int64 { return p.nodesUpTo(upTo, true) }

func (p *PurgedPaths) nodesUpTo(upTo int64, inside bool) []int64 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.nodes)), func(entity int64) bool { return entity > upTo || p.nodes[entity] != inside })
}

// IsComplete reports whether the records name all that the purges would take of another replica. hasBase says that
// the other replica can read the last revision that both had, and so knows its nodes under the recorded paths.
func (p *PurgedPaths) IsComplete(hasBase bool) bool { return !p.lacksNodes || hasBase && !p.Unlisted }

// AsAsked returns the selection of the paths that matched, and of the [PurgedPaths.NamedNodes]. It leaves out the other
// names of what was purged, which unrelated nodes may have had too. It also leaves out the paths that renewed
// covers: what a replica has put at a path after purging that path is meant to stay.
func (p *PurgedPaths) AsAsked(upTo int64, renewed *PurgedPaths) *Selection {
	of := p.Selection()
	of.Match = func(at string, _ bool) bool { return p.matched[pathKey("/"+at)] && !renewed.Covers("/"+at) }
	of.Nodes = p.NamedNodes(upTo)
	return of
}

// Add adds paths, which begin with a slash.
func (p *PurgedPaths) Add(paths ...string) {
	for _, at := range paths {
		p.pathSet[pathKey(at)] = true
	}
}

// Without returns a set that has the paths of p, except for some that begin with a slash.
func (p *PurgedPaths) Without(paths []string) *PurgedPaths {
	rest := &PurgedPaths{pathSet: maps.Clone(p.pathSet), matched: p.matched}
	for _, at := range paths {
		delete(rest.pathSet, pathKey(at))
	}
	return rest
}

// Selection returns one that repeats the purges in another replica, with the paths that the set has by then.
func (p *PurgedPaths) Selection() *Selection {
	return &Selection{Match: func(at string, _ bool) bool { return p.pathSet[pathKey("/"+at)] }, Pattern: p.Pattern, All: true, Force: true}
}

// Covers reports whether a path, which begins with a slash, is in the set or beneath one that is.
func (s pathSet) Covers(at string) bool {
	for ; len(s) > 0 && at != "/"; at = path.Dir(at) {
		if s[pathKey(at)] {
			return true
		}
	}
	return len(s) > 0 && s[pathKey("/")]
}

// inherit lists the paths of another replica's purges, which may be nil. after is the revision that the purge follows.
func (r *purgeRecord) inherit(from *PurgedPaths, after int64) {
	if from == nil {
		return
	}
	for key := range from.pathSet {
		r.Paths[key] = after
		if !from.matched[key] {
			r.Former[key] = true
		}
	}
}

// record returns the purge's own record.
func (p *Purge) record(s *search, of *Selection, found *annotationPurge) ([]byte, error) {
	last, err := s.view.Annotation(catalog.AttributePurge)
	if err != nil {
		return nil, err
	}
	record := purgeRecord{Paths: make(map[string]int64), Unlisted: last.Revision, Former: make(pathSet), Pattern: of.Pattern, Nodes: []int64{}}
	if of.DefersWipe {
		dueUpTo, _, err := DeferredWipe(s.view)
		if err != nil {
			return nil, err
		}
		record.WipeUpTo = &dueUpTo
	}
	record.inherit(of.Inherited, p.after)
	_, taken := found.paths[of.Path]
	if of.Path != "" && !taken { // a replica may have it, although no revision here does
		record.Paths[pathKey(of.Path)] = p.after
	}
	for at, matches := range found.paths {
		_, withDirectory := found.paths[path.Dir(at)]
		if found.shared[at] && !matches {
			record.Unlisted, record.Previous = p.after+1, &last.Revision
			continue
		}
		if withDirectory {
			continue
		}
		record.Paths[pathKey(at)] = p.after
		if !matches {
			record.Former[pathKey(at)] = true
		}
		sibling := path.Join(path.Dir(at), anyName)
		if found.match(sibling[1:], false) {
			record.Paths[pathKey(sibling)] = p.after
		}
	}
	for _, entity := range slices.Sorted(maps.Keys(p.Entities)) {
		if slices.ContainsFunc(s.all[entity], func(o occupant) bool { return o.byName || !o.File }) {
			record.Nodes = append(record.Nodes, entity)
		} else {
			record.Inside = append(record.Inside, entity)
		}
	}
	if len(p.Entities) > maxRecorded {
		record.Nodes, record.Inside = nil, nil
	}
	if len(record.Paths) > maxRecorded {
		record = purgeRecord{Unlisted: p.after + 1}
	}
	return json.Marshal(record)
}
