package payload

import "context"

// Flusher has fetched chunks in the heap that no row names yet.
type Flusher interface {
	// Flush has the rows name them, and erases those whose rows are gone.
	Flush(context.Context) error
}

// AddFlusher lets FlushFetched call f, until remove is called.
func (s *Store) AddFlusher(f Flusher) (remove func()) {
	s.flushers.Store(f, nil)
	return func() { s.flushers.Delete(f) }
}

// FlushFetched leaves no fetched chunk in the heap that a compaction would not know of.
func (s *Store) FlushFetched(ctx context.Context) error {
	for f := range s.flushers.Range {
		if err := f.(Flusher).Flush(ctx); err != nil {
			return err
		}
	}
	return nil
}
