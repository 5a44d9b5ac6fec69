package payload

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// loads are the chunks on their way into the cache. Reads that need one at the same time
// wait for it, so that it is hashed once.
type loads struct {
	// bytes makes callers queue for half of the budget. A burst of them would otherwise take all
	// of it, and with it the hashes of verified blocks.
	bytes *semaphore.Weighted

	mu    sync.Mutex
	ended map[int64]chan struct{} // by row
}

// begin returns nil if the caller is to load a chunk and then call end. Otherwise it
// returns a channel that is closed when the load under way has succeeded or failed.
func (l *loads) begin(row int64) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	other := l.ended[row]
	if other == nil {
		l.ended[row] = make(chan struct{})
	}
	return other
}

func (l *loads) end(row int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.ended[row])
	delete(l.ended, row)
}

// load reads a chunk into an empty buffer, verifies it and puts it into the cache. The
// caller drops the buffer, also after an error.
func (s *Store) load(ctx context.Context, at span, b *buffer) error {
	row, err := s.readChunk(ctx, at, b.use(at.size))
	if err == nil {
		s.loaded(&row, b)
	}
	return err
}

// loaded puts a chunk that was just verified into the cache.
func (s *Store) loaded(row *catalog.Chunk, b *buffer) {
	if row.Local() {
		s.vouch(row, b.data)
	}
	s.keepChunk(row.ID, b)
}
