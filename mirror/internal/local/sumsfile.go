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

// A .sums file has the checksums of a copy's pieces, so that a small read need not read a whole block
// to check it. It is only a hint. Each block has a record, which ends with a seal over its sums and
// over the block's sum in the .meta file. A record that is missing, damaged or of another version fails
// that seal, and the reader then checks the whole block.

const (
	sumsRecord = 4*blockPieces + 4 // bytes
	// sumsWindow is how many records are read at a time: about a page of the file.
	sumsWindow = 64
)

// sealOf returns the seal of a record's sums.
func sealOf(sums []byte, block uint32) uint32 {
	return crc32.Update(block, Castagnoli(), sums)
}

// writeSums writes the .sums file of a copy that is about to be installed. It works without.
func (d *Dir) writeSums(ctx context.Context, path objectstore.Path, name FileName, sums *Sums, blocks []uint32) {
	if !d.KeepsSums || len(blocks) < 2 {
		earlier := d.Index.Get(path)
		if earlier != nil && earlier.Size > BlockSize {
			d.removeSums(name)
		}
		return
	}
	data := make([]byte, 0, len(blocks)*sumsRecord)
	for i, block := range blocks {
		for _, piece := range sums.block(int64(i)) {
			data = binary.LittleEndian.AppendUint32(data, piece)
		}
		data = binary.LittleEndian.AppendUint32(data, sealOf(data[i*sumsRecord:], block))
	}
	if _, err := d.writeFile(ctx, d.Join(name.sums()), data); err != nil {
		d.logger.Debug("cannot write the .sums file", "path", path, "error", err)
	}
}

// removeSums removes a .sums file. One that stays is removed at the next startup.
func (d *Dir) removeSums(name FileName) {
	if d.KeepsSums {
		_ = d.FS.Remove(d.Join(name.sums()))
	}
}

// loadPieces gives a table the sums of the pieces of a block and its neighbors, as far as the .sums
// file has them.
func (o *OpenFiles) loadPieces(t *BlockTable, block int64) {
	if t.sumsFile == "" || t.lacksSums.Load() || t.budget.Load() >= maxFineBlocks {
		return
	}
	file, err := o.fs.Open(t.sumsFile)
	if err != nil {
		t.lacksSums.Store(errors.Is(err, fs.ErrNotExist))
		return
	}
	defer func() { _ = file.Close() }() // it was only read
	first := block - block%sumsWindow
	data := make([]byte, min(sumsWindow, int64(len(t.sums))-first)*sumsRecord)
	n, _ := file.ReadAt(data, first*sumsRecord) // what is missing is made from the blocks
	for i := range n / sumsRecord {
		pieces, ok := decodeSums(data[i*sumsRecord:][:sumsRecord], t.sums[first+int64(i)])
		if ok {
			t.keep(first+int64(i), pieces)
		}
	}
}

// decodeSums returns the sums of a record, and whether they are those of a block.
func decodeSums(record []byte, block uint32) (pieces *pieceSums, ok bool) {
	sums, seal := record[:4*blockPieces], record[4*blockPieces:]
	pieces = new(pieceSums)
	for i := range pieces {
		pieces[i] = binary.LittleEndian.Uint32(sums[4*i:])
	}
	return pieces, binary.LittleEndian.Uint32(seal) == sealOf(sums, block)
}

// sumsFiles finds the .sums files of a listing that no copy needs. Releases that do not know such
// files leave them behind.
type sumsFiles struct {
	seed   maphash.Seed
	listed []FileName
	needed map[uint64]struct{} // by hashes, since there may be millions
}

func newSumsFiles() *sumsFiles {
	return &sumsFiles{seed: maphash.MakeSeed(), needed: map[uint64]struct{}{}}
}

func (s *sumsFiles) note(kind FileKind, of FileName, size int64) {
	switch {
	case kind == sumsFile:
		s.listed = append(s.listed, of)
	case kind == ObjectFile && size > BlockSize:
		s.needed[maphash.Comparable(s.seed, of)] = struct{}{}
	}
}

func (s *sumsFiles) orphans() (names []string) {
	for _, of := range s.listed {
		_, needed := s.needed[maphash.Comparable(s.seed, of)]
		if !needed {
			names = append(names, of.sums())
		}
	}
	return names
}
