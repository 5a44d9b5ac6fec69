package container

import (
	"encoding/binary"
	"fmt"
)

// EraseStrayTrailers durably overwrites the copies of the superblock, and so of its key
// slots, that interrupted moves of the trailer have left in free ranges. Nothing may be
// written to these meanwhile. It reads a few bytes of each free page.
func (c *Container) EraseStrayTrailers(free []Extent) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.mayChange(); err != nil {
		return err
	}
	if c.strayed {
		return fmt.Errorf("a failed write may have left a copy of the keys in %s; close it, open it and try again", c.path)
	}
	// A copy is known by its own offset, near its end: records fill a free range from the
	// front, so the magic may be gone while the slots are still there.
	var own [8]byte
	for _, e := range free {
		for page := e.Offset / PageSize * PageSize; page+sbSum <= e.End(); page += PageSize {
			n, err := c.disk.readAt(own[:], page+sbTrailer)
			if err != nil && !isEOF(err) {
				return err
			}
			if n < len(own) || int64(binary.LittleEndian.Uint64(own[:])) != page {
				continue
			}
			from := max(page, e.Offset)
			if err := c.disk.write(from, make([]byte, min(page+PageSize, e.End())-from)); err != nil {
				return err
			}
		}
	}
	return c.disk.sync(SyncErased) // also for the zeros of a move that was not interrupted
}
