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

// A copy's checksums are of the bytes that arrived, and so cannot show that those were wrong. This file
// has the ways to find that out: before a download is installed, from a reader, and from the remote.

// An Inspector knows a format that has checksums of its own. Its methods are called concurrently.
type Inspector interface {
	// Knows reports whether the object at a path should have that format. It must be cheap.
	Knows(path objectstore.Path) bool
	// Inspect returns nil if all size bytes of an object agree with its checksums, and an error that
	// matches errors.ErrUnsupported if it cannot tell. It passes on the errors of content. After any
	// other error the object is read again, and kept only if the same bytes come.
	Inspect(content io.ReaderAt, size int64) error
}

var errDoubted = errors.New("a reader has found wrong bytes in it")

// Doubt drops the copy of a path because a reader has found its bytes wrong, and has it downloaded
// again. It reports whether there was one. It does not wait for the download, and may be
// called concurrently.
func (m *Mirror) Doubt(path objectstore.Path) bool {
	m.drafts.Retire(path) // the bytes may have come from there
	e := m.local.Index.Get(path)
	if e == nil || !m.discard(path, damaged(e, errDoubted)).had {
		return false
	}
	bump(&m.counters.Heals, 1)
	return true
}

// VerifyRemote is [Mirror.Verify] that also reads each object from the remote. It yields a [Local] for
// a copy that differs, which matches objectstore.ErrNotFound if its object is gone. Other errors of the
// remote say nothing about the copy, and are yielded as they are.
func (m *Mirror) VerifyRemote(ctx context.Context) iter.Seq2[objectstore.Path, error] {
	return m.checkEach(ctx, func(ctx context.Context, path objectstore.Path) error {
		e := m.local.Index.Get(path)
		if e == nil {
			return &NotLocal{path}
		}
		err := m.verify(ctx, path)
		if err == nil {
			err = m.compareBytes(ctx, path, e)
		}
		if err != nil && m.local.Index.Get(path) != e {
			return &NotLocal{path}
		}
		return err
	})
}

// compareBytes compares the checksums of a copy with those of the remote's bytes.
func (m *Mirror) compareBytes(ctx context.Context, path objectstore.Path, e *local.Entry) error {
	const op = "compare the local copy"
	ours, err := m.local.Blocks(ctx, path, e)
	if err != nil {
		return local.Fail(op, path, err)
	}
	retry := m.retry.AtMost(download.DetachedRetries)
	for retries := 0; ; {
		theirs, err := m.sumRemote(ctx, path, e)
		switch {
		case errors.Is(err, objectstore.ErrNotFound):
			return local.Fail(op, path, fmt.Errorf("the remote no longer has it: %w", objectstore.ErrNotFound))
		case errors.Is(err, source.ErrReplaced):
			return local.Fail(op, path, errors.New("the remote has another version"))
		case err == nil && !slices.Equal(ours, theirs):
			return local.Fail(op, path, errors.New("the remote has other bytes"))
		case err == nil:
			return nil
		}
		if err := retry.Wait(ctx, &retries, err); err != nil {
			return err
		}
	}
}

// sumRemote reads the object of a copy, and returns the checksums of its blocks. The error is
// source.ErrReplaced if it is another version.
func (m *Mirror) sumRemote(ctx context.Context, path objectstore.Path, e *local.Entry) ([]uint32, error) {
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
	buffer := make([]byte, min(source.CopySize, e.Size))
	for at := int64(0); at < e.Size; at = get.At {
		n, err := get.ReadToEnd(buffer[:min(source.CopySize, e.Size-at)])
		if err != nil {
			return nil, err
		}
		sums.Write(buffer[:n], at)
	}
	return sums.Blocks(), nil
}
