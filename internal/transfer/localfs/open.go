package localfs

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
)

// Reader returns a reader of an open local file that supplies the zeros of its
// holes without reading them, where they are known.
func Reader(file *os.File) io.Reader {
	if info, err := file.Stat(); err == nil {
		if s := StatOf(info); s.HasHoles() {
			return &HolesReader{File: file}
		}
	}
	return file
}

// ErrChangedMeanwhile says that a name no longer leads to the file that was examined.
var ErrChangedMeanwhile = errors.New("something else took its place meanwhile")

// OpenRegular opens a local file for reading. It does not block on a named pipe. It fails if
// the file is not the one examined earlier.
func OpenRegular(root *os.Root, name string, looked fs.FileInfo) (*os.File, error) {
	file, err := root.OpenFile(name, os.O_RDONLY|OpenNonblock, 0)
	if err != nil {
		return nil, err
	}
	now, err := file.Stat()
	if err == nil && os.SameFile(looked, now) {
		return file, nil
	}
	return nil, errors.Join(ErrChangedMeanwhile, err, file.Close())
}

// contextReader ends a long read when its context ends.
type contextReader struct {
	ctx context.Context //nolint:containedctx // lives for one file
	r   io.Reader
}

func (c *contextReader) Read(p []byte) (int, error) {
	if err := c.ctx.Err(); err != nil {
		return 0, err
	}
	return c.r.Read(p)
}

// Interruptible returns a reader that fails once ctx has ended.
func Interruptible(ctx context.Context, r io.Reader) io.Reader { return &contextReader{ctx, r} }
