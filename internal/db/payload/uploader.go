package payload

import (
	"context"
	"sync/atomic"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// Uploader sends chunks to an upstream ahead of their commit. It may be called concurrently.
type Uploader interface {
	// Upload returns once the chunks are ready for their commit. release says that this is over, or will not come.
	Upload(ctx context.Context, chunks []NewChunk) (release func(), err error)
	// MakeWay is called before a chunk is stored. On a disk that is nearly full, it evicts content that the upstream has.
	MakeWay()
}

// NewChunk is a chunk of a draft that has no row yet.
type NewChunk struct {
	Digest digest.Digest
	Size   int64 // in bytes
	// Read fills data, of that size, with its verified bytes.
	Read func(data []byte) error
}

// SetUploader gives Prepare its Uploader.
func (s *Store) SetUploader(u Uploader) { s.uploader.Store(&u) }

// Prepare must succeed before the commit that publishes some drafts begins. It commits what they have
// spilled, and uploads the rest. It may be called again.
func (s *Store) Prepare(ctx context.Context, drafts ...*Draft) error {
	for _, d := range drafts {
		if err := d.commitSpilled(ctx); err != nil {
			return err
		}
	}
	uploader := s.uploader.Load()
	if uploader == nil {
		return nil
	}
	chunks, owners := s.newChunks(drafts)
	if len(chunks) == 0 {
		return nil
	}
	release, err := (*uploader).Upload(ctx, chunks)
	if err != nil {
		return err
	}
	var left atomic.Int64
	left.Store(int64(len(owners)))
	for _, d := range owners {
		d.releaseUpload = func() {
			if left.Add(-1) == 0 {
				release()
			}
		}
	}
	return nil
}

// newChunks returns the drafts that were not uploaded yet, and their new chunks, each once.
func (s *Store) newChunks(drafts []*Draft) (chunks []NewChunk, owners []*Draft) {
	seen := make(map[digest.Digest]bool)
	for _, d := range drafts {
		if d.releaseUpload != nil {
			continue
		}
		owners = append(owners, d)
		for i := range d.chunks {
			c := &d.chunks[i]
			if c.fresh() && c.isNew && !seen[c.digest] {
				seen[c.digest] = true
				read := func(data []byte) error { return s.heap.Read(c.location, c.digest, data) }
				chunks = append(chunks, NewChunk{c.digest, c.size, read})
			}
		}
	}
	return chunks, owners
}

// Borrow takes bytes from the memory budget for work that ends by itself, and returns what gives them back.
// It returns nil if that would leave less than half of the budget to others.
func (s *Store) Borrow(bytes int64) (giveBack func()) {
	m := s.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.waiting > 0 || m.used-m.idle.bytes-m.kept+bytes > m.limit/2 || !m.fits(bytes) {
		return nil
	}
	m.ahead += bytes
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.ahead -= bytes
		m.used -= bytes
		m.wake()
	}
}
