package bucketformat

import (
	"io"

	"github.com/klauspost/compress/zstd"
)

// frameWindow is the largest Zstandard window that a snapshot may use, in bytes. It bounds the decoder's memory.
const frameWindow = 8 << 20

// NewFrameWriter returns a writer that compresses a snapshot's rows into a Zstandard frame. The caller closes it.
func NewFrameWriter(w io.Writer) (io.WriteCloser, error) {
	return zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(1<<20), zstd.WithLowerEncoderMem(true))
}

// NewFrameReader returns a reader that decompresses a snapshot's Zstandard frame. The caller closes it.
func NewFrameReader(r io.Reader) (io.ReadCloser, error) {
	d, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(frameWindow))
	if err != nil {
		return nil, corruptErrorf("snapshot: %v", err)
	}
	return d.IOReadCloser(), nil
}
