package mirror

import (
	"fmt"
	"slices"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// check compares a transfer that has all its segments with the remote's checksum.
func (t *transfer) check(want uint64) (err error) {
	var got uint64
	for segment := range segmentCount(t.size) {
		begin := segment * segmentSize
		end, sums := min(begin+segmentSize, t.size), t.sums[segment]
		if sums.unsummed {
			if sums.crc, err = t.sumOfFile(begin, end); err != nil {
				return err
			}
		}
		got = t.crc.Combine(got, sums.crc, end-begin)
	}
	if got == want {
		return nil
	}
	cause := fmt.Errorf("the bytes have the %s %x, and the object %x", t.crc, got, want)
	return &startOverError{cause: objectstore.Transient(cause, 0), wrong: t.blocks()}
}

// sumOfFile returns the remote's kind of checksum of a range that was written.
func (t *transfer) sumOfFile(at, end int64) (sum uint64, err error) {
	buffer := t.d.buffer()
	defer t.d.buffers.Put(buffer)
	for ; at < end; at += copySize {
		p := (*buffer)[:min(copySize, end-at)]
		if n, err := t.s.W.ReadAt(p, at); n < len(p) {
			return 0, local.Fail("read the temporary file", t.f.path, err)
		}
		sum = t.crc.Update(sum, p)
	}
	return sum, nil
}

// repeatedDamage tells damage in the remote from damage on the way, which differs each time.
type repeatedDamage struct {
	last  []uint32
	times int
}

// count returns how often in a row the bytes with these block checksums have arrived.
func (r *repeatedDamage) count(blocks []uint32) int {
	if blocks == nil || !slices.Equal(blocks, r.last) {
		r.last, r.times = blocks, 0
	}
	r.times++
	return r.times
}
