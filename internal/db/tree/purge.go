package tree

import (
	"maps"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// Purge is what removing some paths from all history takes with it.
type Purge struct {
	// Entities are the nodes that go whole, and Cut the versions that go of other files (purge_reach.go).
	Entities map[int64]bool
	Cut      map[catalog.VersionID]bool
	// Nodes counts those nodes and files.
	Nodes int64
	// Outside has the other paths of those files, each with the last version that had it.
	Outside map[string]PathVersion
	// Paths are all that the purged versions had, sorted; Others are the ones that do not match.
	Paths, Others []string
	// Namesakes are those of Others that a node which stays has had too, and may be another version.
	// It has the conflict copies of purged files too.
	Namesakes []string
	// Policies are the paths whose stored policies go, sorted.
	Policies []string
	// Annotations are the new values of the annotations that name a purged path.
	Annotations map[catalog.AnnotationID][]byte
	// Record is the next value of catalog.AttributePurged.
	Record []byte

	// The last revision and the last forget that it has seen.
	after            int64
	forgetGeneration catalog.ForgetGeneration
}

// Selection says what a purge takes.
type Selection struct {
	// Match gets paths without a slash in front. What is beneath a match matches too.
	Match func(path string, directory bool) bool
	// LeadsToMatch, if not nil, reports whether a path beneath a directory may match. It must not be set with Nodes.
	LeadsToMatch func(directory string) bool
	// Pattern says that the purge was asked by a pattern, which other paths in a replica may match too.
	Pattern bool
	// Path, if not empty, is the one path that matches, with a slash in front. Match is not used then.
	Path string
	// Nodes go whatever their paths are. They must not be set with Path, or with an earlier plan.
	Nodes []int64
	// Exempt are nodes that stay, with all directories that they were in.
	Exempt []int64
	// NotExempt are versions of the Exempt nodes that are purged anyway, if they match or their directory is
	// purged.
	NotExempt map[catalog.VersionID]bool
	// All lets it take every node. It must be set with Path.
	All bool
	// Force lets it take a node that lives on under a path that does not match.
	Force bool
	// Expired lets it take nothing, if a forget may have taken what matched. Replicas and buckets then wipe that.
	Expired bool
	// Inherited has paths of another replica's purges that nothing matches here. The purge's record lists them too, since
	// a third replica may have what was purged there. It may be nil.
	Inherited *PurgedPaths
	// DefersWipe tells the other machines of a live database not to wipe until a later purge.
	DefersWipe bool
}

// Takes reports whether a version of a node goes.
func (p *Purge) Takes(entity, revision int64) bool {
	return p.Entities[entity] || p.Cut[catalog.VersionID{Entity: entity, Revision: revision}]
}

// Also returns what a forget is to take for the purge.
func (p *Purge) Also() catalog.ExtraRemovals {
	also := catalog.ExtraRemovals{Entities: p.Entities, Cut: p.Cut, Notes: p.Annotations}
	if len(p.Entities) == 0 { // a holder of any release tells a purge by them, and no node has this one
		also.Entities = map[int64]bool{p.after + 1: true}
	}
	return also
}

// FindPurge finds the nodes whose path ever matched. Unless the selection allows it, it refuses to take
// nothing, everything, and a node that lives on under a path that does not match.
//
// It walks all paths, unless the selection has a Path or LeadsToMatch, or earlier is its result with no forget since. Then it
// costs what it takes, and what was named since.
func FindPurge(v *catalog.View, of *Selection, earlier *Purge) (*Purge, error) {
	match := of.Match
	if of.Path != "" {
		match = func(path string, _ bool) bool { return path == of.Path[1:] }
	}
	s, err := newSearch(v, match)
	if err != nil {
		return nil, err
	}
	p := &Purge{
		Entities: make(map[int64]bool), Cut: make(map[catalog.VersionID]bool),
		Outside: make(map[string]PathVersion), Annotations: make(map[catalog.AnnotationID][]byte),
	}
	p.after, err = v.LastRevision()
	if err == nil {
		p.forgetGeneration, err = v.ForgetGeneration()
	}
	if err != nil {
		return nil, err
	}
	if earlier != nil && earlier.forgetGeneration != p.forgetGeneration { // a pull may have brought revisions back
		earlier = nil
	}
	if err := s.run(of, earlier); err != nil {
		return nil, err
	}
	runs, err := RunRows(v)
	if err != nil {
		return nil, err
	}
	imports, err := FindImports(v, runs)
	if err != nil {
		return nil, err
	}
	s.findVersions(of, imports, p)
	paths, err := p.findPaths(s.all, of)
	if err != nil {
		return nil, err
	}
	scrubber := &annotationPurge{match: match, paths: paths, shared: p.sharedPaths(s.all, paths), annotations: p.Annotations}
	if err := scrubber.find(v, runs); err != nil {
		return nil, err
	}
	switch {
	case len(paths) == 0:
		err = checkExpired(v, of, s.gaps)
	case len(p.Entities) == len(s.all) && !of.All && earlier == nil:
		err = Refuse(Invalid, "everything that the database ever had matches; to be rid of all of it, remove its file")
	}
	if err != nil {
		return nil, err
	}
	p.Paths = slices.Sorted(maps.Keys(paths))
	p.Others = slices.DeleteFunc(slices.Clone(p.Paths), func(path string) bool { return paths[path] })
	found := p.findNamesakes(s.all)
	if err := p.addConflictCopies(s, found); err != nil {
		return nil, err
	}
	p.Namesakes = slices.Sorted(maps.Keys(found))
	p.Policies = scrubber.policies
	p.Record, err = p.record(s, of, scrubber)
	return p, err
}

// findPaths returns the paths of the versions that go, and whether each matches. It sets Nodes and Outside.
func (p *Purge) findPaths(all map[int64][]occupant, of *Selection) (map[string]bool, error) {
	paths := make(map[string]bool)
	goes := func(o occupant) bool { return p.Takes(o.Entity, o.Revision) }
	for _, occupants := range all {
		if !slices.ContainsFunc(occupants, goes) {
			continue
		}
		p.Nodes++
		for _, o := range occupants {
			at := "/" + o.path
			switch {
			case !goes(o):
				if o.Since > p.Outside[at].Since {
					p.Outside[at] = *o.PathVersion
				}
			case o.Until == catalog.LatestRevision && !o.matches && !of.Force:
				return nil, Refuse(Invalid, "%s had such a path, or was in a directory that had; to erase it, purge its present path too; to keep it, copy it elsewhere and remove the original", Quote(at))
			default:
				paths[at] = paths[at] || o.matches
			}
		}
	}
	return paths, nil
}

// checkExpired refuses a purge that takes nothing, unless it has something to tell replicas and buckets: that
// they must wipe what was forgotten or purged, or a path that they may still have.
func checkExpired(v *catalog.View, of *Selection, gaps catalog.Gaps) error {
	refusal := Refuse(Missing, "no revision has a path that matches")
	if !of.Expired {
		return refusal
	}
	if of.Inherited != nil && len(of.Inherited.pathSet) > 0 {
		return nil
	}
	forgot, err := v.HasForgetSinceLastPurge()
	if err != nil || forgot {
		return err
	}
	_, isDeferred, err := DeferredWipe(v)
	if err != nil || isDeferred && !of.DefersWipe {
		return err
	}
	if len(gaps) == 0 || of.Path == "" {
		return refusal
	}
	recorded, err := PurgedSince(v, 0)
	if err == nil && recorded.Covers(of.Path) {
		return refusal
	}
	return err
}

// sharedPaths returns those of the purged nodes' paths that a node which stays has had too.
func (p *Purge) sharedPaths(all map[int64][]occupant, purged map[string]bool) map[string]bool {
	shared := make(map[string]bool)
	for entity, occupants := range all {
		for _, o := range occupants {
			_, had := purged["/"+o.path]
			if had && !p.Takes(entity, o.Revision) {
				shared["/"+o.path] = true
			}
		}
	}
	return shared
}

// findNamesakes looks for what may be other versions of a purged file: a save by rename makes a new
// node, and only that one takes part in a later move. They may as well be unrelated, so they stay.
// A directory that was made in place of a moved one is none, nor is what it holds.
func (p *Purge) findNamesakes(all map[int64][]occupant) map[string]bool {
	newest := make(map[string]int64) // of the purged nodes with a path that does not match
	type location struct {
		path   string
		parent int64
		file   bool
	}
	files := make(map[location]bool)
	for entity, occupants := range all {
		for _, o := range occupants {
			if !o.matches && p.Takes(entity, o.Revision) {
				newest[o.path] = max(newest[o.path], entity)
				files[location{o.path, o.Parent, o.File}] = o.File
			}
		}
	}
	found := make(map[string]bool)
	for entity, occupants := range all {
		for _, o := range occupants {
			alike := entity < newest[o.path] || files[location{o.path, o.Parent, o.File}]
			if alike && !p.Takes(entity, o.Revision) {
				found["/"+o.path] = true
			}
		}
	}
	return found
}

// ConflictInfix follows a node's name in that of its conflict copy.
const ConflictInfix = ".conflict-"

// addConflictCopies adds the paths of the conflict copies that stay beside purged nodes.
func (p *Purge) addConflictCopies(s *search, found map[string]bool) error {
	for entity := range p.Entities {
		for _, o := range s.all[entity] {
			if p.Entities[o.Parent] {
				continue
			}
			err := s.view.ChildVersions(o.Parent, o.Name+ConflictInfix, func(other *catalog.Version) bool {
				suffix, isCopy := strings.CutPrefix(other.Name, o.Name+ConflictInfix)
				if isCopy && !p.Takes(other.Entity, other.Revision) {
					found["/"+o.path+ConflictInfix+suffix] = true
				}
				return isCopy
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// DescribeNamesake says why a path is among a purge's Namesakes.
func DescribeNamesake(path, quoted string) string {
	if strings.Contains(path, ConflictInfix) {
		return quoted + " is a conflict copy"
	}
	return "another file had the name " + quoted + " too"
}
