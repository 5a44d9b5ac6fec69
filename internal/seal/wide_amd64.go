//go:build !purego

package seal

import (
	"crypto/aes"
	"crypto/fips140"
	"encoding/binary"
	"math/bits"

	"github.com/klauspost/cpuid/v2"
)

const (
	rounds = 14 // of AES-256
	// wideStep is how many bytes xorSteps decrypts at a time: two blocks in each of eight
	// registers.
	wideStep = 16 * aes.BlockSize
	// Assembly cannot be preempted, so it gets at most mostSteps.
	mostSteps = 1024
)

// roundKeys has four words for each round, and four that come before the first.
type roundKeys [4 * (rounds + 1)]uint32

// decryptWide decrypts a beginning of src to dst in GCM's counter mode, and returns its
// length, a multiple of the block size. It uses the instructions that work on two blocks at
// once, which the standard library does not (decision 0088).
func decryptWide(key *[KeySize]byte, counter *[aes.BlockSize]byte, dst, src []byte) int {
	steps := min(len(dst)/wideStep, len(src)/wideStep, mostSteps)
	if steps == 0 || !cpuid.CPU.Supports(cpuid.AESNI, cpuid.VAES, cpuid.AVX2) || fips140.Enabled() {
		return 0
	}
	keys := expandKey(key)
	xorSteps(&keys, counter, &dst[0], &src[0], steps)
	return steps * wideStep
}

// expandKey is the key expansion of FIPS 197, section 5.2, on little-endian words.
func expandKey(key *[KeySize]byte) (w roundKeys) {
	const given = KeySize / 4
	for i := range given {
		w[i] = binary.LittleEndian.Uint32(key[4*i:])
	}
	for i := given; i < len(w); i++ {
		last := w[i-1]
		switch i % given {
		case 0:
			last = bits.RotateLeft32(subWord(last), -8) ^ 1<<(i/given-1)
		case given / 2:
			last = subWord(last)
		}
		w[i] = w[i-given] ^ last
	}
	return w
}

// subWord applies the S-box to each byte, in constant time.
func subWord(w uint32) uint32

// xorSteps XORs the key stream from counter on with src, for at least one step.
//
//go:noescape
func xorSteps(keys *roundKeys, counter *[aes.BlockSize]byte, dst, src *byte, steps int)
