package codec

import (
	"bytes"
	"testing"

	"github.com/klauspost/compress"

	"github.com/stardustdb/stardust/internal/testing/noise"
)

func TestTheEstimateLetsThroughWhatGetsSmaller(t *testing.T) {
	sevenBits := noise.Bytes(1, SampleSize)
	for i := range sevenBits {
		sevenBits[i] >>= 1
	}
	for name, sample := range map[string][]byte{
		"seven bits a byte":       sevenBits,
		"a random record, twice":  bytes.Repeat(noise.Bytes(2, SampleSize/2), 2),
		"a twentieth of it zeros": append(noise.Bytes(3, SampleSize*19/20), make([]byte, SampleSize/20)...),
	} {
		if got := compress.Estimate(sample); got <= looksRandom {
			t.Errorf("%s looks random: %.3f", name, got)
		}
	}
	if got := compress.Estimate(noise.Bytes(4, SampleSize)); got > looksRandom {
		t.Errorf("random bytes would be tried: %.3f", got)
	}
}
