package bucketformat

import (
	"encoding/binary"
	"hash/crc32"
	"runtime"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/stardustdb/stardust/internal/storage/chunk"
	"github.com/stardustdb/stardust/internal/storage/codec"
	"github.com/stardustdb/stardust/internal/storage/digest"
)

const (
	packMagic = "SDp\x01"
	// FirstChunkOffset is where the chunks of a pack begin. They follow each other without gaps.
	FirstChunkOffset = int64(len(packMagic))
	// packTrailerSize is the size in bytes of a pack's end: the footer's length, the footer's CRC32C, and the
	// magic.
	packTrailerSize = 4 + 4 + len(packMagic)
)

// PackBuilder builds a pack: an object that holds the bytes of many chunks. The pack's footer lists the chunks, so
// that they can be found even if the log is lost.
type PackBuilder struct {
	bytes  []byte
	footer []byte
	count  uint64
	taken  int64 // how many of the pack's first bytes are no longer in bytes
}

// NewPackBuilder returns an empty PackBuilder that works in the capacity of buffer. The zero value is empty too.
func NewPackBuilder(buffer []byte) *PackBuilder { return &PackBuilder{bytes: buffer[:0]} }

// Take returns the bytes that were added since the last call, which are valid until the next Add or Finish. Finish then
// returns only the rest of the pack.
func (p *PackBuilder) Take() []byte {
	added := p.bytes
	p.bytes, p.taken = added[:0], p.taken+int64(len(added))
	return added
}

// Len returns how many bytes the pack has so far.
func (p *PackBuilder) Len() int { return len(p.bytes) }

// Grow increases the buffer's capacity, so that n more bytes fit without another allocation.
func (p *PackBuilder) Grow(n int) { p.bytes = slices.Grow(p.bytes, n) }

// Add appends a chunk to the pack and returns its location. The caller sets Location.Pack.
func (p *PackBuilder) Add(d digest.Digest, data []byte, c *Compressor) Location {
	if p.count == 0 {
		p.bytes = append(p.bytes, packMagic...)
	}
	location := Location{Offset: p.taken + int64(len(p.bytes))}
	p.bytes, location.Codec = c.appendChunk(p.bytes, data)
	location.StoredSize = p.taken + int64(len(p.bytes)) - location.Offset
	return p.addToFooter(d, int64(len(data)), location)
}

// PackSize returns the size in bytes of a pack of these chunks, in this order.
func PackSize(chunks []Chunk) int64 {
	offset := int64(len(packMagic))
	var numbers []byte
	footer := len(appendUvarints(numbers, int64(len(chunks))))
	for i := range chunks {
		numbers = appendUvarints(numbers[:0], chunks[i].Size, offset, chunks[i].StoredSize)
		footer += len(numbers) + len(digest.Digest{}) + 1 + 4
		offset += chunks[i].StoredSize
	}
	return offset + int64(footer+packTrailerSize)
}

// Repack builds a pack from chunks of other packs without recompressing them, and returns their new locations. fill
// must copy the stored bytes of chunks[i] into stored[i].
func Repack(chunks []Chunk, fill func(stored [][]byte) error) (object []byte, locations []Location, err error) {
	p := PackBuilder{bytes: append(make([]byte, 0, PackSize(chunks)), packMagic...)}
	stored := make([][]byte, len(chunks))
	locations = make([]Location, len(chunks))
	for i := range chunks {
		locations[i] = Location{Offset: int64(len(p.bytes)), StoredSize: chunks[i].StoredSize, Codec: chunks[i].Codec}
		p.bytes = p.bytes[:locations[i].Offset+locations[i].StoredSize]
		stored[i] = p.bytes[locations[i].Offset:]
	}
	if err := fill(stored); err != nil {
		return nil, nil, err
	}
	for i := range chunks {
		p.addToFooter(chunks[i].Digest, chunks[i].Size, locations[i])
	}
	return p.Finish(), locations, nil
}

// addToFooter lists in the footer a chunk whose bytes are already in the pack.
func (p *PackBuilder) addToFooter(d digest.Digest, size int64, location Location) Location {
	p.count++
	p.footer = append(p.footer, d[:]...)
	p.footer = binary.AppendUvarint(p.footer, uint64(size))
	p.footer = binary.AppendUvarint(p.footer, uint64(location.Offset))
	p.footer = binary.AppendUvarint(p.footer, uint64(location.StoredSize))
	p.footer = append(p.footer, byte(location.Codec))
	p.footer = binary.LittleEndian.AppendUint32(p.footer, crc(p.bytes[location.Offset-p.taken:][:location.StoredSize]))
	return location
}

// Finish appends the footer and the trailer, and returns the complete pack.
func (p *PackBuilder) Finish() []byte {
	footer := append(binary.AppendUvarint(nil, p.count), p.footer...)
	out := append(p.bytes, footer...)
	out = binary.LittleEndian.AppendUint32(out, uint32(len(footer)))
	out = binary.LittleEndian.AppendUint32(out, crc(footer))
	return append(out, packMagic...)
}

