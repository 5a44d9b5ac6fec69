//go:build linux

package storemount

import (
	"cmp"
	"sync"
	"time"
)

const (
	// maxRecent is more entries than a C library reads from a directory at a time.
	maxRecent = 2048
	// keepRecent is how long a listed entry can answer a lookup.
	keepRecent = time.Second
)

// recentEntries holds the latest entries that were listed without their attributes, so that a
// program that examines each name as it reads it costs no request per entry. It holds at
// most twice maxRecent, and is safe for concurrent use.
type recentEntries struct {
	mu           sync.Mutex
	newer, older map[string]*recentEntry // by key
}

type recentEntry struct {
	entry   dirEntry
	expires time.Time
}

func (r *recentEntries) add(key string, e dirEntry, expires time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.newer == nil || len(r.newer) == maxRecent {
		r.newer, r.older = make(map[string]*recentEntry), r.newer
	}
	r.newer[key] = &recentEntry{e, expires}
}

// take returns an entry only once: if the kernel asks again, it doubts the first answer.
func (r *recentEntries) take(key string, now time.Time) (dirEntry, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	found := cmp.Or(r.newer[key], r.older[key])
	delete(r.newer, key)
	delete(r.older, key)
	if found == nil || !now.Before(found.expires) {
		return dirEntry{}, false
	}
	return found.entry, true
}
