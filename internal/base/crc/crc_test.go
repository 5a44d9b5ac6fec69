package crc_test

import (
	"testing"

	"github.com/stardustdb/stardust/internal/base/crc"
	"github.com/stardustdb/stardust/internal/testing/noise"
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

func TestPiecesOfAnyLengthCombine(t *testing.T) {
	data := noise.Bytes(1, 1<<24)
	for _, kind := range []crc.Kind{crc.CRC32, crc.CRC32C, crc.CRC64NVME} {
		want := kind.Update(0, data)
		for _, at := range []int{1, 4097, len(data) / 2} {
			if got := kind.Combine(kind.Update(0, data[:at]), kind.Update(0, data[at:]), int64(len(data)-at)); got != want {
				t.Errorf("%s, cut at %d: %x, want %x", kind, at, got, want)
			}
		}
	}
}
