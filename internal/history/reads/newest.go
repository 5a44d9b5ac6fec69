package reads

import (
	"iter"
	"slices"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/nodes"
)

const (
	// FirstVersions is how many versions a search from the newest version of a path reads at first.
	FirstVersions = 8
	// MoreVersions is the factor by which that number grows in each further step.
	MoreVersions = 16
)

// NewestAt is [nodes.HistoryOfPath] with only so many of the newest versions of each path.
func NewestAt(tree stardust.Tree, directory int64, path string, newest int) (nodes.PathHistory, error) {
	top, err := nodes.HistoryOfPath(tree, directory, "")
	if err != nil {
		return top, err
	}
	return top.NewestBeneath(newest).Resolve(path)
}

// Backward yields all versions of a path, the newest first. If the history has only the newest ones, it reads further
// versions when they are asked for.
func Backward(h nodes.PathHistory) iter.Seq2[nodes.PathVersion, error] {
	return func(yield func(nodes.PathVersion, error) bool) {
		h, last := h, nodes.PathVersion{}
		for {
			versions := h.Versions()
			for _, v := range slices.Backward(versions) {
				if last.Since != 0 && v.Since >= last.Since {
					continue
				}
				last = v
				if !yield(v, nil) {
					return
				}
			}
			if !h.MayLackVersions() {
				return
			}
			var err error
			h, err = h.Newest(len(versions) * MoreVersions)
			if err != nil {
				yield(nodes.PathVersion{}, err)
				return
			}
		}
	}
}
