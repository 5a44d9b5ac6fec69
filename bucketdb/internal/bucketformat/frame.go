package bucketformat

import (
	"io"

	"github.com/klauspost/compress/zstd"
)

// frameWindow bounds the memory that the frame of a snapshot asks for.
const frameWindow = 8 << 20

// NewFrame returns a writer that compresses a frame of a snapshot. The caller closes
// it.
func NewFrame(w io.Writer) (io.WriteCloser, error) {
	return zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(1<<20), zstd.WithLowerEncoderMem(true))
}

// OpenFrame returns a reader that decompresses a snapshot frame. The caller closes it.
func OpenFrame(r io.Reader) (io.ReadCloser, error) {
	d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(frameWindow))
	if err != nil {
		return nil, corrupt("snapshot: %v", err)
	}
	return d.IOReadCloser(), nil
}
