package tree

import (
	"cmp"
	"slices"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// PastPaths finds the paths that many nodes had, at many revisions. It remembers the versions of the
// directories that it meets, and is valid as long as its view.
type PastPaths struct {
	view        *catalog.View
	directories map[int64][]catalog.Version
}

// NewPastPaths returns the PastPaths of a view of the latest state.
func NewPastPaths(v *catalog.View) *PastPaths {
	return &PastPaths{view: v, directories: make(map[int64][]catalog.Version)}
}

// Join returns the path, with a slash in front, of a name in a directory at a readable revision.
func (p *PastPaths) Join(directory int64, name string, revision int64) (string, error) {
	path := "/" + name
	for depth := 0; directory != catalog.Root; depth++ {
		versions, err := p.versionsOf(directory)
		if err != nil {
			return "", err
		}
		later, _ := slices.BinarySearchFunc(versions, revision+1, func(v catalog.Version, r int64) int { return cmp.Compare(v.Revision, r) })
		if later == 0 || depth > len(p.directories) {
			return "", corrupt("directory %d has no path at revision %d", directory, revision)
		}
		path = "/" + versions[later-1].Name + path
		directory = versions[later-1].Parent
	}
	return path, nil
}

func (p *PastPaths) versionsOf(directory int64) ([]catalog.Version, error) {
	versions, known := p.directories[directory]
	if known {
		return versions, nil
	}
	err := p.view.History(directory, func(one *catalog.Version) bool {
		versions = append(versions, *one)
		return true
	})
	p.directories[directory] = versions
	return versions, err
}

// of returns a node's path at a readable revision, or nothing if it did not exist then.
func (p *PastPaths) of(entity, revision int64) (string, error) {
	if entity > revision {
		return "", nil
	}
	n, found, err := p.view.At(revision).Node(entity)
	if err != nil || !found {
		return "", err
	}
	return p.Join(n.Parent, n.Name, revision)
}

// Changes calls fn for each node that a readable revision changed, with its path in the readable
// revision before and its path afterwards. A path is empty where the node did not exist.
func (p *PastPaths) Changes(before, revision int64, fn func(was, is string)) error {
	var entities []int64
	err := p.view.Transactions(revision, func(t *catalog.Transaction) bool {
		for i := range t.Facts {
			if t.Facts[i].Entity != catalog.Root {
				entities = append(entities, t.Facts[i].Entity)
			}
		}
		return false
	})
	if err != nil {
		return err
	}
	for _, entity := range slices.Compact(entities) {
		was, err := p.of(entity, before)
		if err != nil {
			return err
		}
		is, err := p.of(entity, revision)
		if err != nil {
			return err
		}
		fn(was, is)
	}
	return nil
}
