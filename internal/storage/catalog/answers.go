package catalog

import (
	"crypto/sha256"
	"sync"
	"sync/atomic"
)

const (
	// maxAnswers bounds the answers of one catalog, since many queries are never repeated.
	maxAnswers = 1024
	// answerOverheadBytes is the memory in bytes of an answer and its map entry, without its value.
	answerOverheadBytes = 400
)

// AnswerKey identifies the question that an [Answer] belongs to.
type AnswerKey struct {
	Conditions [sha256.Size]byte // a digest of all that decides which nodes match
	Kind       string            // what was asked about those nodes
}

// Answer is what a costly query has found. It must not be changed once it is in an [AnswerCache].
type Answer struct {
	// Mark is the state that the answer is right for. [View.ChangesBetween] says what has changed since.
	Mark  Mark
	Value any   // in the form that the caller has chosen; the catalog knows no queries
	Bytes int64 // the memory of Value
	Cost  int64 // the work of finding the answer from nothing, in the caller's unit
}

// AnswerCache keeps answers within the [MemoryBudget], and evicts the least recently used. It is safe for concurrent
// use. Without a budget it keeps nothing.
type AnswerCache struct {
	// AddedCost makes every query look so much costlier. Tests set it, so that a small database keeps its answers.
	AddedCost atomic.Int64

	budget MemoryBudget // never called while mu is held

	mu        sync.Mutex
	entries   map[AnswerKey]*answerEntry
	bytes     int64 // of all entries, which is what the budget has lent
	uses      int64 // counts the calls of Get and Put
	lastPurge int64 // the newest purge that a mark has shown
}

type answerEntry struct {
	*Answer
	lastUse int64
}

func (a *Answer) totalBytes() int64 { return answerOverheadBytes + a.Bytes }

// Answers returns the cache of the answers that were found in these tables.
func (c *Catalog) Answers() *AnswerCache { return &c.answers }

// Answers returns [Catalog.Answers].
func (l *Lookup) Answers() *AnswerCache { return &l.catalog.answers }

// IsEmpty reports whether the cache has no answer.
func (c *AnswerCache) IsEmpty() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.entries) == 0
}

// Get returns the answer with a key, or nil.
func (c *AnswerCache) Get(key AnswerKey) *Answer {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entries[key]
	if e == nil {
		return nil
	}
	c.uses++
	e.lastUse = c.uses
	return e.Answer
}

// Put keeps an answer, unless the budget lacks the memory, or the key has an answer for a later revision.
func (c *AnswerCache) Put(key AnswerKey, a *Answer) {
	if c.budget == nil {
		return
	}
	c.mu.Lock()
	others := c.bytes
	if old := c.entries[key]; old != nil {
		others -= old.totalBytes()
	}
	c.mu.Unlock()
	// If the answer fits in the cache's share only by itself, it takes the place of as many bytes.
	var toEvict int64
	if !c.budget.TryReserve(others, a.totalBytes()) {
		if !c.budget.TryReserve(0, a.totalBytes()) {
			return
		}
		toEvict = a.totalBytes()
	}
	c.change(a.totalBytes(), func() { c.insert(key, a, toEvict) })
}

// insert is the part of Put that holds c.mu.
func (c *AnswerCache) insert(key AnswerKey, a *Answer, toEvict int64) {
	c.notePurge(a.Mark.lastPurge)
	old := c.entries[key]
	if a.Mark.lastPurge < c.lastPurge || old != nil && old.Mark.revision > a.Mark.revision {
		return
	}
	c.remove(key)
	for target := c.bytes - toEvict; len(c.entries) >= maxAnswers || len(c.entries) > 0 && c.bytes > target; {
		c.remove(c.leastRecentlyUsed())
	}
	if c.entries == nil {
		c.entries = make(map[AnswerKey]*answerEntry)
	}
	c.uses++
	c.entries[key] = &answerEntry{a, c.uses}
	c.bytes += a.totalBytes()
}

// Discard removes the answer with a key, which has been of no use at the mark now. An answer for a later revision stays.
// If now shows a purge, all earlier answers go.
func (c *AnswerCache) Discard(key AnswerKey, now Mark) {
	c.change(0, func() {
		c.notePurge(now.lastPurge)
		e := c.entries[key]
		if e != nil && e.Mark.revision <= now.revision {
			c.remove(key)
		}
	})
}

// drop removes all answers, and reports whether there were any.
func (c *AnswerCache) drop() (hadAny bool) {
	c.change(0, func() {
		hadAny = len(c.entries) > 0
		c.entries, c.bytes = nil, 0
	})
	return hadAny
}

// change calls fn with c.mu held. It then returns to the budget what the entries no longer need, including the
// reserved bytes that the caller has just borrowed.
func (c *AnswerCache) change(reserved int64, fn func()) {
	c.mu.Lock()
	lent := c.bytes + reserved
	fn()
	spare := lent - c.bytes
	c.mu.Unlock()
	if spare > 0 {
		c.budget.Release(spare)
	}
}

// notePurge removes all answers if a purge is new, since they may hold its names and values. c.mu is held.
func (c *AnswerCache) notePurge(revision int64) {
	if revision > c.lastPurge {
		c.entries, c.bytes, c.lastPurge = nil, 0, revision
	}
}

// remove removes the answer with a key, if there is one. c.mu is held.
func (c *AnswerCache) remove(key AnswerKey) {
	e := c.entries[key]
	if e != nil {
		c.bytes -= e.totalBytes()
		delete(c.entries, key)
	}
}

// leastRecentlyUsed returns the key of the answer to evict. c.mu is held.
func (c *AnswerCache) leastRecentlyUsed() (oldest AnswerKey) {
	earliest := c.uses + 1
	for key, e := range c.entries {
		if e.lastUse < earliest {
			oldest, earliest = key, e.lastUse
		}
	}
	return oldest
}
