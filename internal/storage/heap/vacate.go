package heap

// Vacate is Free for records that have been in the file for some time. It also gives
// their pages back to the file system, if it supports holes. Others may still read what
// was there: they find that it is no longer their chunk.
func (h *Heap) Vacate(gone []Location) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, loc := range gone {
		h.release(loc)
	}
	for _, loc := range gone {
		if can, err := h.file.PunchHole(loc.Offset, h.span(loc)); err != nil || !can {
			return err
		}
	}
	return nil
}

// Used returns how many bytes of the file records take, including those not yet
// referenced. It returns an error when that cannot be known.
func (h *Heap) Used() (int64, error) {
	if err := h.Learn(); err != nil {
		return 0, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	used := h.file.Tail() - h.free.total
	for _, e := range h.file.ReservedRanges() {
		used -= e.Size
	}
	for _, loc := range h.retired {
		used -= h.span(loc)
	}
	return used, nil
}
