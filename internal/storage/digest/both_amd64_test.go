//go:build !purego

package digest

import (
	"crypto/sha256"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/noise"
)

// WriteBoth uses only the faster function where the processor can run both.
func TestEveryCompressionFunctionOfThisProcessorIsSHA256(t *testing.T) {
	for name, f := range map[string]struct {
		runs     bool
		compress func(a, b *[8]uint32, x, y *byte, blocks int)
	}{"SHA extensions": {hasSHA(), compressBySHA}, "AVX-512": {hasLanes(), compressInLanes}} {
		if !f.runs {
			t.Log("not tested: this processor has no", name)
			continue
		}
		for blocks := 1; blocks <= 40; blocks++ {
			x, y := noise.Bytes(uint64(blocks), blocks*sha256.BlockSize), noise.Bytes(^uint64(blocks), blocks*sha256.BlockSize)
			a, b := sha256.New(), sha256.New()
			one, two := takeState(a, x), takeState(b, y)
			f.compress(&one.words, &two.words, one.next(blocks), two.next(blocks), blocks)
			one.giveBack(a)
			two.giveBack(b)
			if Digest(a.Sum(nil)) != sha256.Sum256(x) || Digest(b.Sum(nil)) != sha256.Sum256(y) {
				t.Fatalf("%s: wrong digests of %d blocks", name, blocks)
			}
		}
	}
}
