package engine

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"strconv"
	"sync"

	"github.com/stardustdb/stardust/internal/db/commit"
	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/container"
)

// newLease returns a lease that lives until end is called, or this process ends. See [catalog.Tx.SetLeased].
func (e *Engine) newLease() (lease int64, end func()) {
	// math/rand would not do: processes that load the C library after a fork all have the same seed.
	var random [8]byte
	_, _ = rand.Read(random[:]) // it never fails
	lease = 1 + int64(binary.LittleEndian.Uint64(random[:])%uint64(container.LastPin-1))
	return lease, e.Container.Pin(container.PinLease, lease)
}

// leases returns those of all processes that live.
func (e *Engine) leases() (all []int64, err error) {
	pins, err := e.readPins(container.PinLease)
	for _, pin := range pins {
		for lease := pin.First; lease <= pin.Last; lease++ {
			all = append(all, lease)
		}
	}
	return all, err
}

// endLeases removes what the other leases have left in the file.
func (e *Engine) endLeases(tx *catalog.Tx) error {
	living, err := e.leases()
	if err != nil {
		return err
	}
	return tx.EndLeases(living)
}

// receipt names the place where a holder notes, within its commit, that it has made a guest's change. If the
// holder ends before it has answered, the guest looks there.
type receipt struct {
	Lease int64
	// Slot is used by one change at a time, and Serial by only one ever.
	Slot, Serial int64

	first func(*catalog.Tx) error // called before a guest's first receipt; may be nil
}

// receipted is the value of a receipt.
type receipted struct {
	Serial, Revision         int64
	Entities                 []int64 // of the result's nodes
	Unfinished, Deduplicated bool
}

func (r *receipt) key() string { return "receipt/" + strconv.FormatInt(r.Slot, 10) }

func (r *receipt) write(p *commit.Plan, result *commit.Result) error {
	if r.first != nil {
		if err := r.first(p.Tx()); err != nil {
			return err
		}
	}
	value := receipted{r.Serial, p.Next(), make([]int64, len(result.Nodes)), result.Unfinished, result.Deduplicated}
	for i := range result.Nodes {
		value.Entities[i] = result.Nodes[i].Entity
	}
	text, _ := json.Marshal(value) // never fails for numbers
	return p.Tx().SetLeased(r.Lease, r.key(), string(text))
}

var errResultGone = errors.New("the write was committed, but what it made has since been removed and forgotten")

// read returns the result of the change, and whether it was made.
func (r *receipt) read(c *catalog.Catalog, describe bool) (result commit.Result, made bool, err error) {
	err = c.Read(context.Background(), catalog.Live, func(v *catalog.View) error {
		text, err := v.Leased(r.Lease, r.key())
		if err != nil || text == "" {
			return err
		}
		var value receipted
		if err := json.Unmarshal([]byte(text), &value); err != nil || value.Serial != r.Serial {
			return err
		}
		made = true
		result = commit.Result{Revision: value.Revision, Unfinished: value.Unfinished, Deduplicated: value.Deduplicated}
		if v.Readable(value.Revision) == nil { // otherwise the latest state is the nearest
			v = v.At(value.Revision)
		}
		for _, entity := range value.Entities {
			n, found, err := v.Node(entity)
			if err != nil {
				return err
			}
			if !found && entity != catalog.Root { // the zero node would stand for the root
				return errResultGone
			}
			result.Nodes = append(result.Nodes, n)
		}
		if describe {
			return result.Describe(v)
		}
		return nil
	})
	return result, made, err
}

// receipts hands out those of one guest. It may be used concurrently.
type receipts struct {
	lease int64

	mu            sync.Mutex
	free          []int64 // slots
	slots, serial int64
}

func (s *receipts) take() *receipt {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.free) == 0 {
		s.free = append(s.free, s.slots)
		s.slots++
	}
	s.serial++
	r := &receipt{Lease: s.lease, Slot: s.free[len(s.free)-1], Serial: s.serial}
	s.free = s.free[:len(s.free)-1]
	return r
}

// giveBack frees the slot of a change that no holder can make any more.
func (s *receipts) giveBack(r *receipt) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.free = append(s.free, r.Slot)
}
