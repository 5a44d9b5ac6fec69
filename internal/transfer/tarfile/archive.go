package tarfile

import (
	"archive/tar"
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/stardustdb/stardust/internal/transfer"
)

var (
	errNoEnd     = errors.New("the archive is incomplete: it has no end marker, so the program that wrote it may have failed")
	errNoArchive = errors.New("the input is not a tar archive")
	errEmpty     = errors.New("the archive is empty, without even an end marker; the program that wrote it may have failed")
	errTrailing  = errors.New("what follows the archive's end is not a tar archive, and was not imported")
	// ErrPadding says that other bytes than zeros fill the last record, which loses nothing.
	ErrPadding = errors.New("the padding after the archive's end is not all zeros")
)

// maxSparse bounds the sparse files of one input, in bytes and with their holes: a few
// bytes can claim any size, and all of it must be hashed.
const maxSparse = 1 << 40

// Check reads the first header of an archive, and returns the error with which an import
// would refuse it, or a reader of all of the input.
func Check(from io.Reader) (io.Reader, error) {
	var begin bytes.Buffer
	if _, err := NewArchive(io.TeeReader(io.LimitReader(from, maxChecked), &begin)).Next(); err != nil && err != io.EOF && begin.Len() < maxChecked {
		return nil, err
	}
	return io.MultiReader(&begin, from), nil
}

// maxChecked bounds what Check holds in memory.
const maxChecked = 8 << 20

// Archive reads the entries of a tar archive and notices when it was truncated between
// two of them, which tar.Reader mistakes for its end.
type Archive struct {
	*tar.Reader
	from   *bufio.Reader
	read   int64 // bytes so far
	zeros  int64 // how many of the last ones were zero
	sparse int64 // bytes of sparse files so far
}

// NewArchive returns the archive that a reader yields.
func NewArchive(from io.Reader) *Archive {
	a := &Archive{from: bufio.NewReader(from)}
	a.Reader = tar.NewReader(endTrackingReader{a})
	return a
}

// Next is like tar.Reader.Next. An archive ends with two blocks of zeros; one is
// enough, as for other programs.
func (a *Archive) Next() (*tar.Header, error) {
	if a.read == 0 {
		if err := a.checkCompressed(); err != nil {
			return nil, err
		}
	}
	before := a.read
	header, err := a.Reader.Next()
	switch {
	case before == 0 && (errors.Is(err, tar.ErrHeader) || errors.Is(err, io.ErrUnexpectedEOF)):
		return nil, &transfer.SourceError{Err: errNoArchive}
	case err == nil:
		return header, a.checkSparse(header)
	case err != io.EOF:
		return nil, err
	case a.read == 0:
		return nil, &transfer.SourceError{Err: errEmpty}
	case a.zeros < tarBlock || a.read-before < tarBlock: // anything less is the last entry's padding
		return nil, &transfer.SourceError{Err: errNoEnd}
	}
	return nil, err
}

func (a *Archive) checkSparse(h *tar.Header) error {
	if !IsSparse(h) {
		return nil
	}
	if h.Size > maxSparse-a.sparse {
		return &transfer.SourceError{Err: fmt.Errorf("%.200q is a sparse file of %d bytes, and those of an archive may have 1 TiB in all: unpack it and import the directory", h.Name, h.Size)}
	}
	a.sparse += h.Size
	return nil
}

// NextArchive returns the first header after an end marker, or io.EOF if only zeros follow.
func (a *Archive) NextArchive() (*tar.Header, error) {
	recordEnd := (a.read + tarRecord - 1) / tarRecord * tarRecord
	for {
		block, err := a.from.Peek(tarBlock)
		if len(bytes.TrimLeft(block, "\x00")) > 0 {
			break
		}
		if err != nil {
			return nil, err
		}
		_, _ = a.from.Discard(tarBlock) // cannot fail: the block is buffered
		a.read += tarBlock
	}
	a.Reader = tar.NewReader(endTrackingReader{a})
	header, err := a.Next()
	if !errors.Is(err, tar.ErrHeader) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return header, err
	}
	// Some programs fill the last record with whatever was in their buffer.
	rest, _ := io.CopyN(io.Discard, a.from, tarRecord) // after an error the count is not met
	if a.read+rest == recordEnd {
		return nil, ErrPadding
	}
	return nil, &transfer.SourceError{Err: errTrailing}
}

// Everything in an archive is a multiple of tarBlock bytes, and the whole is usually padded
// to a multiple of tarRecord.
const (
	tarBlock  = 512
	tarRecord = 20 * tarBlock
)

// checkCompressed says what to do about an archive that is compressed.
func (a *Archive) checkCompressed() error {
	begin, _ := a.from.Peek(tarBlock) // any error surfaces on the next read
	if len(begin) == tarBlock && bytes.HasPrefix(begin[257:], []byte("ustar")) {
		return nil // a tar header, even if its file name looks like a compressor's magic
	}
	for _, kind := range []struct{ magic, program string }{
		{"\x1f\x8b", "gzip"}, {"BZh", "bzip2"}, {"\xfd7zXZ\x00", "xz"}, {"\x28\xb5\x2f\xfd", "zstd"},
	} {
		if bytes.HasPrefix(begin, []byte(kind.magic)) {
			return &transfer.SourceError{Err: fmt.Errorf("the archive is compressed: send it through %s -dc first", kind.program)}
		}
	}
	return nil
}

// endTrackingReader reads an archive and notes how it ends.
type endTrackingReader struct{ a *Archive }

func (b endTrackingReader) Read(p []byte) (int, error) {
	n, err := b.a.from.Read(p)
	b.a.read += int64(n)
	if rest := len(bytes.TrimRight(p[:n], "\x00")); rest > 0 {
		b.a.zeros = int64(n - rest)
	} else {
		b.a.zeros += int64(n)
	}
	return n, err
}
