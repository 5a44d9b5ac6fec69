package bucketformat

import (
	"bytes"
	"encoding/binary"

	"github.com/stardustdb/stardust/internal/storage/digest"
)

// An image holds the pages of a replica's tables after some batch. It is the magic, the blocks, a list with the length and the
// digest of each block, and a footer. A block is a Zstandard frame of ImageBlockSize bytes of pages, or fewer in the last.

const (
	// ImageMagic begins and ends an image.
	ImageMagic = "SDs\x03"
	// ImageBlockSize is how many bytes of pages a block has.
	ImageBlockSize = 1 << 20

	imageEntrySize  = 4 + len(digest.Digest{})
	imageFieldsSize = len(Identity{}) + 8 + len(digest.Digest{}) + 8
	// ImageFooterSize is the size in bytes of the footer: its fields, the digest of the list and the fields, and the magic.
	ImageFooterSize = int64(imageFieldsSize + len(digest.Digest{}) + len(ImageMagic))
)

// Image describes an image.
type Image struct {
	Identity Identity
	Number   int64         // of the batch
	Batch    digest.Digest // of the batch
	Size     int64         // of the pages, in bytes
	Blocks   []ImageBlock
}

// ImageBlock describes one block as it is stored.
type ImageBlock struct {
	Offset, Size int64
	Sum          digest.Digest
}

// EncodeEnd returns the list and the footer.
func (m *Image) EncodeEnd() (out []byte) {
	for _, block := range m.Blocks {
		out = append(binary.LittleEndian.AppendUint32(out, uint32(block.Size)), block.Sum[:]...)
	}
	out = appendInt(append(appendInt(append(out, m.Identity[:]...), m.Number), m.Batch[:]...), m.Size)
	sum := digest.Of(out)
	return append(append(out, sum[:]...), ImageMagic...)
}

// ImageEndSize returns the size in bytes of the list and the footer, given some last bytes of an image that has objectSize
// bytes. The error wraps ErrCorrupt.
func ImageEndSize(last []byte, objectSize int64) (int64, error) {
	if int64(len(last)) < ImageFooterSize || !bytes.HasSuffix(last, []byte(ImageMagic)) {
		return 0, corruptErrorf("its end is missing")
	}
	footer := last[int64(len(last))-ImageFooterSize:]
	pageBytes := binary.LittleEndian.Uint64(footer[imageFieldsSize-8:])
	size := int64((pageBytes-1)/ImageBlockSize+1)*int64(imageEntrySize) + ImageFooterSize
	if pageBytes == 0 || size > objectSize {
		return 0, corruptErrorf("malformed footer")
	}
	return size, nil
}

// DecodeImage decodes the list and the footer at the end of last, as for [ImageEndSize].
func DecodeImage(last []byte, objectSize int64) (*Image, error) {
	size, err := ImageEndSize(last, objectSize)
	if err != nil {
		return nil, err
	}
	if size > int64(len(last)) {
		return nil, corruptErrorf("its list of blocks is missing")
	}
	end := last[int64(len(last))-size : len(last)-len(ImageMagic)]
	summed := end[:len(end)-len(digest.Digest{})]
	if digest.Of(summed) != digest.Digest(end[len(summed):]) {
		return nil, corruptErrorf("its footer does not match its checksum")
	}
	m, d, offset := new(Image), decoder{remaining: summed}, int64(len(ImageMagic))
	for len(d.remaining) > imageFieldsSize {
		block := ImageBlock{Offset: offset, Size: int64(binary.LittleEndian.Uint32(d.take(4)))}
		d.digest(&block.Sum)
		if block.Size > 2*ImageBlockSize {
			return nil, corruptErrorf("malformed list of blocks")
		}
		m.Blocks, offset = append(m.Blocks, block), offset+block.Size
	}
	copy(m.Identity[:], d.take(len(m.Identity)))
	m.Number = d.int()
	d.digest(&m.Batch)
	m.Size = d.int()
	if d.failed || offset+size != objectSize {
		return nil, corruptErrorf("malformed footer")
	}
	return m, nil
}
