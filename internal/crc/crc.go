// Package crc computes the checksums that object stores keep of whole objects, from pieces
// that arrive in any order. A Kind is one of them.
package crc

import (
	"hash/crc32"

	"github.com/minio/crc64nvme"
)

// Kind is a CRC, by the name that S3 gives it.
type Kind string

// The known kinds.
const (
	CRC32     Kind = "CRC32"
	CRC32C    Kind = "CRC32C"
	CRC64NVME Kind = "CRC64NVME"
)

// Known reports whether k is one of the constants. The sums of other kinds are zero.
func (k Kind) Known() bool { return k.polynomial() != 0 }

// polynomial is in the CRC's bit order.
func (k Kind) polynomial() uint64 {
	switch k {
	case CRC32:
		return crc32.IEEE
	case CRC32C:
		return crc32.Castagnoli
	case CRC64NVME:
		return crc64nvme.NVME
	}
	return 0
}

// Update returns the sum of the bytes that had sum, followed by p. That of no bytes is zero.
func (k Kind) Update(sum uint64, p []byte) uint64 {
	switch k {
	case CRC32, CRC32C:
		return uint64(crc32.Update(uint32(sum), crc32.MakeTable(uint32(k.polynomial())), p))
	case CRC64NVME:
		return crc64nvme.Update(sum, p)
	}
	return 0
}

// Combine returns the sum of two pieces of data, one after the other, of which the second has
// n bytes. All kinds begin and end with their bits inverted, so that the sum of the first is
// carried over n zero bytes and the other added.
func (k Kind) Combine(first, second uint64, n int64) uint64 {
	if first == 0 {
		return second
	}
	s := step{k.polynomial()} // over one zero bit
	for i := 1; i < len(s); i++ {
		s[i] = 1 << (i - 1)
	}
	for range 3 {
		s = s.twice() // over one byte
	}
	for ; n > 0; n >>= 1 {
		if n&1 != 0 {
			first = s.apply(first)
		}
		s = s.twice()
	}
	return first ^ second
}

// Number returns the sum whose bytes, as stores send them, are b.
func Number(b []byte) (sum uint64) {
	for _, c := range b {
		sum = sum<<8 | uint64(c)
	}
	return sum
}

// step is what a number of zero bits does to a CRC: what each of its bits becomes.
type step [64]uint64

func (s *step) apply(crc uint64) (result uint64) {
	for i := 0; crc != 0; i, crc = i+1, crc>>1 {
		if crc&1 != 0 {
			result ^= s[i]
		}
	}
	return result
}

func (s *step) twice() (twice step) {
	for i, v := range s {
		twice[i] = s.apply(v)
	}
	return twice
}
