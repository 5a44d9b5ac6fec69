package checksum

import (
	"slices"

	"github.com/stardustdb/stardust/internal/base/crc"
)

// Combine returns the checksum of a whole object from those of its parts, or false
// for a checksum that cannot be combined.
func (a Algorithm) Combine(sums [][]byte, sizes []int64) ([]byte, bool) {
	kind := crc.Kind(a)
	if !kind.Known() {
		return nil, false
	}
	var whole uint64
	for i, sum := range sums {
		whole = kind.Combine(whole, crc.Number(sum), sizes[i])
	}
	sum := make([]byte, a.New().Size())
	for i := range slices.Backward(sum) {
		sum[i], whole = byte(whole), whole>>8
	}
	return sum, true
}
