package local

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync"
	"sync/atomic"
)

// ErrNoChecksum says that a copy has no checksums to verify it by.
var ErrNoChecksum = errors.New("no checksums are known")

// ErrChanged says that a temporary file does not have the bytes that were written to it.
var ErrChanged = errors.New("the disk gives other bytes than were written")

// maxFineBlocks bounds the blocks that have piece checksums in memory: at 72 bytes each, they
// take up to 72 MiB, for 64 GiB that are read often. They come from the .sums file, or else
// from a block that was checked whole.
const maxFineBlocks = 1 << 20

// BlockTable is what the open files of one local copy know about its blocks.
type BlockTable struct {
	load   sync.Once
	sums   []uint32 // of the blocks; nil when not known
	err    error    // why not
	fine   []atomic.Pointer[pieceSums]
	budget *atomic.Int64
	made   atomic.Int64

	sumsFile  string // full name; empty if there is none
	lacksSums atomic.Bool
}

// fill sets the sums, once for all who open the copy at the same time.
func (t *BlockTable) fill(sumsFile string, sums func() ([]uint32, error)) {
	t.load.Do(func() {
		t.sums, t.err = sums()
		t.sumsFile = sumsFile
		t.fine = make([]atomic.Pointer[pieceSums], len(t.sums))
	})
}

// drop gives the table's share of the budget back, when no file uses it.
func (t *BlockTable) drop() {
	t.budget.Add(-t.made.Swap(0))
}

// refine keeps the checksums of the pieces of a block that was checked.
func (t *BlockTable) refine(block int64, data []byte) {
	if t.budget.Load() >= maxFineBlocks {
		return
	}
	var fine pieceSums
	table := Castagnoli()
	for i := 0; len(data) > 0; i++ {
		n := min(PieceSize, len(data))
		fine[i] = crc32.Checksum(data[:n], table)
		data = data[n:]
	}
	t.keep(block, &fine)
}

func (t *BlockTable) keep(block int64, fine *pieceSums) {
	if t.fine[block].CompareAndSwap(nil, fine) {
		t.budget.Add(1)
		t.made.Add(1)
	}
}

// ReadChecked fills p from a block of an open copy, beginning at the block's
// byte from, and checks every byte that it returns: against the block's
// checksum, or for a small read that of the pieces, once they are known. An
// error means that the copy is damaged.
func (o *OpenFiles) ReadChecked(f *OpenFile, p []byte, block, from int64) error {
	t := f.table
	if block >= int64(len(t.sums)) {
		return ErrNoChecksum
	}
	begin := block * BlockSize
	length := min(BlockSize, f.Entry.Size-begin)
	lo, hi := int64(0), length
	var fine *pieceSums // nil for a whole block: one sum is cheaper than many
	if int64(len(p)) < length {
		if t.fine[block].Load() == nil {
			o.loadPieces(t, block)
		}
		fine = t.fine[block].Load()
	}
	if fine != nil {
		lo = from &^ (PieceSize - 1)
		hi = min((from+int64(len(p))+PieceSize-1)&^(PieceSize-1), length)
	}
	data := p
	if hi-lo > int64(len(p)) {
		buffer := o.Buffer()
		defer o.Buffers.Put(buffer)
		data = (*buffer)[:hi-lo]
	}
	if n, err := f.File.ReadAt(data, begin+lo); n < len(data) {
		if err == nil || errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return err
	}
	if fine == nil {
		if crc := crc32.Checksum(data, Castagnoli()); crc != t.sums[block] {
			return fmt.Errorf("block %d has CRC32C %08x, not %08x", block, crc, t.sums[block])
		}
		if int64(len(p)) < length {
			t.refine(block, data)
		}
	} else if err := fine.check(data, lo); err != nil {
		return fmt.Errorf("block %d: %w", block, err)
	}
	if hi-lo > int64(len(p)) {
		copy(p, data[from-lo:])
	}
	return nil
}

// ReadWhole fills p with whole blocks of an open copy from a block on, with one read of
// the file, and checks each. It returns how many of p's bytes belong to complete, valid
// blocks, up to the first that isn't: ReadChecked says what is wrong with that one. The
// last block of the copy may be short.
func (o *OpenFiles) ReadWhole(f *OpenFile, p []byte, block int64) (good int64) {
	t := f.table
	p = p[:max(0, min(int64(len(p)), f.Entry.Size-block*BlockSize))]
	n, _ := f.File.ReadAt(p, block*BlockSize) // ReadChecked meets the error again
	for table := Castagnoli(); good < int64(n) && block < int64(len(t.sums)); block++ {
		length := min(BlockSize, f.Entry.Size-block*BlockSize)
		if good+length > int64(n) || crc32.Checksum(p[good:good+length], table) != t.sums[block] {
			break
		}
		good += length
	}
	return good
}

// check compares the pieces in data, which begins at the block's byte lo.
func (s *pieceSums) check(data []byte, lo int64) error {
	table := Castagnoli()
	for i := lo / PieceSize; len(data) > 0; i++ {
		n := min(PieceSize, len(data))
		if crc := crc32.Checksum(data[:n], table); crc != s[i] {
			return fmt.Errorf("piece %d has CRC32C %08x, not %08x", i, crc, s[i])
		}
		data = data[n:]
	}
	return nil
}

// Buffer returns a buffer of blockSize bytes, for Buffers.Put.
func (o *OpenFiles) Buffer() *[]byte {
	if b, ok := o.Buffers.Get().(*[]byte); ok {
		return b
	}
	b := make([]byte, BlockSize)
	return &b
}

// Read fills p from an open copy, and checks it if reads are verified. An error means that the
// copy is damaged.
func (o *OpenFiles) Read(h *OpenFile, p []byte, off int64) error {
	if !o.verify {
		n, err := h.File.ReadAt(p, off)
		switch {
		case n == len(p):
			return nil
		case err == io.EOF:
			return fmt.Errorf("the file ends at byte %d, the object has %d: %w", off+int64(n), h.Entry.Size, io.ErrUnexpectedEOF)
		}
		return err
	}
	for len(p) > 0 {
		block := off / BlockSize
		from := off - block*BlockSize
		var n int64
		if from == 0 && len(p) > BlockSize {
			n = o.ReadWhole(h, p[:len(p)-len(p)%BlockSize], block)
		}
		if n == 0 {
			n = min(int64(len(p)), BlockSize-from)
			if err := o.ReadChecked(h, p[:n], block, from); err != nil {
				return err
			}
		}
		p, off = p[n:], off+n
	}
	return nil
}
