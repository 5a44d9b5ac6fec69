package check

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// LostFile is a file version whose content is incomplete. The fields are documented on bucketdb.LostFile.
type LostFile struct {
	Path     string
	Revision int64
	Current  bool
}

// IsPayloadReadable reports whether all chunks of a payload can be read.
func (r *Result) IsPayloadReadable(p *replica.Payload) bool {
	return !slices.ContainsFunc(p.Entries, func(e catalog.ChunkRef) bool {
		c, found := r.State.Chunk(e.Chunk)
		return !found || c.Size != e.Size || r.LostChunks[e.Chunk]
	})
}

// node is the latest parent, name and content revision of a file or directory, according to the transactions.
type node struct {
	parent, contentRevision int64 // contentRevision is zero once the content is removed
	name                    string
}

// lostFiles returns the file versions that lack chunks, sorted by path and then revision.
func (r *Result) lostFiles(ctx context.Context) (files []LostFile, err error) {
	whole, err := r.State.PayloadSet(ctx, func(p *replica.Payload) (bool, error) { return r.IsPayloadReadable(p), nil })
	if err != nil {
		return nil, err
	}
	var entities []int64 // entities[i] is the entity of files[i]
	// wanted holds only the damaged files and all directories. Tracking every file would take too much memory.
	wanted := make(map[int64]*node)
	err = r.eachFact(ctx, func(revision int64, f *catalog.Fact) {
		switch {
		case f.Attribute == catalog.AttributeParent && f.Value.Kind == catalog.Int && wanted[f.Value.Int] == nil:
			wanted[f.Value.Int] = new(node)
		case f.Value.Kind == catalog.DigestValue && !whole(f.Value.Digest):
			files = append(files, LostFile{Revision: revision})
			entities = append(entities, f.Entity)
			wanted[f.Entity] = new(node)
		}
	})
	if err != nil || len(files) == 0 {
		return nil, err
	}
	err = r.eachFact(ctx, func(revision int64, f *catalog.Fact) {
		switch n := wanted[f.Entity]; {
		case n == nil:
		case f.Attribute == catalog.AttributeParent && f.Value.Kind == catalog.Int:
			n.parent = f.Value.Int
		case f.Attribute == catalog.AttributeName && f.Value.Kind == catalog.Text:
			n.name = string(f.Value.Bytes)
		case f.Attribute == catalog.AttributeDigest && f.Value.Kind == catalog.Retracted:
			n.contentRevision = 0
		case f.Attribute == catalog.AttributeDigest:
			n.contentRevision = revision
		}
	})
	for i, entity := range entities {
		files[i].Current = wanted[entity].contentRevision == files[i].Revision
		for seen := make(map[int64]bool); entity != catalog.Root && !seen[entity]; entity = wanted[entity].parent {
			seen[entity] = true
			files[i].Path = "/" + cmp.Or(wanted[entity].name, fmt.Sprint("?", entity)) + files[i].Path
		}
	}
	slices.SortStableFunc(files, func(a, b LostFile) int { return cmp.Compare(a.Path, b.Path) })
	return files, err
}

func (r *Result) eachFact(ctx context.Context, fn func(revision int64, f *catalog.Fact)) error {
	return r.State.EachTransaction(ctx, func(t *catalog.Transaction) error {
		for i := range t.Facts {
			fn(t.ID, &t.Facts[i])
		}
		return nil
	})
}
