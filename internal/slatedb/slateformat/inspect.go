package slateformat

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	flatbuffers "github.com/google/flatbuffers/go"

	"github.com/stardustdb/stardust/internal/slatedb/fb"
	"github.com/stardustdb/stardust/internal/slatedb/fbverify"
	"github.com/stardustdb/stardust/mirror"
	"github.com/stardustdb/stardust/objectstore"
)

// An SST of format 1 or 2 is a row of sections, each of which ends with the CRC-32 of its other bytes:
//
//	data blocks | filter | index | stats | info | offset of info (8 bytes) | format (2 bytes)
//
// Numbers are big-endian. The info says where filter, index and stats are, and the index where the
// blocks are. Filter and stats may be absent, and a block may be followed by zeros. A section is
// compressed and encrypted before it is summed, so only the index needs to be decoded.

const (
	sstTrailer    = 10 // bytes
	lastSSTFormat = 2
	// maxSection bounds an info or an index that is read, also after its decompression, in bytes.
	// The index of an SST of several GiB fits.
	maxSection    = 64 << 20
	inspectBuffer = 256 << 10
)

// errUnknownSST says that an SST cannot be checked: its format is newer, or its index encrypted.
var errUnknownSST = fmt.Errorf("the layout of the SST is not known: %w", errors.ErrUnsupported)

// Inspector is the mirror.Inspector of SSTs. It checks the checksums that SlateDB has written into
// them. The zero value is ready, and may be used concurrently.
type Inspector struct{}

var _ mirror.Inspector = Inspector{}

// Knows implements mirror.Inspector: it reports whether a path is that of a compacted SST.
func (Inspector) Knows(path objectstore.Path) bool {
	name, ok := ParseName(path)
	return ok && name.Kind == KindCompacted
}

// Inspect implements mirror.Inspector. It accepts hostile bytes.
func (Inspector) Inspect(content io.ReaderAt, size int64) error {
	sections, err := findSections(content, size)
	if err != nil {
		return err
	}
	r := bufio.NewReaderSize(io.NewSectionReader(content, 0, size), int(min(size, inspectBuffer)))
	for i, s := range sections[:len(sections)-1] {
		if err := checkSection(r, s, sections[i+1].offset); err != nil {
			return err
		}
	}
	return nil
}

// section is where a section lies, with its checksum.
type section struct{ offset, length uint64 }

func (s section) end() uint64 { return s.offset + s.length }

func (s section) damaged() error {
	return fmt.Errorf("the %d bytes at offset %d of the SST fail their checksum", s.length, s.offset)
}

// findSections returns the sections of an SST in order. The last is the info, which it has checked.
func findSections(content io.ReaderAt, size int64) ([]section, error) {
	if size < sstTrailer {
		return nil, errUnknownSST
	}
	var trailer [sstTrailer]byte
	if err := readFullAt(content, trailer[:], size-sstTrailer); err != nil {
		return nil, err
	}
	offset, format := binary.BigEndian.Uint64(trailer[:]), binary.BigEndian.Uint16(trailer[8:])
	if format < originalSSTFormat || format > lastSSTFormat {
		return nil, errUnknownSST
	}
	end := uint64(size - sstTrailer)
	if offset > end {
		return nil, fmt.Errorf("the SST has %d bytes, and says that its info begins at %d", size, offset)
	}
	footer, compression, err := readInfo(content, section{offset, end - offset})
	if err != nil {
		return nil, err
	}
	sections, err := readIndex(content, footer, compression)
	if err != nil {
		return nil, err
	}
	return append(sections, slices.DeleteFunc(footer[:], func(s section) bool { return s.length == 0 })...), nil
}

// sstFooter has the filter, the index, the stats and the info.
type sstFooter [4]section

