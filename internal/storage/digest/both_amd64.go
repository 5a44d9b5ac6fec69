//go:build !purego

package digest

import (
	"crypto/fips140"
	"crypto/sha256"
	"encoding"
	"encoding/binary"
	"hash"

	"github.com/klauspost/cpuid/v2"
)

// Interleaves reports whether [WriteBoth] is faster than two Writes on this machine.
func Interleaves() bool { return (hasSHA() || hasLanes()) && !fips140.Enabled() }

func hasSHA() bool   { return cpuid.CPU.Has(cpuid.SHA) && cpuid.CPU.Has(cpuid.AVX) }
func hasLanes() bool { return cpuid.CPU.Supports(cpuid.AVX2, cpuid.AVX512F, cpuid.AVX512VL) }

// isQuickerInLanes reports whether one message of so many bytes is best hashed by [OfBoth], which wastes a lane.
func isQuickerInLanes(size int) bool { return size >= 8<<10 && !hasSHA() && Interleaves() }

// Assembly cannot be preempted, so it gets at most mostBlocks at a time. With fewer than
// leastBlocks, moving the states costs more than interleaving saves.
const leastBlocks, mostBlocks = 16, 1024

// interleave writes a beginning of x to a and of y to b, and returns the rests.
func interleave(a hash.Hash, x []byte, b hash.Hash, y []byte) (restX, restY []byte) {
	if !Interleaves() || min(len(x), len(y)) < leastBlocks*sha256.BlockSize {
		return x, y
	}
	one, two := takeState(a, x), takeState(b, y)
	for {
		blocks := min(len(one.rest)/sha256.BlockSize, len(two.rest)/sha256.BlockSize, mostBlocks)
		if blocks == 0 {
			return one.giveBack(a), two.giveBack(b)
		}
		compressBoth(&one.words, &two.words, one.next(blocks), two.next(blocks), blocks)
	}
}

// state is that of a hash between two blocks. It comes from the hash's binary form, which
// package hash promises to keep readable: a name, eight words, a partial block and the length.
type state struct {
	form   []byte
	words  [8]uint32 // in the order of registerOrder
	length uint64
	rest   []byte // not hashed yet
}

const (
	wordsAt  = 4
	lengthAt = wordsAt + sha256.Size + sha256.BlockSize
	// registerOrder is how the SHA extensions want the words a to h.
	registerOrder = "febahgdc"
)

// takeState fills up the partial block of h from data, and returns the state after it.
func takeState(h hash.Hash, data []byte) state {
	form, _ := h.(encoding.BinaryMarshaler).MarshalBinary() // it never fails
	s := state{form: form, length: binary.BigEndian.Uint64(form[lengthAt:]), rest: data}
	if missing := -s.length % sha256.BlockSize; missing > 0 {
		h.Write(data[:missing])
		return takeState(h, data[missing:])
	}
	for i, word := range registerOrder {
		s.words[i] = binary.BigEndian.Uint32(form[wordsAt+4*(word-'a'):])
	}
	return s
}

// next counts blocks as hashed, and returns where they begin.
func (s *state) next(blocks int) *byte {
	first, n := &s.rest[0], blocks*sha256.BlockSize
	s.rest, s.length = s.rest[n:], s.length+uint64(n)
	return first
}

// giveBack makes s the state of h, and returns what is not hashed yet.
func (s *state) giveBack(h hash.Hash) []byte {
	for i, word := range registerOrder {
		binary.BigEndian.PutUint32(s.form[wordsAt+4*(word-'a'):], s.words[i])
	}
	binary.BigEndian.PutUint64(s.form[lengthAt:], s.length)
	_ = h.(encoding.BinaryUnmarshaler).UnmarshalBinary(s.form) // it has the name and size that h gave it
	return s.rest
}

// compressBoth hashes as many blocks of x as of y, at least one.
func compressBoth(a, b *[8]uint32, x, y *byte, blocks int) {
	if hasSHA() {
		compressBySHA(a, b, x, y, blocks)
	} else {
		compressInLanes(a, b, x, y, blocks)
	}
}

//go:noescape
func compressBySHA(a, b *[8]uint32, x, y *byte, blocks int)

//go:noescape
func compressInLanes(a, b *[8]uint32, x, y *byte, blocks int)

// roundConstants are the first 32 bits of the fractions of the cube roots of the first 64
// primes (FIPS 180-4, section 4.2.2).
var roundConstants = [64]uint32{ //nolint:unused // the assembly reads them
	0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5,
	0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174,
	0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da,
	0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967,
	0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85,
	0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070,
	0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3,
	0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2,
}
