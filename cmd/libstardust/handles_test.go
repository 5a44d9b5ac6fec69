//go:build cgo

package main

import "testing"

// thing is a test object.
type thing struct{ handleEntry }

func (*thing) kind() handleKind { return kindHold }

// A released handle never becomes valid again, however often its slot is reused, and
// every handle fits in the floating-point numbers some languages use for integers.
func TestNoHandleIsGivenTwice(t *testing.T) {
	h := newHandleTable()
	seen := make(map[uint64]bool)
	keep := h.put(&thing{})
	for range 100000 {
		handle := h.put(&thing{})
		if seen[handle] || handle == keep || handle >= 1<<53 {
			t.Fatalf("handle %#x: given before, or too large", handle)
		}
		seen[handle] = true
		if _, err := takeHandle[*thing](h, handle); err != nil {
			t.Fatal(err)
		}
		if _, err := lookUpHandle[*thing](h, handle); err == nil {
			t.Fatalf("handle %#x is live after its end", handle)
		}
	}
	if h.made > 2 || h.liveCount() != 1 {
		t.Errorf("%d slots for 2 live handles, %d live", h.made, h.liveCount())
	}
}

// A slot that has run out of generations is not reused.
func TestGenerationsDoNotWrap(t *testing.T) {
	h := newHandleTable()
	first := h.put(&thing{})
	h.slot(slotIndexOf(first)).generation.Store(generationMask - 1)
	if _, err := takeHandle[*thing](h, first); err != nil {
		t.Fatal(err)
	}
	last := h.put(&thing{}) // the slot's last generation
	if slotIndexOf(last) != slotIndexOf(first) || last <= first {
		t.Fatalf("%#x after %#x", last, first)
	}
	if _, err := takeHandle[*thing](h, last); err != nil {
		t.Fatal(err)
	}
	next := h.put(&thing{})
	if slotIndexOf(next) == slotIndexOf(first) {
		t.Fatalf("%#x: the slot is used again", next)
	}
	if _, err := lookUpHandle[*thing](h, first); err == nil {
		t.Error("the first handle came back to life")
	}
}

// Every segment of slots begins where the one before ends.
func TestHandlesAcrossSegments(t *testing.T) {
	h := newHandleTable()
	var handles []uint64
	for i := range 5 * firstSlots {
		handles = append(handles, h.put(&thing{}))
		if got := slotIndexOf(handles[i]); got != uint64(i) {
			t.Fatalf("handle %d has index %d", i, got)
		}
	}
	for _, handle := range handles {
		if _, err := takeHandle[*thing](h, handle); err != nil {
			t.Fatal(err)
		}
	}
	for _, odd := range []uint64{0, 1, 7, ^uint64(0), 1 << 63, handles[0] ^ 7, handles[0] + 1<<40} {
		if _, err := lookUpHandle[*thing](h, odd); err == nil {
			t.Errorf("handle %#x means something", odd)
		}
	}
}
