package history

// What a merge that succeeds may have done against its caller's intent. None of this changes the merge.

import (
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/history/follow"
)

// KeptFile is a file that a merge's source has removed, and that stays because the target has renamed the file or its
// directory.
type KeptFile struct {
	// Path is the file's absolute path in the target, and Removed the absolute path that it had in the source.
	Path    string `json:"path"`
	Removed string `json:"removed"`
}

// findUnmatchedSkips returns the paths of the option Skip at which neither the source nor the target has anything.
func (m *merge) findUnmatchedSkips(g *branchGraph) (unmatched []string) {
	for i, at := range m.skip {
		has := func(s side) bool { return g.NodeOrNil(s.tree.Resolve(s.path+at)) != nil }
		if !slices.ContainsFunc([]side{m.head, m.base, {tree: g.committed, path: m.target}}, has) {
			unmatched = append(unmatched, m.options.Skip[i])
		}
	}
	return unmatched
}

// findKeptFiles returns those of the files that the source has removed, and that the target lacks at their paths, which
// the target has under other paths. A target that is a branch may have been made with the new paths, so the renames of
// its ancestors count too.
func (m *merge) findKeptFiles(g *branchGraph, target int64, removed []string) (kept []KeptFile) {
	if len(removed) == 0 {
		return nil
	}
	files := follow.New(g.ctx, g.db, g.committed)
	directories := append([]int64{target}, g.ancestorsOf(target)...)
	for _, from := range slices.Backward(removed) {
		for _, directory := range directories {
			at := g.renamedIn(directory, from, &files)
			if at != from && directory != target {
				at = g.renamedIn(target, at, &files)
			}
			isInSource := func() bool { return g.NodeOrNil(m.head.tree.Resolve(m.head.path+at)) != nil }
			if at != from && g.NodeOrNil(g.mergeTarget().Resolve(m.target+at)) != nil && !isInSource() {
				kept = append(kept, KeptFile{m.target + at, m.source + from})
				break
			}
		}
	}
	g.Fail(files.Err)
	return kept
}

// renamedIn returns the present path of the last file that a directory has had at a path. Both paths are relative. The
// path stays the same if there is no such file in the directory.
func (g *branchGraph) renamedIn(directory int64, at string, files *follow.Follower) string {
	top, exists := g.pathOf(directory)
	if !exists || directory < 0 { // the batch itself has made a directory with a negative entity
		return at
	}
	past, err := g.committed.PathHistory(directory, at)
	g.Fail(err)
	versions := past.Versions()
	if len(versions) == 0 {
		return at
	}
	last := versions[len(versions)-1]
	file, _ := files.Follow(last.Record.Entity, last.Since)
	if file == nil || file.Kind != stardust.KindFile {
		return at
	}
	now, exists := g.pathOf(file.Entity)
	if !exists || !isWithin(now, top) {
		return at
	}
	return now[len(top):]
}
