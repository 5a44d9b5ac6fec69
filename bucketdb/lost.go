package bucketdb

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/stardustdb/stardust/internal/batch"
	"github.com/stardustdb/stardust/internal/catalog"
	"github.com/stardustdb/stardust/internal/digest"
	"github.com/stardustdb/stardust/internal/replica"
)

// LostFile is a version of a file whose content is not all in the bucket.
type LostFile struct {
	// Path is the file's last one. A name that is lost too reads "?" and the entity.
	Path     string
	Revision int64 // that gave it this content
	Current  bool  // the latest revision has it
}

// wholePayloads returns the payloads of a state that have all of their chunks, but for lost ones.
func wholePayloads(s *batch.State, lost map[int64]bool) map[digest.Digest]bool {
	whole := make(map[digest.Digest]bool, len(s.Payloads))
	for _, p := range s.Payloads {
		if hasChunks(s, p, lost) {
			whole[p.Digest] = true
		}
	}
	return whole
}

func hasChunks(s *batch.State, p *replica.Payload, lost map[int64]bool) bool {
	return !slices.ContainsFunc(p.Entries, func(e catalog.ChunkRef) bool {
		c := s.Chunks[e.Chunk]
		return lost[e.Chunk] || c == nil || c.Size != e.Size
	})
}

// lostFiles returns the versions that lack chunks, by path and revision.
func lostFiles(s *batch.State, lost map[int64]bool) (files []LostFile) {
	type node struct {
		parent, content int64 // the revision of its content; zero once it is removed
		name            string
	}
	whole, nodes := wholePayloads(s, lost), make(map[int64]node)
	var entities []int64 // of files
	for _, id := range slices.Sorted(maps.Keys(s.Records)) {
		t, err := catalog.DecodeRecord(s.Records[id])
		for i := 0; err == nil && i < len(t.Facts); i++ { // decoders let no bad record in
			f := &t.Facts[i]
			n := nodes[f.Entity]
			switch {
			case f.Attribute == catalog.AttributeParent && f.Value.Kind == catalog.Int:
				n.parent = f.Value.Int
			case f.Attribute == catalog.AttributeName && f.Value.Kind == catalog.Text:
				n.name = string(f.Value.Bytes)
			case f.Attribute == catalog.AttributeDigest && f.Value.Kind == catalog.Retracted:
				n.content = 0
			case f.Attribute == catalog.AttributeDigest:
				if n.content = id; !whole[f.Value.Digest] {
					files, entities = append(files, LostFile{Revision: id}), append(entities, f.Entity)
				}
			}
			nodes[f.Entity] = n
		}
	}
	for i, entity := range entities {
		files[i].Current = nodes[entity].content == files[i].Revision
		for seen := make(map[int64]bool); entity != catalog.Root && !seen[entity]; entity = nodes[entity].parent {
			seen[entity] = true
			files[i].Path = "/" + cmp.Or(nodes[entity].name, fmt.Sprint("?", entity)) + files[i].Path
		}
	}
	slices.SortStableFunc(files, func(a, b LostFile) int { return cmp.Compare(a.Path, b.Path) })
	return files
}
