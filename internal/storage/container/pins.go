package container

import (
	"errors"
	"sync"

	"github.com/stardustdb/stardust/internal/base/system"
)

// A pin tells every process that has the file open that something, such as a revision, is in use. A pin is a shared
// lock on one byte, so it needs no write permission, and it ends when its process does.

// PinKind determines what the number of a pin refers to.
type PinKind int64

// Each kind has a lock range of lockRangeSize bytes. The values must be the same in all releases.
const (
	// PinRevision pins a revision that is being read.
	PinRevision PinKind = iota
	// PinHistory pins a revision that is being copied, and all earlier revisions.
	PinHistory
	// PinPayloads pins the ID of a payload row that is being copied, and all earlier payload rows.
	PinPayloads
	// PinForget is held by a forget from its check of the pins until its commit. The number encodes which revisions
	// the forget keeps.
	PinForget
	// PinOpen pins the row ID of a payload that a reader has open.
	PinOpen
	// PinLease pins a lease: a random number under which a process stores rows in the file. The rows are valid
	// while the pin is held.
	PinLease
	// PinTurn pins the ID of a guest's exclusive turn (write lock), so that the next holder can continue that turn.
	PinTurn
	// PinFence is a signal between processes that makes all of their commits fail, because the file has fallen
	// behind its bucket. The number is the stage of that handshake; see engine.Engine.FenceCommits.
	PinFence
	// PinBackup is held by a backup, which counts as a reader of every payload. Its number is always zero.
	PinBackup
	// PinCatchUp is held by a reader that waits for the writer to fetch a bucket's new commits. Its number is always zero.
	PinCatchUp
)

const pinLockBase = lockBase + 5*lockRangeSize

// MaxPinNumber is the greatest number that a pin can have. Greater numbers are clamped to it.
const MaxPinNumber = lockRangeSize - 1

// PinRange is an inclusive range of pinned numbers.
type PinRange struct{ First, Last int64 }

// pins counts a Container's own pins. The kernel neither counts a descriptor's locks nor reports them to that
// descriptor.
type pins struct {
	mu       sync.Mutex
	counts   map[int64]int // number of pins, by lock byte offset
	isClosed bool          // the Container's lock descriptor is closed
}

func (k PinKind) firstByte() int64 { return pinLockBase + int64(k)*lockRangeSize }

// Pin pins a non-negative number until unpin is called. Calling unpin again does nothing.
func (c *Container) Pin(kind PinKind, number int64) (unpin func()) {
	c.AdjustPinCount(kind, number, 1)
	return sync.OnceFunc(func() { c.AdjustPinCount(kind, number, -1) })
}

// AdjustPinCount adds a pin of a number if change is 1, and removes one if it is -1.
func (c *Container) AdjustPinCount(kind PinKind, number int64, change int) {
	at := kind.firstByte() + min(number, MaxPinNumber)
	// Only the writer asks which payloads are open, so the writer's own PinOpen pins need no lock.
	locked := kind != PinOpen || c.readOnly
	p := &c.pins
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isClosed {
		return
	}
	if p.counts == nil {
		p.counts = make(map[int64]int)
	}
	if locked && p.counts[at] == 0 {
		_ = c.locks.Set(at, false) // fails only on a medium without locks, where nobody can write
	}
	p.counts[at] += change
	if p.counts[at] == 0 {
		delete(p.counts, at)
		if locked {
			c.locks.Release(at)
		}
	}
}

// Pins returns the numbers of one kind that any process, including this one, has pinned, in no particular order.
func (c *Container) Pins(kind PinKind) (all []PinRange, err error) {
	p := &c.pins
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isClosed {
		return nil, errors.New("look for pins: the file is closed")
	}
	base := kind.firstByte()
	for at := range p.counts {
		if number := at - base; 0 <= number && number <= MaxPinNumber {
			all = append(all, PinRange{number, number})
		}
	}
	// The kernel reports one conflicting lock at a time, so continue the search below and above each lock found.
	for left := []PinRange{{0, MaxPinNumber}}; len(left) > 0; left = left[1:] {
		r := left[0]
		if r.First > r.Last {
			continue
		}
		locked, found, err := c.locks.Conflict(system.Range{First: base + r.First, Last: base + r.Last}, true)
		if err != nil {
			return nil, err
		}
		if found {
			all = append(all, PinRange{locked.First - base, locked.Last - base})
			left = append(left, PinRange{r.First, locked.First - base - 1}, PinRange{locked.Last - base + 1, r.Last})
		}
	}
	return all, nil
}

func (p *pins) markClosed() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isClosed = true
}
