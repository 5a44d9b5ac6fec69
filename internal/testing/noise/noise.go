// Package noise makes content for tests and measurements: bytes that do not
// compress, have no chunk twice, and are the same for the same seed.
package noise

import (
	"encoding/binary"
	"io"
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
