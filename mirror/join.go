package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/stardustdb/stardust/mirror/internal/local"
	"github.com/stardustdb/stardust/mirror/internal/source"
	"github.com/stardustdb/stardust/mirror/internal/stall"
	"github.com/stardustdb/stardust/mirror/vfs"
	"github.com/stardustdb/stardust/objectstore"
)

// whole is the local copy assembled from a selection of parts.
type whole struct {
	list []*part
	s    *local.Staged
	size int64
	sums *local.Sums
}

// has reports whether the parts chosen are here, as the remote has them. p may be nil.
func (p *parts) has(chosen []objectstore.Part) bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.hasLocked(chosen)
}

func (p *parts) hasLocked(chosen []objectstore.Part) bool {
	lacks := func(want objectstore.Part) bool {
		have := p.kept[want.Number]
		return have == nil || want.ETag != "" && have.etag != want.ETag
	}
	return p.failed == nil && !p.over && !p.unsure && !slices.ContainsFunc(chosen, lacks)
}

// assemble makes a finished temporary file of the parts chosen, in order. It returns nil if that may
// differ from what the remote will have. The error is a Local. It may be called again, also with
// other parts; discarding the file remains the parts' task.
func (p *parts) assemble(ctx context.Context, chosen []objectstore.Part) (*whole, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.hasLocked(chosen) {
		return nil, p.failed
	}
	w := &whole{list: make([]*part, len(chosen))}
	// The shared file is written and truncated, so it must have no other part that is still needed.
	inPlace := len(chosen) == len(p.kept) && !p.busy() && !p.shared.Closed
	var placed int64
	for i, want := range chosen {
		have := p.kept[want.Number]
		if have.s == p.shared {
			inPlace = inPlace && have.off == w.size
			placed += have.size
		}
		w.list[i] = have
		w.size += have.size
	}
	switch last := p.whole; {
	case last != nil && slices.Equal(last.list, w.list):
		return last, nil
	case last != nil && last.s != p.shared:
		last.s.Discard()
		p.whole = nil
	}
	if !inPlace {
		placed = 0
	}
	if !p.makeRoom(w.size - placed) {
		return nil, nil
	}
	if err := p.join(ctx, w, inPlace); err != nil {
		return nil, p.fail(err)
	}
	p.whole = w
	return w, nil
}

// join gives w its file and checksums: the shared file when inPlace, or another. p.mu is held.
func (p *parts) join(ctx context.Context, w *whole, inPlace bool) (err error) {
	w.s, w.sums = p.shared, local.NewSums(w.size)
	if !inPlace {
		w.s, err = p.d.Stage(ctx, p.path)
		if err != nil {
			return err
		}
	}
	shared, err := p.reader(ctx)
	if err == nil {
		err = errors.Join(p.gather(ctx, w, shared), shared.Close())
	}
	if err == nil {
		err = w.s.Flush(ctx)
	}
	if err == nil {
		err = w.s.W.Truncate(w.size)
	}
	err = local.Fail("join the parts", p.path, err)
	if err == nil {
		err = w.s.Finish()
	}
	if err != nil && !inPlace {
		w.s.Discard()
	}
	return err
}

// reader returns a reader for the parts that share the temporary file. The caller
// closes it. p.mu is held.
func (p *parts) reader(ctx context.Context) (file vfs.File, err error) {
	if !p.shared.Closed {
		return unclosed{p.shared.W}, nil
	}
	err = p.d.Files.Spare(ctx, func() (err error) {
		file, err = p.d.FS.Open(p.shared.Temp)
		return err
	})
	return file, err
}

// unclosed is a file that is read and stays open.
type unclosed struct{ io.ReaderAt }

func (unclosed) Close() error { return nil }

// gather adds the parts to w. One that is in its place, and made of whole pieces, is not read.
func (p *parts) gather(ctx context.Context, w *whole, shared io.ReaderAt) error {
	var off int64
	for _, x := range w.list {
		end := off + x.size
		aligned := off%local.PieceSize == 0 && (end%local.PieceSize == 0 || end == w.size)
		var err error
		switch {
		case errors.Is(context.Cause(ctx), stall.ErrBehind): // see writeTurn.finish
			err = stall.ErrBehind
		case x.s == w.s && aligned:
			w.sums.Add(x.sums.Of(0, x.size), off)
		case x.s == p.shared:
			err = w.read(x, shared, off)
		default:
			err = w.read(x, x.s.W, off)
		}
		if err != nil {
			return err
		}
		off = end
	}
	return nil
}

// read reads a part that belongs at an offset, checks it by the sums of its arrival, and adds it.
func (w *whole) read(x *part, file io.ReaderAt, off int64) error {
	buffer := make([]byte, min(source.CopySize, x.size))
	for done := int64(0); done < x.size; done += source.CopySize {
		data := buffer[:min(source.CopySize, x.size-done)]
		n, err := file.ReadAt(data, x.off+done)
		if n < len(data) {
			return fmt.Errorf("part %d: %w", x.number, cmp.Or(err, io.ErrUnexpectedEOF))
		}
		if !slices.Equal(x.sums.Shares(data, done), x.sums.Of(done, done+int64(n))) {
			return fmt.Errorf("part %d: %w", x.number, local.ErrChanged)
		}
		w.sums.Write(data, off+done)
		if x.s == w.s {
			continue
		}
		if _, err := w.s.W.WriteAt(data, off+done); err != nil {
			return err
		}
	}
	return nil
}
