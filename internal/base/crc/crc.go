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
	// Zero bytes multiply a sum by a power of x: x⁸ for one, its square for two, and so on.
	for power := k.one() >> 8; n > 0; n, power = n>>1, k.multiply(power, power) {
		if n&1 != 0 {
			first = k.multiply(first, power)
		}
	}
	return first ^ second
}

// one returns the polynomial 1. In the CRC's bit order, each higher power of x is one bit lower.
func (k Kind) one() uint64 {
	if k == CRC64NVME {
		return 1 << 63
	}
	return 1 << 31
}

// multiply returns the product of two polynomials, modulo the CRC's.
func (k Kind) multiply(a, b uint64) (product uint64) {
	modulus := k.polynomial()
	for term := k.one(); term != 0; term >>= 1 {
		if a&term != 0 {
			product ^= b
		}
		b = b>>1 ^ (b&1)*modulus // times x
	}
	return product
}

// Number returns the sum whose bytes, as stores send them, are b.
func Number(b []byte) (sum uint64) {
	for _, c := range b {
		sum = sum<<8 | uint64(c)
	}
	return sum
}
