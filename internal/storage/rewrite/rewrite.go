// Package rewrite keeps the content of a file while a program writes it in any order.
package rewrite

import (
	"io"
	"slices"

	"github.com/stardustdb/stardust/internal/base/filesize"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/storage/seal"
)

// File is a file's content while it is written: an unchanging base, and what
// was written over it, in a file on disk without a name. Ranges in neither are
// zeros. It is not safe for concurrent use, except reads.
type File struct {
	base     io.ReaderAt // nil when baseSize is 0
	baseSize int64       // how much of the base still counts
	disk     *seal.File
	spans    []span // the ranges that disk has, in order, not touching
	size     int64
}

// span is a range of bytes.
type span struct{ from, to int64 }

// New returns a File that keeps its writes in a directory. With a nil cipher they are plain. The caller closes it.
func New(dir string, cipher *seal.Cipher, base io.ReaderAt, size int64) (*File, error) {
	disk, err := system.CreateNameless(dir, ".stardust-draft-")
	if err != nil {
		return nil, err
	}
	return &File{base: base, baseSize: size, disk: seal.NewFile(disk, cipher, disk.Name()), size: size}, nil
}

// Size returns the size of the content in bytes.
func (f *File) Size() int64 { return f.size }

// AddedZeros returns how many bytes longer than its base the content is, if nothing was written. Otherwise it returns zero.
func (f *File) AddedZeros() int64 {
	if len(f.spans) > 0 {
		return 0
	}
	return f.size - f.baseSize
}

// IsAppend reports whether there is a base, and all writes lie after it.
func (f *File) IsAppend() bool {
	return f.baseSize > 0 && len(f.spans) > 0 && f.spans[0].from >= f.baseSize
}

// Close gives up what was written.
func (f *File) Close() { _ = f.disk.Close() } // its content is not wanted

// Rebase makes the whole content the base, after it was stored.
func (f *File) Rebase(base io.ReaderAt) {
	f.base, f.baseSize, f.spans = base, f.size, nil
	_ = f.disk.Truncate(0) // frees the space; nothing reads it
}

// ReadAt implements io.ReaderAt.
func (f *File) ReadAt(p []byte, offset int64) (n int, err error) {
	if offset >= f.size {
		return 0, io.EOF
	}
	short := false
	if int64(len(p)) > f.size-offset {
		p, short = p[:f.size-offset], true
	}
	i, _ := slices.BinarySearchFunc(f.spans, offset, func(s span, at int64) int {
		if s.to <= at {
			return -1
		}
		return 1
	})
	for n < len(p) {
		at, end := offset+int64(n), offset+int64(len(p))
		written := i < len(f.spans) && f.spans[i].from <= at
		if written {
			end = min(end, f.spans[i].to)
		} else if i < len(f.spans) {
			end = min(end, f.spans[i].from)
		}
		part := p[n : n+int(end-at)]
		if written {
			_, err = f.disk.ReadAt(part, at)
			i++
		} else {
			err = f.readBase(part, at)
		}
		if err != nil {
			return n, err
		}
		n += len(part)
	}
	if short {
		return n, io.EOF
	}
	return n, nil
}

// readBase reads a range that was not written.
func (f *File) readBase(p []byte, offset int64) error {
	have := int(min(int64(len(p)), max(0, f.baseSize-offset)))
	clear(p[have:])
	if have == 0 {
		return nil
	}
	if n, err := f.base.ReadAt(p[:have], offset); n < have {
		return err
	}
	return nil
}

// WriteAt implements io.WriterAt. After an error nothing counts as written. It has the error of [filesize.Check].
func (f *File) WriteAt(p []byte, offset int64) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	if err := filesize.Check(offset, int64(len(p))); err != nil {
		return 0, err
	}
	if n, err := f.disk.WriteAt(p, offset); err != nil {
		// What reached the disk may lie in a range that is in use.
		if n > 0 {
			f.wrote(span{offset, offset + int64(n)})
		}
		return n, err
	}
	f.wrote(span{offset, offset + int64(len(p))})
	return len(p), nil
}

// wrote notes a range of the disk that is in use from now on.
func (f *File) wrote(s span) {
	f.size = max(f.size, s.to)
	first, _ := slices.BinarySearchFunc(f.spans, s.from, func(other span, at int64) int {
		if other.to < at {
			return -1
		}
		return 1
	})
	last := first
	for last < len(f.spans) && f.spans[last].from <= s.to {
		s.from, s.to = min(s.from, f.spans[last].from), max(s.to, f.spans[last].to)
		last++
	}
	f.spans = slices.Replace(f.spans, first, last, s)
}

// Truncate cuts the content, or fills it up with zeros. Its only error is that of [filesize.Check].
func (f *File) Truncate(size int64) error {
	if err := filesize.Check(size, 0); err != nil {
		return err
	}
	if size < f.size {
		_ = f.disk.Truncate(size) // frees the space; what follows no longer counts
		f.baseSize = min(f.baseSize, size)
		for n := len(f.spans); n > 0 && f.spans[n-1].to > size; n-- {
			if f.spans[n-1].from < size {
				f.spans[n-1].to = size
				break
			}
			f.spans = f.spans[:n-1]
		}
	}
	f.size = size
	return nil
}
