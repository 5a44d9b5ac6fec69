//go:build linux

package mount

import (
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/stardustdb/stardust"
)

// The database stores a directory's time only as an attribute. While mounted, the time
// at which entries were added, removed or renamed takes precedence; it becomes the
// attribute when the mount ends, not with each change, which would then change two
// nodes.

// touch says that entries of a directory changed.
func (v *view) touch(directory int64) {
	now := v.now()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.moved[directory] = now
}

// untouch says that a directory got another time, or is gone.
func (s *shared) untouch(directory int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.moved, directory)
}

// movedAt returns when entries of a directory changed, zero if its stored time counts.
func (v *view) movedAt(directory int64) time.Time {
	if !v.live {
		return time.Time{}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.moved[directory]
}

// keepMoved stores directory times as attributes. The root has none.
func (s *shared) keepMoved() error {
	s.mu.Lock()
	all := maps.Clone(s.moved)
	s.mu.Unlock()
	v := &view{shared: s}
	for directory, t := range all {
		if directory != 0 {
			err := v.apply(directory, &change{mtime: &t})
			if err != nil && !errors.Is(err, stardust.StatusNotFound) {
				return fmt.Errorf("the time of directory %d: %w", directory, err)
			}
			s.mu.Lock()
			if s.moved[directory].Equal(t) {
				delete(s.moved, directory)
			}
			s.mu.Unlock()
		}
	}
	return nil
}
