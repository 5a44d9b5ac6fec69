package local

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"

	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

// minPreallocation is the size in bytes of the smallest file whose disk space is preallocated.
const minPreallocation = 1 << 20

// Allocate preallocates the disk space of a large temporary file, if the file system supports that. It returns an
// [Error] only if the disk is full.
func (s *StagedCopy) Allocate(size int64) error {
	if size < minPreallocation {
		return nil
	}
	_, err := s.allocate(size)
	return err
}

// allocate preallocates size bytes, and reports whether the result is conclusive: the allocation succeeded, or the
// disk is full. It ignores other failures, which later writes will report.
func (s *StagedCopy) allocate(size int64) (answered bool, _ error) {
	allocator, ok := s.Writer.(vfs.Allocator)
	if !ok {
		return false, nil
	}
	s.taken.Add(size)
	err := WrapError("allocate the temporary file", s.Path, allocator.Allocate(size))
	if err != nil && !errors.Is(err, objectstore.ErrNoSpace) {
		return false, nil
	}
	return true, err
}

// ProbeSpace returns an [Error] if a local copy of size bytes would not fit on the disk now. If the file system
// cannot preallocate space, ProbeSpace writes a temporary file of that size.
func (d *Dir) ProbeSpace(ctx context.Context, path objectstore.Path, size int64) error {
	s, err := d.Stage(ctx, path)
	if err != nil {
		return err
	}
	err = s.probe(ctx, size)
	waitForRemoval := s.beginDiscard()
	if err == nil { // the copy that follows may need the probe's own space
		waitForRemoval()
	}
	if err != nil && ctx.Err() == nil {
		d.ErrorCounts.IOErrors.Add(1)
	}
	return err
}

// probe tests for free space by preallocating or writing size bytes, plus the estimated size of a .meta file.
func (s *StagedCopy) probe(ctx context.Context, size int64) error {
	size += 4<<10 + 6*BlockCount(size) // space for the .meta file; the .sums file is optional
	if answered, err := s.allocate(size); answered {
		return err
	}
	// Write random bytes, because some file systems do not store zeros.
	filler := make([]byte, min(size, BlockSize))
	_, _ = rand.NewChaCha8([32]byte{}).Read(filler) // ChaCha8.Read never fails
	for at := int64(0); at < size; at += BlockSize {
		if err := cmp.Or(ctx.Err(), s.Write(filler[:min(BlockSize, size-at)], at)); err != nil {
			return err
		}
	}
	return nil
}
