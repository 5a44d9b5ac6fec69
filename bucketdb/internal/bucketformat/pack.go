package bucketformat

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

const (
	packMagic = "SDp\x01"
	// trailer is the footer's size, its CRC32C and the magic.
	trailer = 4 + 4 + len(packMagic)
)

// Pack is an object of chunks' bytes under construction. Its footer names them,
// so that all chunks can be found again by the packs alone.
type Pack struct {
	bytes  []byte
	footer []byte
	count  uint64
}

// Len returns how many bytes the pack has so far.
func (p *Pack) Len() int { return len(p.bytes) }

// Grow makes room for n more bytes.
func (p *Pack) Grow(n int) { p.bytes = slices.Grow(p.bytes, n) }

// Add appends a chunk and returns its place. The caller sets the pack index.
func (p *Pack) Add(d digest.Digest, data []byte, c *Compressor) Location {
	if len(p.bytes) == 0 {
		p.bytes = append(p.bytes, packMagic...)
	}
	place := Location{Offset: int64(len(p.bytes)), Codec: Zstd}
	p.bytes = c.append(p.bytes, data)
	// Data that barely compresses is stored as it is, which makes reads cheaper.
	if place.Stored = int64(len(p.bytes)) - place.Offset; place.Stored > int64(len(data))*15/16 {
		p.bytes = append(p.bytes[:place.Offset], data...)
		place.Stored, place.Codec = int64(len(data)), Raw
	}
	return p.list(d, int64(len(data)), place)
}

// PackSize returns the size in bytes of a pack of these chunks, in this order.
func PackSize(chunks []Chunk) int64 {
	offset := int64(len(packMagic))
	var numbers []byte
	footer := len(appendNumbers(numbers, int64(len(chunks))))
	for i := range chunks {
		numbers = appendNumbers(numbers[:0], chunks[i].Size, offset, chunks[i].Stored)
		footer += len(numbers) + len(digest.Digest{}) + 1 + 4
		offset += chunks[i].Stored
	}
	return offset + int64(footer+trailer)
}

// Repack makes a pack of chunks as other packs store them, and returns their places in it. fill
// copies each chunk's stored bytes to the slice with its index.
func Repack(chunks []Chunk, fill func(stored [][]byte) error) (object []byte, places []Location, err error) {
	p := Pack{bytes: append(make([]byte, 0, PackSize(chunks)), packMagic...)}
	stored := make([][]byte, len(chunks))
	places = make([]Location, len(chunks))
	for i := range chunks {
		places[i] = Location{Offset: int64(len(p.bytes)), Stored: chunks[i].Stored, Codec: chunks[i].Codec}
		p.bytes = p.bytes[:places[i].Offset+places[i].Stored]
		stored[i] = p.bytes[places[i].Offset:]
	}
	if err := fill(stored); err != nil {
		return nil, nil, err
	}
	for i := range chunks {
		p.list(chunks[i].Digest, chunks[i].Size, places[i])
	}
	return p.Finish(), places, nil
}

// list adds a chunk that is in place to the footer.
func (p *Pack) list(d digest.Digest, size int64, place Location) Location {
	p.count++
	p.footer = append(p.footer, d[:]...)
	p.footer = binary.AppendUvarint(p.footer, uint64(size))
	p.footer = binary.AppendUvarint(p.footer, uint64(place.Offset))
	p.footer = binary.AppendUvarint(p.footer, uint64(place.Stored))
	p.footer = append(p.footer, byte(place.Codec))
	p.footer = binary.LittleEndian.AppendUint32(p.footer, crc(p.bytes[place.Offset:][:place.Stored]))
	return place
}

// Finish returns the pack's bytes.
func (p *Pack) Finish() []byte {
	footer := append(binary.AppendUvarint(nil, p.count), p.footer...)
	out := append(p.bytes, footer...)
	out = binary.LittleEndian.AppendUint32(out, uint32(len(footer)))
	out = binary.LittleEndian.AppendUint32(out, crc(footer))
	return append(out, packMagic...)
}

func crc(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

// Listed is a chunk that a pack's footer names.
type Listed struct {
	Digest   digest.Digest
	Size     int64
	Location Location // Pack is zero
	CRC      uint32
}

// DecodePack lists the chunks in a pack and verifies their stored bytes against their
// checksums. Digests are checked when the chunks are opened.
func DecodePack(b []byte) ([]Listed, error) {
	if len(b) < len(packMagic)+trailer || string(b[:3]) != packMagic[:3] {
		return nil, corrupt("no pack")
	}
	if b[3] != packMagic[3] {
		return nil, ErrNewer
	}
	end := b[len(b)-trailer:]
	size := int64(binary.LittleEndian.Uint32(end))
	at := int64(len(b)-trailer) - size
	if string(end[8:]) != packMagic || at < int64(len(packMagic)) {
		return nil, corrupt("its end is missing")
	}
	footer := b[at : len(b)-trailer]
	if crc(footer) != binary.LittleEndian.Uint32(end[4:]) {
		return nil, corrupt("its footer does not match its checksum")
	}
	d := decoder{rest: footer}
	n := d.count()
	if n == 0 || n > len(footer)/40 {
		return nil, corrupt("malformed footer")
	}
	out := make([]Listed, 0, n)
	next := int64(len(packMagic))
	for i := 0; i < n && !d.bad; i++ {
		var l Listed
		d.digest(&l.Digest)
		l.Size, l.Location.Offset, l.Location.Stored = d.positive(), d.positive(), d.positive()
		l.Location.Codec = Codec(d.byte())
		l.CRC = binary.LittleEndian.Uint32(d.take(4))
		if d.bad || l.Location.Offset != next || l.Location.Stored > at-next || l.Location.Codec >= codecs {
			return nil, corrupt("malformed footer")
		}
		next += l.Location.Stored
		if crc(b[l.Location.Offset:next]) != l.CRC {
			return nil, corrupt("chunk %v does not match its checksum", l.Digest)
		}
		out = append(out, l)
	}
	if d.bad || len(d.rest) > 0 || next != at {
		return nil, corrupt("malformed footer")
	}
	return out, nil
}

// Compressor compresses and restores chunks. It may be used concurrently.
type Compressor struct {
	encoder *zstd.Encoder
	decoder *zstd.Decoder
}

// NewCompressor returns a new Compressor. The caller closes it.
func NewCompressor() (*Compressor, error) {
	e, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(false))
	if err != nil {
		return nil, err
	}
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(2*chunk.Max))
	return &Compressor{e, d}, err
}

// Close frees what it holds.
func (c *Compressor) Close() {
	_ = c.encoder.Close() // it was used for whole chunks only
	c.decoder.Close()
}

func (c *Compressor) append(to, data []byte) []byte { return c.encoder.EncodeAll(data, to) }

// Open decodes a chunk's stored bytes. The result is either the stored slice itself or,
// if there is room, a slice of to.
func (c *Compressor) Open(to, stored []byte, codec Codec, size int64) ([]byte, error) {
	switch codec {
	case Raw:
		to = stored
	case Zstd:
		var err error
		if to, err = c.decoder.DecodeAll(stored, to[:0]); err != nil {
			return nil, corrupt("compressed chunk: %v", err)
		}
	default:
		return nil, ErrNewer
	}
	if int64(len(to)) != size {
		return nil, corrupt("a chunk of %d bytes, want %d", len(to), size)
	}
	return to, nil
}
