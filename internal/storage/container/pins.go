package container

import (
	"errors"
	"sync"

	"github.com/stardustdb/stardust/internal/base/system"
)

// A pin tells every process that has the file open that somebody needs something, such as a
// revision. It is a shared lock on one byte, so it takes no right to write, and ends with its
// process.

// PinKind says what the number of a pin means.
type PinKind int64

// Each kind has a range of nameBytes. Processes of all releases must agree on these.
const (
	// PinRevision is of a revision that is being read.
	PinRevision PinKind = iota
	// PinHistory is of a revision that is being copied, with all before it.
	PinHistory
	// PinPayloads is of a payload's row that is being copied, with all before it.
	PinPayloads
	// PinForget is held by a forget from its look at the pins to its commit. The number says which revisions it leaves.
	PinForget
	// PinOpen is of the row of a payload that a reader has open.
	PinOpen
	// PinLease is of a lease: a random number, under which its owner keeps rows in the file for as long as it lives.
	PinLease
	// PinTurn is of the id of a guest's exclusive turn, which the next holder continues.
	PinTurn
	// PinFence is of a step in refusing commits to a file that its bucket has overtaken.
	PinFence
)

const pinBytes = lockBase + 5*nameBytes

// LastPin is the greatest number of a pin. Greater ones stand for it.
const LastPin = nameBytes - 1

// PinRange says that the numbers from First to Last are pinned.
type PinRange struct{ First, Last int64 }

// pins counts a Container's own pins, which its locks neither count nor show to it.
type pins struct {
	mu     sync.Mutex
	counts map[int64]int // by byte
	ended  bool          // the locks are closed
}

func (k PinKind) firstByte() int64 { return pinBytes + int64(k)*nameBytes }

// Pin pins a number that is not negative until unpin is called. Calling that again does nothing.
func (c *Container) Pin(kind PinKind, number int64) (unpin func()) {
	c.CountPin(kind, number, 1)
	return sync.OnceFunc(func() { c.CountPin(kind, number, -1) })
}

// CountPin adds a pin of a number if change is 1, and removes one if it is -1.
func (c *Container) CountPin(kind PinKind, number int64, change int) {
	at := kind.firstByte() + min(number, LastPin)
	// Only the writer asks which payloads are open, so its own take no system call.
	locked := kind != PinOpen || c.readOnly
	p := &c.pins
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		return
	}
	if p.counts == nil {
		p.counts = make(map[int64]int)
	}
	if locked && p.counts[at] == 0 {
		_ = c.locks.Set(at, false) // it fails only on a medium without locks, where nobody writes
	}
	p.counts[at] += change
	if p.counts[at] == 0 {
		delete(p.counts, at)
		if locked {
			c.locks.Release(at)
		}
	}
}

// Pins returns what all processes, this one included, have pinned of a kind, in no order.
func (c *Container) Pins(kind PinKind) (all []PinRange, err error) {
	p := &c.pins
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		return nil, errors.New("look for pins: the file is closed")
	}
	base := kind.firstByte()
	for at := range p.counts {
		if number := at - base; 0 <= number && number <= LastPin {
			all = append(all, PinRange{number, number})
		}
	}
	// The kernel names one lock at a time, so the search goes on to both sides of each.
	for left := []PinRange{{0, LastPin}}; len(left) > 0; left = left[1:] {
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

func (p *pins) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended = true
}
