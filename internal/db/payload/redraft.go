package payload

import "github.com/stardustdb/stardust/internal/storage/catalog"

// Redraft prepares to publish a payload again that a transaction is about to remove. v is that
// transaction's view. The function that it returns makes the draft, and must be called before the
// removed records can be reused. Publishing fails with ErrGone if the file lacks a chunk.
func (s *Store) Redraft(v *catalog.View, p *catalog.Payload) (func() *Draft, error) {
	var rows []catalog.Chunk
	for at := int64(0); at < p.Size; {
		chunks, _, err := Run(v, p, at)
		if err != nil {
			return nil, err
		}
		for i := range chunks {
			at += chunks[i].Size
		}
		rows = append(rows, chunks...)
	}
	return func() *Draft {
		d := newDraft(s)
		d.published = Published{Digest: p.Digest, Size: p.Size}
		for i := range rows {
			d.rely(&rows[i])
			d.addStored(&rows[i])
		}
		return d
	}, nil
}
