package crc_test

import (
	"testing"

	"github.com/stardustdb/stardust/internal/crc"
)

// The sums are the check values of the catalogue of CRC algorithms.
func TestPiecesMakeTheSumOfTheWhole(t *testing.T) {
	data := []byte("123456789")
	for kind, want := range map[crc.Kind]uint64{crc.CRC32: 0xcbf43926, crc.CRC32C: 0xe3069283, crc.CRC64NVME: 0xae8b14860a799888, "other": 0} {
		for at := range len(data) + 1 {
			first, rest := kind.Update(0, data[:at]), data[at:]
			if continued, combined := kind.Update(first, rest), kind.Combine(first, kind.Update(0, rest), int64(len(rest))); continued != want || combined != want {
				t.Errorf("%s, cut at %d: %x continued, %x combined, want %x", kind, at, continued, combined, want)
			}
		}
	}
}
