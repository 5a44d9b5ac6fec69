package engine

import (
	"maps"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Remnant is content of purged files that another payload keeps. The root package's Remnant
// documents the fields.
type Remnant struct {
	Digest        digest.Digest
	Path          string
	Revision      int64
	Chunks, Bytes int64
	Moved         bool
}

// findRemnants says who keeps chunks of the files that a purge takes, and where versions of those files stay.
func findRemnants(v *catalog.View, gone *catalog.Forgetting, purge *tree.Purge) (list []Remnant, err error) {
	if purge == nil {
		return nil, nil
	}
	outside := maps.Clone(purge.Outside)
	for _, row := range slices.Sorted(maps.Keys(gone.Keepers)) {
		p, _, err := v.FindPayload(row)
		if err != nil {
			return nil, err
		}
		r := Remnant{Digest: p.Digest}
		for id := range gone.Keepers[row] {
			c, err := v.Chunk(id)
			if err != nil {
				return nil, err
			}
			r.Chunks++
			r.Bytes += c.Size
		}
		if r.Path, r.Revision, err = findName(v, gone, row); err != nil {
			return nil, err
		}
		_, r.Moved = outside[r.Path]
		delete(outside, r.Path)
		list = append(list, r)
	}
	for _, path := range slices.Sorted(maps.Keys(outside)) {
		kept := outside[path]
		r := Remnant{Digest: kept.Digest, Path: path, Moved: true}
		if kept.Until != catalog.Live {
			r.Revision = gone.KeptFrom(kept.Since)
		}
		if r.Revision < kept.Until { // or else the same forget takes it
			list = append(list, r)
		}
	}
	return list, nil
}

// findName returns the path of a file that keeps a payload, or none. The revision is a kept one that
// has it there, or zero if it is there now.
func findName(v *catalog.View, gone *catalog.Forgetting, payload int64) (path string, revision int64, err error) {
	version, found, err := v.Namer(gone, payload)
	if err != nil || !found {
		return "", 0, err
	}
	now, exists, err := v.Node(version.Entity)
	if err != nil {
		return "", 0, err
	}
	if !exists || now.Revision != version.Revision {
		revision = gone.KeptFrom(version.Revision)
		v = v.At(revision)
	}
	file, err := tree.Node(v, version.Entity)
	if err != nil {
		return "", 0, err
	}
	names := []string{file.Name}
	err = tree.Climb(v, file.Parent, func(n *catalog.Node) error {
		names = append(names, n.Name)
		return nil
	})
	slices.Reverse(names)
	return "/" + strings.Join(names, "/"), revision, err
}
