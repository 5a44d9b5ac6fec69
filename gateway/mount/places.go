//go:build linux

package mount

import (
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust"
)

// A write must not reach a file that another writer has moved away, as to keep a copy of it.
//
// The problem: the kernel names a file by its node. It may have found that by a name which it remembers
// from a listing. And a live database may not have seen another machine's move yet.
//
// Invariants:
//
//   - A node is not opened or changed under a remembered name that it has lost.
//   - Every change is committed by the path at which the mount saw its node, and expects that node there.
//
// The mount's own renames keep both up to date.

// listedFor is how long the kernel remembers the name of a listed file, so that find need not ask for each.
// It remembers no other name.
const listedFor = time.Second

// slot is a name in a directory.
type slot struct {
	parent int64
	name   string
}

func slotOf(r *stardust.Record) slot { return slot{r.Parent, r.Name} }

// listedNames has the slots that the kernel may remember, by entity. It may be used concurrently.
type listedNames struct {
	mu sync.Mutex
	// Each has the listings of at least twice listedFor. The zero slot stands for several.
	recent, earlier map[int64]slot
	since           time.Time
}

// expire drops what the kernel has forgotten. l.mu is held.
func (l *listedNames) expire() {
	age := time.Since(l.since)
	if age < 2*listedFor {
		return
	}
	l.earlier, l.recent, l.since = l.recent, make(map[int64]slot), time.Now() //nolint:forbidigo // the kernel's clock
	if age >= 4*listedFor {
		l.earlier = nil
	}
}

func (l *listedNames) add(r *stardust.Record) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.expire()
	at := slotOf(r)
	other, known := l.recent[r.Entity]
	if known && other != at {
		at = slot{}
	}
	l.recent[r.Entity] = at
}

// follow notes that the kernel itself has moved a node.
func (l *listedNames) follow(r *stardust.Record, to slot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, slots := range []map[int64]slot{l.recent, l.earlier} {
		if slots[r.Entity] == slotOf(r) {
			slots[r.Entity] = to
		}
	}
}

// misleads reports whether the kernel may remember a name that an entity has lost.
func (v *view) misleads(entity int64) bool {
	l := &v.listed
	l.mu.Lock()
	l.expire()
	recent, isRecent := l.recent[entity]
	earlier, isEarlier := l.earlier[entity]
	l.mu.Unlock()
	if !v.live || !isRecent && !isEarlier {
		return false
	}
	now, err := v.tree.Get(entity)
	return err == nil && (isRecent && recent != slotOf(&now) || isEarlier && earlier != slotOf(&now))
}

// pathOf returns the path of a node, with a slash before each name.
func (v *view) pathOf(entity int64) (string, error) {
	names, err := v.tree.Path(entity)
	if len(names) == 0 {
		return "", err
	}
	return "/" + strings.Join(names, "/"), err
}

// see notes where a file is that a program is about to change.
func (f *file) see() {
	f.view.renaming.RLock()
	defer f.view.renaming.RUnlock()
	path, err := f.view.pathOf(f.who.entity.Load())
	if err == nil { // otherwise the commit finds that it is gone
		f.path.Store(&path)
	}
}

// followRename gives the open files the paths that a rename by this mount has given them. s.renaming is held.
func (s *shared) followRename(from, to string) {
	for f := range s.allFiles() {
		path := f.path.Load()
		if path != nil && (*path == from || strings.HasPrefix(*path, from+"/")) {
			f.path.Store(new(to + (*path)[len(from):]))
		}
	}
}
