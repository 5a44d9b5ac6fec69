package heap

import (
	"crypto/sha256"
	"fmt"
	"runtime"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/stardustdb/stardust/internal/storage/codec"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

const (
	// leastPacked is the size from which chunks are compressed.
	leastPacked = 32
	// packSlack is how much longer than a block its frame may be.
	packSlack = 1 << 10
)

// PackerMemory is about how many bytes a packer takes besides its scratch
// memory, together with the decoder of one reader.
const PackerMemory = 5 << 18

// Compress makes Append compress chunks that get smaller, from now on: up to packers
// chunks at the same time, each in up to scratch bytes of memory. A chunk that does not
// fit there is stored as it is. Call it before the first Append.
func (h *Heap) Compress(packers int, scratch int64) error {
	ready := make(chan *packer, packers)
	for range packers {
		e, err := codec.NewEncoder(1, zstd.WithWindowSize(BlockSize), zstd.WithSingleSegment(true))
		if err != nil {
			return err
		}
		ready <- &packer{encoder: e, limit: int(scratch)}
	}
	h.packers = ready
	return nil
}

// packer compresses one chunk at a time.
type packer struct {
	encoder *zstd.Encoder
	limit   int
	scratch []byte
}

// pack returns the header and the body of a compressed chunk, valid until the
// next call, or nil when it is to be stored as it is.
func (p *packer) pack(name digest.Digest, data []byte) (*header, []byte) {
	planes := codec.ChoosePlanes(p.encoder, data)
	if planes == 0 && !codec.IsPromising(p.encoder, data, p.buffer(codec.SampleSize)) {
		return nil, nil
	}
	out := p.buffer(len(data))
	n := blocks(int64(len(data)))
	h := &header{digest: name, size: int64(len(data)), sums: make([]uint32, 0, n), ends: make([]int64, 0, n)}
	for rest := data; len(rest) > 0; {
		block := rest[:min(BlockSize, len(rest))]
		rest = rest[len(block):]
		begin := len(out)
		if cap(out)-begin < len(block)+packSlack {
			return nil, nil
		}
		if planes > 0 {
			out = codec.AppendPlanes(out, block, planes, p.encoder)
		} else {
			out = p.encoder.EncodeAll(block, out)
		}
		if len(out)-begin > codec.Worthwhile(len(block)) {
			out = append(out[:begin], block...)
		}
		h.sums = append(h.sums, checksum(out[begin:]))
		h.ends = append(h.ends, int64(len(out)))
	}
	if len(out) > codec.Worthwhile(len(data)) {
		return nil, nil
	}
	return h, out
}

// buffer returns scratch memory for a chunk of n bytes: a little, or all of it.
func (p *packer) buffer(n int) []byte {
	need := n + packSlack
	if need > BlockSize+packSlack {
		need = max(p.limit, BlockSize+packSlack)
	}
	if cap(p.scratch) < need {
		p.scratch = make([]byte, 0, need)
	}
	return p.scratch[:0]
}

// pieceSize is how much of a compressed record is read at a time: at least one
// block, since no block is longer when it is stored.
const pieceSize = 2 * BlockSize

// unpacker restores blocks. It may be used concurrently.
type unpacker struct {
	decoder func() (*zstd.Decoder, error)
	pieces  sync.Pool // of *[pieceSize]byte
}

func newUnpacker() *unpacker {
	return &unpacker{
		decoder: sync.OnceValues(func() (*zstd.Decoder, error) {
			return zstd.NewReader(nil, zstd.WithDecoderConcurrency(runtime.GOMAXPROCS(0)), zstd.WithDecoderLowmem(true),
				zstd.WithDecoderMaxMemory(BlockSize), zstd.WithDecodeAllCapLimit(true))
		}),
		pieces: sync.Pool{New: func() any { return new([pieceSize]byte) }},
	}
}

// block fills p, which has the block's size, from the stored block, and verifies its
// checksum. It may overwrite p's spare capacity, but takes no memory, however long the frame
// claims to be.
func (u *unpacker) block(h *header, i int, p, stored []byte) error {
	if err := h.checkBlock(i, stored); err != nil {
		return err
	}
	if len(stored) == len(p) { // it did not get smaller
		copy(p, stored)
		return nil
	}
	d, err := u.decoder()
	if err != nil {
		return err
	}
	if codec.IsPlanes(stored) {
		if rest, err := codec.DecodePlanes(p, stored, d); err != nil || len(rest) > 0 {
			return fmt.Errorf("%w: block %d: %w", ErrCorrupt, i, codec.ErrMalformedPlanes)
		}
		return nil
	}
	// With room after the block the decoder copies in wide steps, which is worth a detour.
	const slack = 64
	target := p
	if cap(p) < len(p)+slack {
		scratch := u.pieces.Get().(*[pieceSize]byte)
		defer u.pieces.Put(scratch)
		target = scratch[:]
	}
	out, err := d.DecodeAll(stored, target[:0:len(p)+slack])
	if err != nil {
		return fmt.Errorf("%w: block %d: %w", ErrCorrupt, i, err)
	}
	if len(out) != len(p) {
		return fmt.Errorf("%w: block %d: decompresses to %d bytes, want %d", ErrCorrupt, i, len(out), len(p))
	}
	copy(p, out) // free if it is in place
	return nil
}

// walkPacked reads the blocks of a compressed or short record in order. The
// header is handed to check first. Each block is restored into what into returns,
// and then handed to use.
func (h *Heap) walkPacked(loc Location, check func(*header) error, into func(i int, size int64) []byte, use func(block []byte) error) error {
	buffer := h.unpacker.pieces.Get().(*[pieceSize]byte)
	defer h.unpacker.pieces.Put(buffer)
	piece, from := buffer[:min(pieceSize, loc.Stored)], int64(0)
	head, err := h.readHeader(loc, piece)
	if err != nil {
		return err
	}
	if err := check(head); err != nil {
		return at(loc, err)
	}
	for i := range head.sums {
		begin, end := head.blockRange(i)
		if end-from > int64(len(piece)) {
			piece, from = buffer[:min(pieceSize, loc.Stored-begin)], begin
			if err := h.readFull(piece, loc.body()+from); err != nil {
				return at(loc, cutOff(err))
			}
		}
		block := into(i, head.blockSize(i))
		err := h.unpacker.block(head, i, block, piece[begin-from:end-from])
		if err == nil {
			err = use(block)
		}
		if err != nil {
			return at(loc, err)
		}
	}
	return nil
}

// hash returns the digest of the chunk in a record's body.
func (u *unpacker) hash(h *header, body []byte) (digest.Digest, error) {
	if h.chunk != nil { // reading a short record has computed it
		return h.digest, nil
	}
	if h.ends == nil {
		for i := range h.sums {
			begin, end := h.blockRange(i)
			if err := h.checkBlock(i, body[begin:end]); err != nil {
				return digest.Digest{}, err
			}
		}
		return sha256.Sum256(body), nil
	}
	sum := sha256.New()
	buffer := u.pieces.Get().(*[pieceSize]byte)
	defer u.pieces.Put(buffer)
	for i := range h.sums {
		begin, end := h.blockRange(i)
		block := buffer[:h.blockSize(i)]
		if err := u.block(h, i, block, body[begin:end]); err != nil {
			return digest.Digest{}, err
		}
		sum.Write(block)
	}
	return digest.Digest(sum.Sum(nil)), nil
}
