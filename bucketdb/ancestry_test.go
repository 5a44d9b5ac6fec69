package bucketdb

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/db/replica"
	"github.com/stardustdb/stardust/internal/storage/catalog"
)

// ancestry has every commit and forget that was made in a world, each with the one before it. It
// forgets nothing, so it knows what the code under test has to work out from the rows that are
// left. A nil one records nothing.
type ancestry struct {
	mu      sync.Mutex
	commits map[int64]*pastCommit // by time
	forgets map[catalog.ForgetID]*pastForget
}

// pastCommit is a commit as it was made. Nil stands for the empty database.
type pastCommit struct {
	parent *pastCommit
	label  string
	key    int64
	record replica.Record
}

// pastForget is a forget as it was made. Nil stands for none.
type pastForget struct {
	parent *pastForget
	label  string
	purged string       // the name of a file, or empty
	after  memoryTables // of the file that made it
	// payloads and chunks are those that it dropped.
	payloads []replica.Payload
	chunks   []replica.Chunk
}

func (a *ancestry) addCommit(at time.Time, c *pastCommit) {
	if a != nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.commits[at.UnixNano()] = c
	}
}

func (a *ancestry) addForget(id catalog.ForgetID, f *pastForget) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.forgets[id] = f
}

// commitOf returns the commit of the last record, whatever is left of that.
func (a *ancestry) commitOf(records []replica.Record) *pastCommit {
	if a == nil || len(records) == 0 {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.commits[decoded(records[len(records)-1]).Time.UnixNano()]
}

func (a *ancestry) forgetOf(id catalog.ForgetID) *pastForget {
	if a == nil {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.forgets[id]
}

// follows reports whether a commit is another, or comes after it.
func (c *pastCommit) follows(other *pastCommit) bool {
	for c != nil && c != other {
		c = c.parent
	}
	return c == other
}

// follows reports whether a forget is another, or comes after it.
func (f *pastForget) follows(other *pastForget) bool {
	for f != nil && f != other {
		f = f.parent
	}
	return f == other
}

// latest returns the revision of the last write of a key up to a commit, or zero.
func (c *pastCommit) latest(key int64) int64 {
	for ; c != nil; c = c.parent {
		if c.key == key {
			return c.record.ID
		}
	}
	return 0
}

// hasHad reports whether the tables have a payload, or have forgotten it.
func (t *memoryTables) hasHad(p replica.Payload) bool {
	forgotten := p.Row <= t.at.Payload && t.forgot.dropped(p)
	return forgotten || listsPayload(t.payloads, p)
}

// dropped reports whether a forget, or one before it, has dropped a payload.
func (f *pastForget) dropped(p replica.Payload) bool {
	for f != nil && !listsPayload(f.payloads, p) {
		f = f.parent
	}
	return f != nil
}

// keeps reports whether the tables have, or have forgotten, all commits and payloads of others.
func (t *memoryTables) keeps(other *memoryTables) bool {
	lacks := func(p replica.Payload) bool {
		if t.hasHad(p) {
			return false
		}
		// A push that stops at a revision may end before the row of a forgotten file's payload.
		return !t.forgot.dropped(p) || !namedBy(other.records)[p.Digest]
	}
	return t.commit.follows(other.commit) && !slices.ContainsFunc(other.payloads, lacks)
}

// includes reports whether the tables have all that happened to others, but for chunks that no
// payload lists.
func (t *memoryTables) includes(other *memoryTables) bool {
	return t.keeps(other) && t.forgot.follows(other.forgot) && t.at.Reaches(other.at.WithoutChunks())
}

// hasChunksOf reports whether the tables have all chunks of others.
func (t *memoryTables) hasChunksOf(other *memoryTables) bool {
	return t.at.Chunk >= other.at.Chunk && !slices.ContainsFunc(other.chunks, func(c replica.Chunk) bool { return !slices.Contains(t.chunks, c) })
}

// checkPast returns an error unless the records and gaps are what the last forget left of the
// commits before it, and the later commits as they were made.
func (t *memoryTables) checkPast() error {
	var want []replica.Record
	var gaps catalog.Gaps
	left, c := new(memoryTables), t.commit
	if t.forgot != nil {
		left = &t.forgot.after
	}
	for ; !left.commit.follows(c); c = c.parent {
		want = append(want, c.record)
	}
	if c != nil { // which is before the forget's own in a file that stopped at a revision
		for _, r := range slices.Backward(left.records) {
			if r.ID <= c.record.ID {
				want = append(want, r)
			}
		}
		gaps = left.gaps.Before(c.record.ID)
	}
	switch slices.Reverse(want); {
	case !slices.EqualFunc(t.records, want, sameRecord):
		return errors.New("its transactions are not those that were committed and not forgotten")
	case !slices.Equal(t.gaps, gaps):
		return fmt.Errorf("it has the gaps %v, not %v", t.gaps, gaps)
	case t.at.Forgets != left.at.Forgets:
		return fmt.Errorf("it counts %d forgets, not %d", t.at.Forgets, left.at.Forgets)
	}
	return nil
}
