package watch

import (
	"slices"
	"strings"
	"time"
)

// Batch is a set of changes that happened together.
type Batch struct {
	// All says that anything may have changed; there are no paths then.
	All bool
	// Paths are the paths that may have changed, in byte order. They are
	// slash-separated and relative to the watched directory.
	Paths []string
}

// maxPaths is the maximum number of paths in a batch; beyond it, the batch covers
// everything.
const maxPaths = 64 << 10

// pendingBatch collects the changed paths for the next batch.
type pendingBatch struct {
	all   bool
	paths map[string]bool
	// first and last are when the oldest and the newest change was seen.
	first, last time.Time
}

func (p *pendingBatch) isEmpty() bool { return !p.all && len(p.paths) == 0 }

// add notes a change at a path.
func (p *pendingBatch) add(path string, now time.Time) {
	p.noteChangeTime(now)
	if p.all {
		return
	}
	if p.paths == nil {
		p.paths = make(map[string]bool)
	}
	if p.paths[path] = true; len(p.paths) > maxPaths {
		p.addAll(now)
	}
}

// addAll notes that anything may have changed.
func (p *pendingBatch) addAll(now time.Time) {
	p.noteChangeTime(now)
	p.all, p.paths = true, nil
}

func (p *pendingBatch) noteChangeTime(now time.Time) {
	if p.isEmpty() {
		p.first = now
	}
	p.last = now
}

// dueTime returns when the batch is complete.
func (p *pendingBatch) dueTime(quiet, most time.Duration) time.Time {
	calm, late := p.last.Add(quiet), p.first.Add(most)
	if late.Before(calm) {
		return late
	}
	return calm
}

// take returns the batch and begins the next one.
func (p *pendingBatch) take() Batch {
	if p.hasCaseVariants() {
		p.addAll(p.last)
	}
	b := Batch{All: p.all}
	for path := range p.paths {
		b.Paths = append(b.Paths, path)
	}
	slices.Sort(b.Paths)
	*p = pendingBatch{}
	return b
}

// hasCaseVariants reports whether two paths differ only in case, as after a rename of a to A. A disk that
// ignores case still finds the old path, so only a listing shows that it is gone.
func (p *pendingBatch) hasCaseVariants() bool {
	folded := make(map[string]bool, len(p.paths))
	for path := range p.paths {
		folded[strings.ToUpper(path)] = true
	}
	return len(folded) < len(p.paths)
}
