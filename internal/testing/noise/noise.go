// Package noise makes content for tests and measurements: bytes that do not
// compress, have no chunk twice, and are the same for the same seed.
package noise

import (
	"encoding/binary"
	"io"
	"math"
	"math/rand/v2"
)

// Bytes returns the first n bytes of a seed's noise.
func Bytes(seed uint64, n int) []byte {
	p := make([]byte, n)
	_, _ = Reader(seed).Read(p) // it never fails
	return p
}

// Reader returns a seed's noise, which has no end.
func Reader(seed uint64) io.Reader {
	var key [32]byte
	binary.LittleEndian.PutUint64(key[:], seed)
	return rand.NewChaCha8(key)
}

// Weights returns n bytes of normally distributed numbers, as a trained model has them. width is 4 for float32, and 2 for bfloat16.
func Weights(seed uint64, width, n int) []byte {
	random := rand.New(rand.NewPCG(seed, 0))
	p := make([]byte, 0, n+4)
	for len(p) < n {
		bits := math.Float32bits(float32(0.02 * random.NormFloat64()))
		p = binary.LittleEndian.AppendUint32(p, bits>>(32-8*width))[:len(p)+width]
	}
	return p[:n]
}
