package codec

import (
	"encoding/binary"
	"errors"
	"math"
	"sync"

	"github.com/klauspost/compress/huff0"
	"github.com/klauspost/compress/zstd"
)

// Byte planes compress arrays of numbers, whatever file holds them.
//
// The problem: of a floating-point number, only the byte with the exponent is predictable. Zstandard codes all bytes with one
// table, and so gains little on a model's weights.
//
// So a block is divided into 2, 4 or 8 planes by each byte's offset, and each plane gets its own code. A block that begins
// within a number merely has its planes in another order. One sample decides the number of planes for a whole chunk.
//
// docs/design/formats.md has the format.

// BlockSize is the most bytes that are coded in planes together.
const BlockSize = 64 << 10

const (
	// lanes is the most planes. Bytes are regrouped in squares of lanes by lanes.
	lanes, squareSize = 8, 8 * 8
	// planesSampleSize is the size in bytes of a chunk's sample. A chunk of less than twice that gets no planes.
	planesSampleSize = 16 << 10
	// noiseTestSize is how many bytes of a plane tell whether it is worth coding.
	noiseTestSize = 1 << 10
)

// How a plane is stored.
const (
	planeRaw = iota
	planeHuffman
	planeZstd
)

// ErrMalformedPlanes means that stored bytes are not the planes of a block of the expected size.
var ErrMalformedPlanes = errors.New("malformed byte planes")

// planesMemory is what one goroutine needs to code a block.
type planesMemory struct {
	planes         [BlockSize]byte
	frame          []byte
	writer, reader huff0.Scratch
}

var planesMemoryPool = sync.Pool{New: func() any { return new(planesMemory) }}

// ChoosePlanes returns the number of planes in which a chunk gets smaller than with e alone, or zero if there is none.
func ChoosePlanes(e *zstd.Encoder, chunk []byte) (count int) {
	if len(chunk) < 2*planesSampleSize {
		return 0
	}
	sample := chunk[(len(chunk)-planesSampleSize)/2:][:planesSampleSize]
	var seen [lanes][256]uint16
	for i, b := range sample {
		seen[i%lanes][b]++
	}
	least := min(entropy(&seen, 1), planesSampleSize)
	for more := 2; more <= lanes; more *= 2 {
		if size := entropy(&seen, more); size < least*49/50 { // more planes are slower, and always seem a little smaller
			count, least = more, size
		}
	}
	if count == 0 || least > Worthwhile(planesSampleSize) {
		return 0
	}
	m := planesMemoryPool.Get().(*planesMemory)
	defer planesMemoryPool.Put(m)
	if m.frame = e.EncodeAll(sample, m.frame[:0]); len(m.frame) < least*51/50 {
		return 0 // the sample has repetitions, which planes would break up
	}
	return count
}

// entropy estimates the bytes that a sample takes in so many planes, given how often each value occurs in each lane.
func entropy(seen *[lanes][256]uint16, planes int) int {
	bits := 0.0
	for plane := range planes {
		total, values := float64(planesSampleSize/planes), 0
		bits += total * math.Log2(total)
		for value := range 256 {
			n := 0
			for lane := plane; lane < lanes; lane += planes {
				n += int(seen[lane][value])
			}
			if n > 0 {
				bits, values = bits-timesLog2()[n], values+1
			}
		}
		bits += float64(values) / (2 * math.Ln2) // Miller and Madow's correction for a small sample
	}
	return int(bits / 8)
}

// timesLog2 returns n·log₂ n for each count of a sample.
var timesLog2 = sync.OnceValue(func() *[planesSampleSize + 1]float64 {
	table := new([planesSampleSize + 1]float64)
	for n := 1; n < len(table); n++ {
		table[n] = float64(n) * math.Log2(float64(n))
	}
	return table
})

// AppendPlanes appends a block of at most BlockSize bytes in count planes. That takes at most 40 bytes more than the block.
func AppendPlanes(out, block []byte, count int, e *zstd.Encoder) []byte {
	m := planesMemoryPool.Get().(*planesMemory)
	defer planesMemoryPool.Put(m)
	regrouped := len(block) / squareSize * squareSize
	split(m.planes[:regrouped], block)
	out = append(out, byte(count))
	for i, size := 0, regrouped/count; i < count; i++ {
		mode, coded := m.encode(m.planes[i*size:][:size], e)
		out = append(binary.AppendUvarint(append(out, mode), uint64(len(coded))), coded...)
	}
	return append(out, block[regrouped:]...)
}

// encode returns the best form of a plane, which is valid until the next call.
func (m *planesMemory) encode(plane []byte, e *zstd.Encoder) (mode byte, coded []byte) {
	if len(plane) == 0 || isNoise(plane[:min(len(plane), noiseTestSize)]) {
		return planeRaw, plane
	}
	m.writer.Reuse, m.writer.WantLogLess = huff0.ReusePolicyNone, 5
	coded, _, err := huff0.Compress4X(plane, &m.writer)
	// A Huffman code has at least one bit for each byte.
	if errors.Is(err, huff0.ErrUseRLE) || err == nil && len(coded) < len(plane)/6 {
		if m.frame = e.EncodeAll(plane, m.frame[:0]); len(m.frame) < len(plane) && (err != nil || len(m.frame) < len(coded)) {
			return planeZstd, m.frame
		}
	}
	if err != nil {
		return planeRaw, plane
	}
	return planeHuffman, coded
}

// IsPlanes reports whether stored bytes begin with planes, as opposed to a Zstandard frame.
func IsPlanes(stored []byte) bool {
	return len(stored) > 0 && (stored[0] == 2 || stored[0] == 4 || stored[0] == lanes)
}

// DecodePlanes fills block from the planes at the start of stored, and returns what follows them.
func DecodePlanes(block, stored []byte, d *zstd.Decoder) (rest []byte, _ error) {
	if !IsPlanes(stored) || len(block) > BlockSize {
		return nil, ErrMalformedPlanes
	}
	m := planesMemoryPool.Get().(*planesMemory)
	defer planesMemoryPool.Put(m)
	regrouped, count, rest := len(block)/squareSize*squareSize, int(stored[0]), stored[1:]
	for i, size := 0, regrouped/count; i < count; i++ {
		length, n := binary.Uvarint(rest[min(1, len(rest)):])
		if n <= 0 || length > uint64(len(rest)-1-n) || !m.decode(m.planes[i*size:][:size:size], rest[0], rest[1+n:][:length], d) {
			return nil, ErrMalformedPlanes
		}
		rest = rest[1+n+int(length):]
	}
	if len(rest) < len(block)-regrouped {
		return nil, ErrMalformedPlanes
	}
	join(block, m.planes[:regrouped])
	return rest[copy(block[regrouped:], rest):], nil
}

// decode fills plane, and reports whether coded had just so many bytes.
func (m *planesMemory) decode(plane []byte, mode byte, coded []byte, d *zstd.Decoder) bool {
	var err error
	switch mode {
	case planeRaw:
	case planeHuffman:
		if _, coded, err = huff0.ReadTable(coded, &m.reader); err == nil {
			coded, err = m.reader.Decoder().Decompress4X(plane[:0], coded)
		}
	case planeZstd:
		coded, err = d.DecodeAll(coded, plane[:0])
	default:
		return false
	}
	return err == nil && len(coded) == len(plane) && copy(plane, coded) == len(plane) // the copy is free if it is in place
}
