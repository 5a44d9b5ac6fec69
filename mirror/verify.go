package mirror

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/mirror/internal/download"
	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/objectstore"
)

// Verify reads every local copy, in path order, and compares it with its block checksums. It yields each path with
// nil or an error: a [Local] for a damaged copy, or a [NotLocal] if the copy was removed meanwhile. It repairs
// nothing. To repair a copy, evict and fetch its path, or let a verified read meet the damage.
func (m *Mirror) Verify(ctx context.Context) iter.Seq2[objectstore.Path, error] {
	return m.checkEachCopy(ctx, m.verify)
}

// checkEachCopy runs check on each local copy, in path order, and yields the results.
func (m *Mirror) checkEachCopy(ctx context.Context, check func(context.Context, objectstore.Path) error) iter.Seq2[objectstore.Path, error] {
	return func(yield func(objectstore.Path, error) bool) {
		all := m.local.Index.All()
		slices.SortFunc(all, func(a, b local.PathEntry) int { return strings.Compare(string(a.Path), string(b.Path)) })
		for _, x := range all {
			err := ctx.Err()
			if err == nil {
				err = check(ctx, x.Path)
			}
			if err != nil {
				err = m.wrapError("verify", x.Path, err)
			}
			if !yield(x.Path, err) || ctx.Err() != nil {
				return
			}
		}
	}
}

// verify compares the local copy of path with its block checksums.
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

// Heal opens the files of one local copy afresh, as another process would, and verifies them. Like a verified read,
// it drops a copy that is missing or damaged, and reports whether it did. It reads the whole copy, does not wait
// for the replacement download, and may be called concurrently.
func (m *Mirror) Heal(ctx context.Context, path objectstore.Path) bool {
	e := m.local.Index.Get(path)
	if e == nil {
		return false
	}
	h, err := m.local.OpenUncached(ctx, path, e)
	if h != nil {
		err = m.verifyFile(ctx, path, h)
	}
	if err == nil || ctx.Err() != nil || local.IsTooManyFiles(err) || errors.Is(err, ErrDiskStalled) || m.local.Index.Get(path) != e {
		return false
	}
	m.discard(path, damagedReason(e, err))
	addToCounter(&m.counters.Heals, 1)
	return true
}

// verifyFile compares the open file h with its copy's block checksums, and then releases h.
func (m *Mirror) verifyFile(ctx context.Context, path objectstore.Path, h *local.OpenFile) error {
	defer func() { _ = m.local.Files.Release(h) }()
	blocks, err := m.local.ReadBlockSums(ctx, path, h.Entry)
	if err != nil {
		return local.WrapError("verify the local copy", path, err)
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
			return local.WrapError("verify the local copy", path, fmt.Errorf("block %d has %d of %d bytes: %w", i, n, len(data), err))
		}
		if crc := crc32.Checksum(data, local.Castagnoli()); crc != want {
			return local.WrapError("verify the local copy", path, fmt.Errorf("block %d has CRC32C %08x, not %08x", i, crc, want))
		}
	}
	return nil
}

// A copy's checksums are computed from the bytes that arrived, so they cannot reveal that those bytes were already
// corrupt. Three mechanisms can: an Inspector before a download is installed, a reader's call of Mirror.Doubt, and
// Mirror.VerifyRemote.

// An Inspector verifies objects in a file format that has embedded checksums. Its methods are called concurrently.
type Inspector interface {
	// Knows reports whether the object at path is expected to be in the Inspector's format. It must be cheap.
	Knows(path objectstore.Path) bool
	// Inspect returns nil if all size bytes of content match their embedded checksums. If it cannot decide, it
	// returns an error that matches errors.ErrUnsupported. It must return read errors of content unchanged or
	// wrapped. After any other error, the mirror reads the object again, and keeps it only if the same bytes
	// arrive.
	Inspect(content io.ReaderAt, size int64) error
}

var errReportedCorrupt = errors.New("a reader has found wrong bytes in it")

// Doubt drops the local copy of path because a reader has found its bytes to be corrupt, and starts a new download.
// It reports whether there was a copy. It does not wait for the download, and may be called concurrently.
func (m *Mirror) Doubt(path objectstore.Path) bool {
	m.drafts.Retire(path) // the corrupt bytes may have come from the draft
	e := m.local.Index.Get(path)
	if e == nil || !m.discard(path, damagedReason(e, errReportedCorrupt)).hadCopy {
		return false
	}
	addToCounter(&m.counters.Heals, 1)
	return true
}

// VerifyRemote is like [Mirror.Verify], but also reads each object from the remote and compares it with the copy.
// It yields a [Local] for a copy that differs. That error matches objectstore.ErrNotFound if the object was
// deleted. Other errors of the remote do not mean that the copy is bad, and are yielded unchanged.
func (m *Mirror) VerifyRemote(ctx context.Context) iter.Seq2[objectstore.Path, error] {
	return m.checkEachCopy(ctx, func(ctx context.Context, path objectstore.Path) error {
		e := m.local.Index.Get(path)
		if e == nil {
			return &NotLocal{path}
		}
		err := m.verify(ctx, path)
		if err == nil {
			err = m.compareChecksumsWithRemote(ctx, path, e)
		}
		if err != nil && m.local.Index.Get(path) != e {
			return &NotLocal{path}
		}
		return err
	})
}

// compareChecksumsWithRemote reads the object from the remote, and compares its block checksums with those of the
// local copy e.
func (m *Mirror) compareChecksumsWithRemote(ctx context.Context, path objectstore.Path, e *local.Entry) error {
	const op = "compare the local copy"
	ours, err := m.local.ReadBlockSums(ctx, path, e)
	if err != nil {
		return local.WrapError(op, path, err)
	}
	retry := m.retry.WithMaxRetries(download.DetachedRetries)
	for retries := 0; ; {
		theirs, err := m.remoteBlockSums(ctx, path, e)
		switch {
		case errors.Is(err, objectstore.ErrNotFound):
			return local.WrapError(op, path, fmt.Errorf("the remote no longer has it: %w", objectstore.ErrNotFound))
		case errors.Is(err, source.ErrReplaced):
			return local.WrapError(op, path, errors.New("the remote has another version"))
		case err == nil && !slices.Equal(ours, theirs):
			return local.WrapError(op, path, errors.New("the remote has other bytes"))
		case err == nil:
			return nil
		}
		if err := retry.Wait(ctx, &retries, err); err != nil {
			return err
		}
	}
}

// remoteBlockSums reads the object at path from the remote, and returns the checksums of its blocks. The error is
// source.ErrReplaced if the remote has another version than the copy e.
func (m *Mirror) remoteBlockSums(ctx context.Context, path objectstore.Path, e *local.Entry) ([]uint32, error) {
	var get source.Get
	result, err := get.Open(ctx, m.remote, path, &objectstore.GetOptions{}, m.options.StallTimeout)
	if err != nil {
		return nil, err
	}
	defer get.Close()
	if source.Differs(e.Meta(path), result.Meta) {
		return nil, source.ErrReplaced
	}
	sums := local.NewSums(e.Size)
	buffer := make([]byte, min(source.CopyBufferSize, e.Size))
	for at := int64(0); at < e.Size; at = get.Offset {
		n, err := get.ReadAndCheckEnd(buffer[:min(source.CopyBufferSize, e.Size-at)])
		if err != nil {
			return nil, err
		}
		sums.Write(buffer[:n], at)
	}
	return sums.BlockSums(), nil
}
