package local

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync"
	"sync/atomic"
)

// ErrNoChecksum reports that a local copy cannot be verified, because its block checksums are missing.
var ErrNoChecksum = errors.New("no checksums are known")

// ErrTempFileCorrupt reports that a temporary file returns other bytes than were written to it.
var ErrTempFileCorrupt = errors.New("the disk gives other bytes than were written")

// maxCachedPieceBlocks limits how many blocks have their per-piece checksums cached in memory. At 72 bytes per
// block, the cache takes up to 72 MiB, and covers 64 GiB of frequently read data. The checksums come from the .sums
// file, or are computed from a block that was verified as a whole.
const maxCachedPieceBlocks = 1 << 20

// BlockTable holds the block and piece checksums of one local copy. All open files of that copy share it.
type BlockTable struct {
	loadOnce sync.Once
	sums     []uint32 // the CRC32C of each block; nil if unknown
	err      error    // why sums could not be loaded
	// pieceSums caches the checksums of each block's 4 KiB pieces. cachedBlocksOfAllTables counts the cached blocks
	// of all tables, and cachedBlocks counts the cached blocks of this table.
	pieceSums               []atomic.Pointer[pieceSums]
	cachedBlocksOfAllTables *atomic.Int64
	cachedBlocks            atomic.Int64

	sumsFile          string // full path of the .sums file; empty if the copy has none
	isSumsFileMissing atomic.Bool
}

// initOnce loads the block checksums by calling sums. Only the first call has an effect, so concurrent opens of a
// copy load them once.
func (t *BlockTable) initOnce(sumsFile string, sums func() ([]uint32, error)) {
	t.loadOnce.Do(func() {
		t.sums, t.err = sums()
		t.sumsFile = sumsFile
		t.pieceSums = make([]atomic.Pointer[pieceSums], len(t.sums))
	})
}

// releaseBudget subtracts this table's cached blocks from the global count. It is called when the copy's last file
// is closed.
func (t *BlockTable) releaseBudget() {
	t.cachedBlocksOfAllTables.Add(-t.cachedBlocks.Swap(0))
}

// computePieceSums computes and caches the piece checksums of a verified block, unless the cache is full.
func (t *BlockTable) computePieceSums(block int64, data []byte) {
	if t.cachedBlocksOfAllTables.Load() >= maxCachedPieceBlocks {
		return
	}
	var pieces pieceSums
	table := Castagnoli()
	for i := 0; len(data) > 0; i++ {
		n := min(PieceSize, len(data))
		pieces[i] = crc32.Checksum(data[:n], table)
		data = data[n:]
	}
	t.cachePieceSums(block, &pieces)
}

func (t *BlockTable) cachePieceSums(block int64, pieces *pieceSums) {
	if t.pieceSums[block].CompareAndSwap(nil, pieces) {
		t.cachedBlocksOfAllTables.Add(1)
		t.cachedBlocks.Add(1)
	}
}

// ReadChecked fills p from one block of an open copy, starting at the offset from within the block. It verifies
// every byte that it returns. A read of less than a block uses the piece checksums once they are known, and any
// other read uses the block's checksum. An error means that the copy is damaged.
func (o *OpenFiles) ReadChecked(f *OpenFile, p []byte, block, from int64) error {
	t := f.table
	if block >= int64(len(t.sums)) {
		return ErrNoChecksum
	}
	begin := block * BlockSize
	length := min(BlockSize, f.Entry.Size-begin)
	lo, hi := int64(0), length
	var pieces *pieceSums // nil when reading a whole block, where one checksum is cheaper than many
	if int64(len(p)) < length {
		if t.pieceSums[block].Load() == nil {
			o.loadPieceSums(t, block)
		}
		pieces = t.pieceSums[block].Load()
	}
	if pieces != nil {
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
	if pieces == nil {
		if crc := crc32.Checksum(data, Castagnoli()); crc != t.sums[block] {
			return fmt.Errorf("block %d has CRC32C %08x, not %08x", block, crc, t.sums[block])
		}
		if int64(len(p)) < length {
			t.computePieceSums(block, data)
		}
	} else if err := pieces.check(data, lo); err != nil {
		return fmt.Errorf("block %d: %w", block, err)
	}
	if hi-lo > int64(len(p)) {
		copy(p, data[from-lo:])
	}
	return nil
}

// ReadWholeBlocks fills p with consecutive blocks of an open copy, starting at the given block, in one file read.
// It verifies each block, and returns the number of bytes before the first incomplete or corrupt block. ReadChecked
// can then report the error for that block. The last block of a copy may be short.
func (o *OpenFiles) ReadWholeBlocks(f *OpenFile, p []byte, block int64) (good int64) {
	t := f.table
	p = p[:max(0, min(int64(len(p)), f.Entry.Size-block*BlockSize))]
	n, _ := f.File.ReadAt(p, block*BlockSize) // ReadChecked will get the same error and report it
	for table := Castagnoli(); good < int64(n) && block < int64(len(t.sums)); block++ {
		length := min(BlockSize, f.Entry.Size-block*BlockSize)
		if good+length > int64(n) || crc32.Checksum(p[good:good+length], table) != t.sums[block] {
			break
		}
		good += length
	}
	return good
}

// check verifies the pieces in data against their checksums. data starts at the offset lo within the block.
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

// Buffer returns a pooled buffer of BlockSize bytes. The caller returns it with Buffers.Put.
func (o *OpenFiles) Buffer() *[]byte {
	if b, ok := o.Buffers.Get().(*[]byte); ok {
		return b
	}
	b := make([]byte, BlockSize)
	return &b
}

// Read fills p from an open copy, and verifies the bytes if verification is enabled. An error means that the copy
// is damaged.
func (o *OpenFiles) Read(h *OpenFile, p []byte, off int64) error {
	if !o.verifiesReads {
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
			n = o.ReadWholeBlocks(h, p[:len(p)-len(p)%BlockSize], block)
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
