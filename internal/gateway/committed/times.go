// Package committed tells when a database's revisions were committed.
package committed

import (
	"errors"
	"sync"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
)

// maxTimes bounds how many revisions' times are remembered.
const maxTimes = 1 << 16

// Times remembers when revisions of one database were committed, which never
// changes. The zero value remembers none. It may be used concurrently.
type Times struct {
	mu    sync.Mutex
	known map[int64]time.Time
}

// Of returns the time of a revision in UTC, zero when there is no such
// transaction, and otherwise the errors of [core.DB.RevisionTime].
func (t *Times) Of(db *stardust.DB, revision int64) (time.Time, error) {
	if revision <= 0 {
		return time.Time{}, nil
	}
	t.mu.Lock()
	at, ok := t.known[revision]
	t.mu.Unlock()
	if ok {
		return at, nil
	}
	at, err := (*core.DB)(db).RevisionTime(revision)
	if err != nil && !errors.Is(err, stardust.StatusNotFound) {
		return time.Time{}, err
	}
	at = at.UTC()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.known == nil || len(t.known) >= maxTimes {
		t.known = make(map[int64]time.Time)
	}
	t.known[revision] = at
	return at, nil
}

// Modified returns the time that is kept of a node, or else that of its revision, so that
// programs that go by times notice a change. The errors are those of [Times.Of].
func (t *Times) Modified(db *stardust.DB, kept *stardust.FileAttributes, revision int64) (time.Time, error) {
	if !kept.ModTime.IsZero() {
		return kept.ModTime, nil
	}
	return t.Of(db, revision)
}
