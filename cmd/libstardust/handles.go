//go:build cgo

package main

import (
	"math/bits"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/stardustdb/stardust"
)

// handleKind is what a handle stands for. It is in the lowest bits of the number. cgo.h repeats
// the values for documents and results.
type handleKind uint64

const (
	kindDB handleKind = iota + 1
	kindDocument
	kindStream
	kindSnapshot
	kindHold
	kindCancel
	kindResult
	kindBatch
	kindJob
	kindRetry
	kindSearch
)

// kindBits is how many bits of a handle its kind takes.
const kindBits = 4

func (k handleKind) String() string {
	return [1 << kindBits]string{"nothing", "a database", "a document", "a stream", "a snapshot", "a hold", "a cancel handle", "a result", "a batch", "a job", "a retry", "a search"}[k&(1<<kindBits-1)]
}

// handleObject is a Go object that a C handle may refer to. Its kind doesn't depend on its value.
// It embeds its table entry, which saves an allocation for each handle.
type handleObject interface {
	kind() handleKind
	tableEntry() *handleEntry
}

// handleTable maps numbers to objects, and looks one up without a lock. A number is a
// generation, the index of a slot and a kind. A slot's generations only grow, and one
// that has used them up is left unused, so no number is issued twice: a released handle
// can never refer to something else. Generations begin at random, so that small numbers
// and those of another process mean nothing. Numbers stay below 1<<53, so that
// languages whose numbers are floats hold them exactly.
type handleTable struct {
	first uint64 // the generation before the first one
	// segments hold the slots; segment i has firstSlots<<i of them, when there
	// are so many.
	segments [indexBits]atomic.Pointer[[]handleSlot]

	jobsEnded endedJobs
	keys      stardust.KeyCache // the derived keys of databases opened with the option remember
	// environment is held while the process's environment is copied.
	environment sync.Mutex //nolint:unused,nolintlint // Windows needs no copy

	mu   sync.Mutex
	free []uint64 // indexes of slots without an object
	made uint64   // how many slots there are
}

const (
	indexBits      = 28
	generationBits = 53 - indexBits - kindBits
	generationMask = 1<<generationBits - 1
	firstSlots     = 64
)

// handleSlot is one position in the handle table. It has an entry while its handle is live. It remembers
// the last generation it issued.
type handleSlot struct {
	entry      atomic.Pointer[handleEntry]
	generation atomic.Uint64
}

// handleEntry is an object's entry in the handle table. Objects embed it.
type handleEntry struct {
	handle uint64
	object handleObject
}

func (e *handleEntry) tableEntry() *handleEntry { return e }

func newHandleTable() *handleTable {
	return &handleTable{first: 1<<8 + rand.Uint64N(generationMask/4)}
}

func kindOf(handle uint64) handleKind { return handleKind(handle & (1<<kindBits - 1)) }

func slotIndexOf(handle uint64) uint64 { return handle >> kindBits & (1<<indexBits - 1) }

// slot returns the slot of an index, or nil when there is none yet.
func (h *handleTable) slot(index uint64) *handleSlot {
	i := bits.Len64(index/firstSlots+1) - 1
	segment := h.segments[i].Load()
	if segment == nil {
		return nil
	}
	return &(*segment)[index-firstSlots*(1<<i-1)]
}

// put adds an object to the table, at most once, and returns its handle. It returns 0 if the table is full.
func (h *handleTable) put(o handleObject) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	index, ok := h.freeSlot()
	if !ok {
		return 0
	}
	s := h.slot(index)
	generation := s.generation.Add(1)
	handle := generation<<(indexBits+kindBits) | index<<kindBits | uint64(o.kind())
	e := o.tableEntry()
	e.handle, e.object = handle, o
	s.entry.Store(e)
	return handle
}

// freeSlot returns the index of a slot without an object. The caller holds mu.
func (h *handleTable) freeSlot() (uint64, bool) {
	if n := len(h.free); n > 0 {
		index := h.free[n-1]
		h.free = h.free[:n-1]
		return index, true
	}
	index := h.made
	if index == 1<<indexBits {
		return 0, false
	}
	h.made++
	s := h.slot(index)
	if s == nil {
		i := bits.Len64(index/firstSlots+1) - 1
		segment := make([]handleSlot, firstSlots<<i)
		h.segments[i].Store(&segment)
		s = h.slot(index)
	}
	s.generation.Store(h.first)
	return index, true
}

// liveCount returns how many handles there are.
func (h *handleTable) liveCount() (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for index := range h.made {
		if h.slot(index).entry.Load() != nil {
			n++
		}
	}
	return n
}

// lookUpHandle returns the object of type T that a handle stands for.
func lookUpHandle[T handleObject](h *handleTable, handle uint64) (T, error) {
	if s := h.slot(slotIndexOf(handle)); s != nil {
		if e := s.entry.Load(); e != nil && e.handle == handle {
			if o, ok := e.object.(T); ok {
				return o, nil
			}
		}
	}
	var none T
	return none, h.badHandleError(handle, none.kind())
}

// takeHandle removes the object of type T from the table and returns it. If several calls end
// the same handle concurrently, one succeeds.
func takeHandle[T handleObject](h *handleTable, handle uint64) (T, error) {
	if s := h.slot(slotIndexOf(handle)); s != nil {
		if e := s.entry.Load(); e != nil && e.handle == handle {
			if o, ok := e.object.(T); ok && s.entry.CompareAndSwap(e, nil) {
				h.release(handle)
				return o, nil
			}
		}
	}
	var none T
	return none, h.badHandleError(handle, none.kind())
}

// release frees the slot of a released handle for reuse, unless the slot has used up its
// generations.
func (h *handleTable) release(handle uint64) {
	if handle>>(indexBits+kindBits) == generationMask {
		return
	}
	h.mu.Lock()
	h.free = append(h.free, slotIndexOf(handle))
	h.mu.Unlock()
}

// badHandleError returns the error for a handle that is released, was never issued, or is of the wrong kind.
func (h *handleTable) badHandleError(handle uint64, want handleKind) error {
	got := kindOf(handle)
	switch {
	case handle == 0:
		return newError(stardust.StatusInvalidArgument, "the handle of "+want.String()+" is 0, which is never valid")
	case got == 0 || got > kindSearch || !h.wasIssued(handle):
		return newError(stardust.StatusInvalidArgument, "the handle of "+want.String()+" was not issued by this library")
	case got != want:
		return newError(stardust.StatusInvalidArgument, "the handle refers to "+got.String()+", where "+want.String()+" is needed")
	}
	return newError(stardust.StatusClosed, want.String()+" was already closed or released")
}

// wasIssued reports whether a handle may have been issued.
func (h *handleTable) wasIssued(handle uint64) bool {
	s := h.slot(slotIndexOf(handle))
	generation := handle >> (indexBits + kindBits)
	return s != nil && generation > h.first && generation <= s.generation.Load()
}

func newError(status stardust.Status, message string) error {
	return &stardust.Error{Status: status, Message: message}
}
