package bucketformat

import (
	"bytes"
	"encoding/binary"
	"io"

	"github.com/klauspost/compress/zstd"
)

// MaxBundleSize is the largest total size of the batches in a bundle, in bytes, before compression.
const MaxBundleSize = 32 << 20

const (
	bundleMagic      = "SDu\x01"
	bundleHeaderSize = len(bundleMagic) + 16 + 8 + 4
	// bundleWindow is the largest Zstandard window that a bundle may use, in bytes. It bounds the decoder's memory.
	bundleWindow = 8 << 20
)

// Bundle is a copy of consecutive batches of a log, byte for byte, in a single object.
type Bundle struct {
	Identity Identity
	First    int64 // number of the first batch
	Batches  [][]byte
}

// Encode returns the bundle's bytes.
func (u *Bundle) Encode() ([]byte, error) {
	out := append([]byte(nil), bundleMagic...)
	out = append(out, u.Identity[:]...)
	out = appendInt(out, u.First)
	out = binary.LittleEndian.AppendUint32(out, uint32(len(u.Batches)))
	var plain []byte
	for _, b := range u.Batches {
		plain = binary.AppendUvarint(plain, uint64(len(b)))
		plain = append(plain, b...)
	}
	e, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
	if err != nil {
		return nil, err
	}
	defer e.Close()
	return e.EncodeAll(plain, out), nil
}

// DecodeBundle decodes a Bundle. It does not validate the batches.
func DecodeBundle(b []byte) (*Bundle, error) {
	if len(b) < bundleHeaderSize || string(b[:3]) != bundleMagic[:3] {
		return nil, corruptErrorf("no bundle")
	}
	if b[3] != bundleMagic[3] {
		return nil, ErrNewer
	}
	d := decoder{remaining: b[len(bundleMagic):bundleHeaderSize]}
	u := new(Bundle)
	copy(u.Identity[:], d.take(16))
	u.First = d.int()
	count := int(binary.LittleEndian.Uint32(d.take(4)))
	if d.failed || u.First < 1 || count < 1 {
		return nil, corruptErrorf("malformed bundle")
	}
	r, err := zstd.NewReader(bytes.NewReader(b[bundleHeaderSize:]), zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(bundleWindow))
	if err != nil {
		return nil, corruptErrorf("bundle: %v", err)
	}
	defer r.Close()
	plain, err := io.ReadAll(io.LimitReader(r, MaxBundleSize+1))
	if err != nil {
		return nil, corruptErrorf("bundle: %v", err)
	}
	if len(plain) > MaxBundleSize {
		return nil, corruptErrorf("a bundle of more than %d bytes", MaxBundleSize)
	}
	for d = (decoder{remaining: plain}); len(d.remaining) > 0 && !d.failed; {
		u.Batches = append(u.Batches, d.take(d.count()))
	}
	if d.failed || len(u.Batches) != count {
		return nil, corruptErrorf("a bundle of %d batches has %d", count, len(u.Batches))
	}
	return u, nil
}
