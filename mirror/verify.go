package mirror

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/objectstore"
)

// Verify reads every local copy, in the order of their paths, and compares it
// with its block checksums. It yields each path with nil or what is wrong: a
// [Local], or a [NotLocal] if the copy went away meanwhile. It repairs nothing:
// evict and fetch the damaged paths, or read them with verification.
func (m *Mirror) Verify(ctx context.Context) iter.Seq2[objectstore.Path, error] {
	return m.checkEach(ctx, m.verify)
}

// checkEach yields the outcome of a check for each copy, in the order of their paths.
func (m *Mirror) checkEach(ctx context.Context, check func(context.Context, objectstore.Path) error) iter.Seq2[objectstore.Path, error] {
	return func(yield func(objectstore.Path, error) bool) {
		all := m.local.Index.All()
		slices.SortFunc(all, func(a, b local.Indexed) int { return strings.Compare(string(a.Path), string(b.Path)) })
		for _, x := range all {
			err := ctx.Err()
			if err == nil {
				err = check(ctx, x.Path)
			}
			if err != nil {
				err = m.fail("verify", x.Path, err)
			}
			if !yield(x.Path, err) || ctx.Err() != nil {
				return
			}
		}
	}
}

// verify checks one local copy.
func (m *Mirror) verify(ctx context.Context, path objectstore.Path) error {
	h, err := m.local.Open(ctx, path, m.local.Index.Get(path))
	switch {
	case err != nil:
		return err
	case h == nil:
		return &NotLocal{path}
	}
	return m.verifyFile(ctx, path, h)
}

// Heal checks the files of one copy as another process finds them, and drops a copy that is missing
// or damaged, as a verified read does. It reports whether it did. It reads the whole copy, does not
// wait for the new one, and may be called concurrently.
func (m *Mirror) Heal(ctx context.Context, path objectstore.Path) bool {
	e := m.local.Index.Get(path)
	if e == nil {
		return false
	}
	h, err := m.local.OpenAnew(ctx, path, e)
	if h != nil {
		err = m.verifyFile(ctx, path, h)
	}
	if err == nil || ctx.Err() != nil || local.IsTooManyFiles(err) || errors.Is(err, ErrDiskStalled) || m.local.Index.Get(path) != e {
		return false
	}
	m.discard(path, damaged(e, err))
	bump(&m.counters.Heals, 1)
	return true
}

// verifyFile checks the open file of a copy, and releases it.
func (m *Mirror) verifyFile(ctx context.Context, path objectstore.Path, h *local.OpenFile) error {
	defer func() { _ = m.local.Files.Release(h) }()
	blocks, err := m.local.Blocks(ctx, path, h.Entry)
	if err != nil {
		return local.Fail("verify the local copy", path, err)
	}
	buffer := m.local.Files.Buffer()
	defer m.local.Files.Buffers.Put(buffer)
	for i, want := range blocks {
		if err := ctx.Err(); err != nil {
			return err
		}
		off := int64(i) * local.BlockSize
		data := (*buffer)[:min(local.BlockSize, h.Entry.Size-off)]
		if n, err := h.File.ReadAt(data, off); n < len(data) {
			return local.Fail("verify the local copy", path, fmt.Errorf("block %d has %d of %d bytes: %w", i, n, len(data), err))
		}
		if crc := crc32.Checksum(data, local.Castagnoli()); crc != want {
			return local.Fail("verify the local copy", path, fmt.Errorf("block %d has CRC32C %08x, not %08x", i, crc, want))
		}
	}
	return nil
}