// readInfo returns the footer that an SST's info describes.
func readInfo(content io.ReaderAt, at section) (footer sstFooter, _ Compression, _ error) {
	data, err := readSection(content, at)
	if err != nil {
		return footer, 0, err
	}
	if fbverify.Verify(data, infoSchema()) != nil {
		return footer, 0, errUnknownSST
	}
	info := fb.GetRootAsSsTableInfo(data, 0)
	const statsOffset, statsLen = 8, 9 // fields without accessors
	table := info.Table()
	footer = sstFooter{
		{info.FilterOffset(), info.FilterLen()},
		{info.IndexOffset(), info.IndexLen()},
		{table.GetUint64Slot(slotOf(statsOffset), 0), table.GetUint64Slot(slotOf(statsLen), 0)},
		at,
	}
	for i := len(footer) - 2; i >= 0; i-- {
		s, next := &footer[i], footer[i+1].offset
		if s.length == 0 {
			s.offset = next
		}
		if s.length > next || s.offset != next-s.length {
			return footer, 0, errUnknownSST
		}
	}
	return footer, Compression(info.CompressionFormat()), nil
}

// readIndex returns the data blocks that an SST's index lists.
func readIndex(content io.ReaderAt, footer sstFooter, compression Compression) ([]section, error) {
	data, err := readSection(content, footer[1])
	if err != nil {
		return nil, err
	}
	data, err = compression.decode(data)
	if err != nil || fbverify.Verify(data, indexSchema()) != nil {
		return nil, errUnknownSST
	}
	const blockMeta, blockOffset, encodedLen = 0, 0, 2 // fields
	index := flatbuffers.Table{Bytes: data, Pos: flatbuffers.GetUOffsetT(data)}
	field := flatbuffers.UOffsetT(index.Offset(slotOf(blockMeta)))
	blocks := make([]section, index.VectorLen(field))
	next := footer[0].offset
	for i := range slices.Backward(blocks) {
		meta := flatbuffers.Table{Bytes: data, Pos: index.Indirect(index.Vector(field) + flatbuffers.UOffsetT(4*i))}
		block := section{meta.GetUint64Slot(slotOf(blockOffset), 0), uint64(meta.GetUint32Slot(slotOf(encodedLen), 0))}
		if block.offset >= next || block.length > next-block.offset {
			return nil, errUnknownSST
		}
		if block.length == 0 { // it has no padding
			block.length = next - block.offset
		}
		blocks[i], next = block, block.offset
	}
	if next != 0 {
		return nil, errUnknownSST
	}
	return blocks, nil
}

// slotOf returns where a table's vtable has the field with an id.
func slotOf(id flatbuffers.VOffsetT) flatbuffers.VOffsetT { return 4 + 2*id }

// readSection returns the checked bytes of a section, without its checksum.
func readSection(content io.ReaderAt, s section) ([]byte, error) {
	if s.length < crc32.Size {
		return nil, s.damaged()
	}
	if s.length > maxSection {
		return nil, errUnknownSST
	}
	data := make([]byte, s.length)
	if err := readFullAt(content, data, int64(s.offset)); err != nil {
		return nil, err
	}
	data, sum := data[:len(data)-crc32.Size], data[len(data)-crc32.Size:]
	if crc32.ChecksumIEEE(data) != binary.BigEndian.Uint32(sum) {
		return nil, s.damaged()
	}
	return data, nil
}

func readFullAt(content io.ReaderAt, p []byte, at int64) error {
	_, err := io.ReadFull(io.NewSectionReader(content, at, int64(len(p))), p)
	return err
}

// checkSection reads a section and the zeros after it, up to the next one.
func checkSection(r *bufio.Reader, s section, next uint64) error {
	if s.length < crc32.Size {
		return s.damaged()
	}
	var sum, stored uint32
	padded := true
	err := errors.Join(
		consume(r, s.length-crc32.Size, func(p []byte) { sum = crc32.Update(sum, crc32.IEEETable, p) }),
		consume(r, crc32.Size, func(p []byte) {
			for _, b := range p {
				stored = stored<<8 | uint32(b)
			}
		}),
		consume(r, next-s.end(), func(p []byte) { padded = padded && slices.Max(p) == 0 }),
	)
	if err == nil && (sum != stored || !padded) {
		return s.damaged()
	}
	return err
}

// consume shows the next n bytes of r to a function, in pieces that are not empty.
func consume(r *bufio.Reader, n uint64, see func([]byte)) error {
	for n > 0 {
		if _, err := r.Peek(1); err != nil {
			return err
		}
		p, _ := r.Peek(int(min(n, uint64(r.Buffered())))) // they are buffered
		see(p)
		_, _ = r.Discard(len(p))
		n -= uint64(len(p))
	}
	return nil
}
