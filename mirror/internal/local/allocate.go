package local

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"

	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

// minAllocation is the size of the smallest file whose space is set aside, in bytes.
const minAllocation = 1 << 20

// Allocate sets the space of a large temporary file aside, where the file system can. The error is
// a Local that says that the disk is full.
func (s *Staged) Allocate(size int64) error {
	if size < minAllocation {
		return nil
	}
	_, err := s.allocate(size)
	return err
}

// allocate reports whether the file system gave an answer. Any failure but a full disk is left to
// the writes.
func (s *Staged) allocate(size int64) (answered bool, _ error) {
	allocator, ok := s.W.(vfs.Allocator)
	if !ok {
		return false, nil
	}
	err := Fail("allocate the temporary file", s.Path, allocator.Allocate(size))
	if err != nil && !errors.Is(err, objectstore.ErrNoSpace) {
		return false, nil
	}
	return true, err
}

// Probe returns a Local if a copy of size bytes would not fit now. Where the file system cannot set
// space aside, it writes so many bytes.
func (d *Dir) Probe(ctx context.Context, path objectstore.Path, size int64) error {
	s, err := d.Stage(ctx, path)
	if err != nil {
		return err
	}
	defer s.Discard()
	err = s.probe(ctx, size)
	if err != nil && ctx.Err() == nil {
		d.Tally.Errors.Add(1)
	}
	return err
}

func (s *Staged) probe(ctx context.Context, size int64) error {
	size += 4<<10 + 6*BlockCount(size) // for the .meta file; the .sums file may be left out
	if answered, err := s.allocate(size); answered {
		return err
	}
	// Not zeros, which some file systems do not store.
	filler := make([]byte, min(size, BlockSize))
	_, _ = rand.NewChaCha8([32]byte{}).Read(filler) // it never fails
	for at := int64(0); at < size; at += BlockSize {
		if err := cmp.Or(ctx.Err(), s.Write(filler[:min(BlockSize, size-at)], at)); err != nil {
			return err
		}
	}
	return nil
}