func crc(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

// FooterEntry describes one chunk in a pack's footer.
type FooterEntry struct {
	Digest   digest.Digest
	Size     int64
	Location Location // Location.Pack is always zero
	CRC      uint32
}

// DecodePack lists the chunks in a pack and verifies their stored bytes against their checksums. It does not verify
// their digests.
func DecodePack(b []byte) ([]FooterEntry, error) {
	if len(b) < len(packMagic)+packTrailerSize || string(b[:3]) != packMagic[:3] {
		return nil, corruptErrorf("no pack")
	}
	if b[3] != packMagic[3] {
		return nil, ErrNewer
	}
	end := b[len(b)-packTrailerSize:]
	size := int64(binary.LittleEndian.Uint32(end))
	at := int64(len(b)-packTrailerSize) - size
	if string(end[8:]) != packMagic || at < int64(len(packMagic)) {
		return nil, corruptErrorf("its end is missing")
	}
	footer := b[at : len(b)-packTrailerSize]
	if crc(footer) != binary.LittleEndian.Uint32(end[4:]) {
		return nil, corruptErrorf("its footer does not match its checksum")
	}
	d := decoder{remaining: footer}
	n := d.count()
	if n == 0 || n > len(footer)/40 {
		return nil, corruptErrorf("malformed footer")
	}
	out := make([]FooterEntry, 0, n)
	next := int64(len(packMagic))
	for i := 0; i < n && !d.failed; i++ {
		var l FooterEntry
		d.digest(&l.Digest)
		l.Size, l.Location.Offset, l.Location.StoredSize = d.positiveUvarint(), d.positiveUvarint(), d.positiveUvarint()
		l.Location.Codec = Codec(d.byte())
		l.CRC = binary.LittleEndian.Uint32(d.take(4))
		if d.failed || l.Location.Offset != next || l.Location.StoredSize > at-next || l.Location.Codec >= codecCount {
			return nil, corruptErrorf("malformed footer")
		}
		next += l.Location.StoredSize
		if crc(b[l.Location.Offset:next]) != l.CRC {
			return nil, corruptErrorf("chunk %v does not match its checksum", l.Digest)
		}
		out = append(out, l)
	}
	if d.failed || len(d.remaining) > 0 || next != at {
		return nil, corruptErrorf("malformed footer")
	}
	return out, nil
}

// maxEncoders is how many chunks a Compressor compresses at once. Each takes about as much memory as its chunk.
const maxEncoders = 4

// Compressor compresses and decompresses chunks. It may be used concurrently.
type Compressor struct {
	encoder *zstd.Encoder
	decoder *zstd.Decoder
	// UsesPlanes allows the codec Planes for the chunks that are added to packs. Set it before the first use.
	UsesPlanes bool
}

// NewCompressor returns a new Compressor. The caller closes it.
func NewCompressor() (*Compressor, error) {
	e, err := codec.NewEncoder(min(runtime.GOMAXPROCS(0), maxEncoders))
	if err != nil {
		return nil, err
	}
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecoderMaxMemory(2*chunk.Max))
	return &Compressor{encoder: e, decoder: d}, err
}

// Close releases the Zstandard encoder and decoder.
func (c *Compressor) Close() {
	_ = c.encoder.Close() // only EncodeAll was used, so there is nothing to flush
	c.decoder.Close()
}

// appendChunk appends the bytes that are stored for a chunk, and returns their codec.
func (c *Compressor) appendChunk(to, data []byte) ([]byte, Codec) {
	packed, as := c.appendCompressed(to, data)
	if as != Raw && len(packed)-len(to) <= codec.Worthwhile(len(data)) {
		return packed, as
	}
	return append(packed[:len(to)], data...), Raw
}

// appendCompressed appends a chunk in the codec that promises most. It appends nothing if that is Raw.
func (c *Compressor) appendCompressed(to, data []byte) ([]byte, Codec) {
	planes := 0
	if c.UsesPlanes {
		planes = codec.ChoosePlanes(c.encoder, data)
	}
	switch {
	case planes > 0:
		for block := range slices.Chunk(data, codec.BlockSize) {
			to = codec.AppendPlanes(to, block, planes, c.encoder)
		}
		return to, Planes
	case codec.IsPromising(c.encoder, data, to[len(to):]):
		return c.encoder.EncodeAll(data, to), Zstd
	}
	return to, Raw
}

func (c *Compressor) decodePlanes(to, stored []byte) (err error) {
	for block := range slices.Chunk(to, codec.BlockSize) {
		if stored, err = codec.DecodePlanes(block, stored, c.decoder); err != nil {
			return err
		}
	}
	if len(stored) > 0 {
		return codec.ErrMalformedPlanes
	}
	return nil
}

// Decompress decodes a chunk's stored bytes, which must yield size bytes. The result is stored itself if the chunk
// is uncompressed. Otherwise it reuses the capacity of to where possible.
func (c *Compressor) Decompress(to, stored []byte, storedAs Codec, size int64) ([]byte, error) {
	switch storedAs {
	case Raw:
		to = stored
	case Zstd:
		var err error
		if to, err = c.decoder.DecodeAll(stored, to[:0]); err != nil {
			return nil, corruptErrorf("compressed chunk: %v", err)
		}
	case Planes:
		to = slices.Grow(to[:0], int(min(size, chunk.Max)))[:min(size, chunk.Max)]
		if err := c.decodePlanes(to, stored); err != nil {
			return nil, corruptErrorf("compressed chunk: %v", err)
		}
	default:
		return nil, ErrNewer
	}
	if int64(len(to)) != size {
		return nil, corruptErrorf("a chunk of %d bytes, want %d", len(to), size)
	}
	return to, nil
}
