package importer

import (
	"context"
	"crypto/sha256"
	"io"
	"io/fs"
	"os"

	"github.com/stardustdb/stardust/internal/storage/digest"
	"github.com/stardustdb/stardust/internal/transfer"
	"github.com/stardustdb/stardust/internal/transfer/localfs"
)

// readTries is how many times a file is read if it keeps changing.
const readTries = 3

// fileReader reads an open file from its start, as often as it takes.
type fileReader struct {
	file  fs.File
	holes *localfs.HolesReader // nil unless the file has holes
}

func newFileReader(f fs.File, s *localfs.Stat) *fileReader {
	r := &fileReader{file: f}
	if file, ok := f.(*os.File); ok && s.HasHoles() {
		r.holes = &localfs.HolesReader{File: file}
	}
	return r
}

func (r *fileReader) Read(p []byte) (int, error) {
	if r.holes != nil {
		return r.holes.Read(p)
	}
	return r.file.Read(p)
}

// rewind goes back to the start, and reports whether it could.
func (r *fileReader) rewind() bool {
	seeker, ok := r.file.(io.Seeker)
	if !ok {
		return false
	}
	if _, err := seeker.Seek(0, io.SeekStart); err != nil {
		return false
	}
	if r.holes != nil {
		r.holes.Rewind()
	}
	return true
}

// beginsWith reports whether the file still begins with content that was read from it.
func (r *fileReader) beginsWith(ctx context.Context, content Content) bool {
	read, ok := content.(interface{ Digest() digest.Digest })
	if !ok || !r.rewind() {
		return false
	}
	sum := sha256.New()
	_, err := io.CopyN(sum, localfs.Interruptible(ctx, r), content.Size())
	return err == nil && digest.Digest(sum.Sum(nil)) == read.Digest()
}

// readFile stores a state that an open file has really had, and sets the item's stat to that state.
// That is so if the file did not change meanwhile. It is also so if the file has only grown, as a
// log does: then it is stored as it was when the read began. A file that keeps changing in other
// ways is stored as last read, and reported.
func (im *importer) readFile(ctx context.Context, item *Item, f fs.File, before fs.FileInfo) (Content, error) {
	from := newFileReader(f, &item.stat)
	_, seekable := f.(io.Seeker)
	for try := 1; ; try++ {
		last := try == readTries || !seekable
		var part io.Reader = from
		if before.Size() > 0 && !last { // file systems that don't know a size say 0
			part = io.LimitReader(from, before.Size())
		}
		content, err := im.to.Store(ctx, io.TeeReader(localfs.Interruptible(ctx, part), &im.Collector))
		if err != nil {
			return nil, err
		}
		item.holes = from.holes != nil && from.holes.Found
		more, _ := from.Read(make([]byte, 1)) // a file system may also understate a size
		item.looked = im.o.Now()
		after, err := f.Stat()
		if err != nil {
			content.Abandon()
			return nil, &transfer.SourceError{Err: err}
		}
		item.stat = localfs.StatOf(after)
		switch {
		case more == 0 && same(before, after, content.Size()):
			return content, nil
		case content.Size() == before.Size() && after.Size() > before.Size() && from.beginsWith(ctx, content):
			item.stat = localfs.StatOf(before)
			return content, nil
		case last:
			item.stat.Exact = false // or the next import would consider it complete
			im.fail(item.path, transfer.ErrChanged)
			return content, nil
		}
		content.Abandon()
		if !from.rewind() {
			return nil, &transfer.SourceError{Err: transfer.ErrChanged}
		}
		before = after
	}
}

// same reports whether a file did not change between two stats, and was read in full.
// File systems that don't know a size say 0.
func same(before, after fs.FileInfo, read int64) bool {
	return before.Size() == after.Size() && (read == after.Size() || after.Size() == 0) &&
		before.ModTime().Equal(after.ModTime()) && localfs.ChangeTime(before) == localfs.ChangeTime(after)
}
