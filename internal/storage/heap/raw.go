package heap

import "fmt"

// ReadRaw fills p from the bytes at off of the chunk at a location, without verifying
// its digest: it is for callers that check the bytes themselves. p must lie within the
// chunk. The error wraps ErrCorrupt when the file ends too early, and when a compressed
// chunk cannot be restored.
func (h *Heap) ReadRaw(loc Location, p []byte, off int64) error {
	if !loc.valid() || off < 0 || off > loc.Size || int64(len(p)) > loc.Size-off {
		return at(loc, fmt.Errorf("%w: bytes %d to %d are out of range", ErrCorrupt, off, off+int64(len(p))))
	}
	if loc.packed() || h.sealer != nil || h.isShort(loc.Size) {
		head, err := h.readHeader(loc, nil)
		if err != nil {
			return err
		}
		return h.readBlocks(head, loc, p, off)
	}
	if err := h.readFull(p, loc.body()+off); err != nil {
		return at(loc, cutOff(err))
	}
	return nil
}
