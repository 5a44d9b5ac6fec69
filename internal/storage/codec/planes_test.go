package codec

import (
	"bytes"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/noise"
)

func coders(t testing.TB) (*zstd.Encoder, *zstd.Decoder) {
	e, errEncoder := zstd.NewWriter(nil)
	d, errDecoder := zstd.NewReader(nil, zstd.WithDecoderMaxMemory(1<<20))
	kit.Must(t, errEncoder, errDecoder)
	t.Cleanup(d.Close)
	return e, d
}

func TestPlanesAreChosenForNumbersAlone(t *testing.T) {
	e, d := coders(t)
	for name, c := range map[string]struct {
		chunk  []byte
		planes int
		most   float64 // of the chunk's size
	}{
		"bf16":             {noise.Weights(1, 2, BlockSize), 2, 0.69},
		"bf16 out of step": {noise.Weights(1, 2, BlockSize+2)[1:][:BlockSize], 2, 0.69},
		"fp32":             {noise.Weights(2, 4, BlockSize), 4, 0.85},
		"noise":            {chunk: noise.Bytes(3, BlockSize)},
		"repeated numbers": {chunk: bytes.Repeat(noise.Weights(4, 2, 1024), 64)},
		"text":             {chunk: bytes.Repeat([]byte("a line of some text\n"), 3000)},
	} {
		if got := ChoosePlanes(e, c.chunk); got != c.planes {
			t.Errorf("%s gets %d planes, want %d", name, got, c.planes)
		}
		if c.planes == 0 {
			continue
		}
		stored, block := AppendPlanes(nil, c.chunk, c.planes, e), make([]byte, len(c.chunk))
		if _, err := DecodePlanes(block, stored, d); err != nil || !bytes.Equal(block, c.chunk) || float64(len(stored)) > c.most*BlockSize {
			t.Errorf("%s takes %d bytes, and decodes with %v", name, len(stored), err)
		}
	}
}

func FuzzPlanes(f *testing.F) {
	e, d := coders(f)
	for _, block := range [][]byte{nil, []byte("short"), noise.Weights(1, 2, 4098), make([]byte, 4096)} {
		f.Add(block, uint16(len(block)))
		f.Add(AppendPlanes(nil, block, 2, e), uint16(len(block)))
	}
	f.Fuzz(func(t *testing.T, data []byte, size uint16) {
		_, _ = DecodePlanes(make([]byte, size), data, d) // must not panic
		data = data[:min(len(data), BlockSize)]
		stored, block := AppendPlanes(nil, data, 2<<(size%3), e), make([]byte, len(data))
		if rest, err := DecodePlanes(block, append(stored, "rest"...), d); err != nil || string(rest) != "rest" || !bytes.Equal(block, data) {
			t.Errorf("the block does not come back: %v", err)
		}
		if len(stored) > len(data)+40 {
			t.Errorf("%d bytes take %d", len(data), len(stored))
		}
	})
}
