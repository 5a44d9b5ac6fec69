// Package codec decides which chunks are compressed, and how. The file and the bucket share it, so that content takes
// about the same room in both.
package codec

import (
	"github.com/klauspost/compress"
	"github.com/klauspost/compress/zstd"
)

const (
	// SampleSize is the size in bytes of one sample of a chunk.
	SampleSize = 4 << 10
	// A chunk larger than sampledFrom is not compressed when no sample of it gets smaller: samples cost a hundredth of
	// trying the whole. One larger than sampledThriceFrom has three samples.
	sampledFrom, sampledThriceFrom = 16 << 10, 128 << 10
	// looksRandom is the estimate up to which a sample is not worth even trying.
	looksRandom = 0.07
)

// NewEncoder returns a Zstandard encoder whose EncodeAll serves that many goroutines at once. Its frames have no checksum.
func NewEncoder(concurrency int, more ...zstd.EOption) (*zstd.Encoder, error) {
	return zstd.NewWriter(nil, append([]zstd.EOption{
		zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(concurrency),
		zstd.WithEncoderCRC(false), zstd.WithLowerEncoderMem(true),
		zstd.WithAllLitEntropyCompression(true), // weights and base64 have few matches
	}, more...)...)
}

// Worthwhile returns the most bytes to which n may shrink and still be worth the work of restoring them.
func Worthwhile(n int) int { return n * 31 / 32 }

// IsPromising reports whether a chunk may get smaller. It overwrites the capacity of scratch, which may be nil.
func IsPromising(e *zstd.Encoder, data, scratch []byte) bool {
	if len(data) <= sampledFrom {
		return !isNoise(data)
	}
	samples := 1
	if len(data) > sampledThriceFrom {
		samples = 3
	}
	step := (len(data) - SampleSize) / samples
	for i := range samples {
		sample := data[step*i+step/2:][:SampleSize]
		if compress.Estimate(sample) > looksRandom && len(e.EncodeAll(sample, scratch[:0])) <= Worthwhile(SampleSize) {
			return true
		}
	}
	return false
}

// isNoise reports whether the values of bytes are spread as those of random ones, by Pearson's
// chi-squared test. Counting takes a fraction of the time of trying to compress. A spread that is too
// even is that of a pattern.
func isNoise(data []byte) bool {
	const (
		values   = 256
		shortest = 2 * values // fewer bytes say too little
		leeway   = 70         // three standard deviations
	)
	if len(data) < shortest {
		return false
	}
	var seen [values]int64
	var pairs int64 // of equal bytes
	for _, b := range data {
		pairs += seen[b]
		seen[b]++
	}
	n := int64(len(data))
	excess := 2*values*pairs/n - n // of the statistic over its mean
	return -leeway < excess && excess < leeway
}
