package local

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"hash/maphash"
	"io/fs"

	"github.com/stardustdb/stardust/objectstore"
)

// A .sums file holds the checksums of a copy's 4 KiB pieces, so that a small read can be verified without reading a
// whole block. The file is only a hint. It has one record for each block. A record ends with a checksum over its
// piece checksums and the block's checksum from the .meta file. If a record is missing, damaged or from another
// object version, that check fails, and the reader verifies the whole block instead.

const (
	sumsRecordSize = 4*piecesPerBlock + 4 // in bytes
	// sumsRecordsPerRead is how many records of a .sums file are read at a time. They make up about one disk page.
	sumsRecordsPerRead = 64
)

// sumsRecordChecksum returns the checksum that ends a record of a .sums file. It ties the encoded piece checksums
// to the CRC32C of their block.
func sumsRecordChecksum(sums []byte, block uint32) uint32 {
	return crc32.Update(block, Castagnoli(), sums)
}

// writeSums writes the .sums file of a copy that is about to be installed. It only logs a failure, since the copy
// works without the file.
func (d *Dir) writeSums(ctx context.Context, path objectstore.Path, name FileName, sums *Sums, blocks []uint32) {
	if !d.WritesSumsFiles || len(blocks) < 2 {
		earlier := d.Index.Get(path)
		if earlier != nil && earlier.Size > BlockSize {
			d.removeSums(name)
		}
		return
	}
	data := make([]byte, 0, len(blocks)*sumsRecordSize)
	for i, block := range blocks {
		for _, piece := range sums.block(int64(i)) {
			data = binary.LittleEndian.AppendUint32(data, piece)
		}
		data = binary.LittleEndian.AppendUint32(data, sumsRecordChecksum(data[i*sumsRecordSize:], block))
	}
	if _, err := d.writeFile(ctx, d.Join(name.sums()), data); err != nil {
		d.logger.Debug("cannot write the .sums file", "path", path, "error", err)
	}
}

// removeSums removes a copy's .sums file. It ignores a failure, since the next startup removes orphaned .sums
// files.
func (d *Dir) removeSums(name FileName) {
	if d.WritesSumsFiles {
		_ = d.FS.Remove(d.Join(name.sums()))
	}
}

// loadPieceSums reads the piece checksums of a block and its neighbors from the .sums file, and caches the valid
// records in t.
func (o *OpenFiles) loadPieceSums(t *BlockTable, block int64) {
	if t.sumsFile == "" || t.isSumsFileMissing.Load() || t.cachedBlocksOfAllTables.Load() >= maxCachedPieceBlocks {
		return
	}
	file, err := o.fs.Open(t.sumsFile)
	if err != nil {
		t.isSumsFileMissing.Store(errors.Is(err, fs.ErrNotExist))
		return
	}
	defer func() { _ = file.Close() }() // the file was only read
	first := block - block%sumsRecordsPerRead
	data := make([]byte, min(sumsRecordsPerRead, int64(len(t.sums))-first)*sumsRecordSize)
	n, _ := file.ReadAt(data, first*sumsRecordSize) // missing records are later computed from the blocks' data
	for i := range n / sumsRecordSize {
		pieces, ok := decodeSums(data[i*sumsRecordSize:][:sumsRecordSize], t.sums[first+int64(i)])
		if ok {
			t.cachePieceSums(first+int64(i), pieces)
		}
	}
}

// decodeSums returns the piece checksums in a record of a .sums file, and whether the record is valid for the block
// whose CRC32C is given.
func decodeSums(record []byte, block uint32) (pieces *pieceSums, ok bool) {
	sums, seal := record[:4*piecesPerBlock], record[4*piecesPerBlock:]
	pieces = new(pieceSums)
	for i := range pieces {
		pieces[i] = binary.LittleEndian.Uint32(sums[4*i:])
	}
	return pieces, binary.LittleEndian.Uint32(seal) == sumsRecordChecksum(sums, block)
}

// orphanSumsFinder finds the .sums files in a directory listing that belong to no copy. Older releases, which do
// not know .sums files, leave them behind.
type orphanSumsFinder struct {
	seed   maphash.Seed
	listed []FileName
	needed map[uint64]struct{} // keyed by the hash of the name, since there may be millions
}

func newOrphanSumsFinder() *orphanSumsFinder {
	return &orphanSumsFinder{seed: maphash.MakeSeed(), needed: map[uint64]struct{}{}}
}

// observe records one file of the directory listing.
func (s *orphanSumsFinder) observe(kind FileKind, of FileName, size int64) {
	switch {
	case kind == sumsFile:
		s.listed = append(s.listed, of)
	case kind == ObjectFile && size > BlockSize:
		s.needed[maphash.Comparable(s.seed, of)] = struct{}{}
	}
}

// orphans returns the names of the observed .sums files whose object file is missing, or too small to need a .sums
// file.
func (s *orphanSumsFinder) orphans() (names []string) {
	for _, of := range s.listed {
		_, needed := s.needed[maphash.Comparable(s.seed, of)]
		if !needed {
			names = append(names, of.sums())
		}
	}
	return names
}
