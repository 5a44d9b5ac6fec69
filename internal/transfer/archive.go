package transfer

import (
	"archive/tar"
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
)

var (
	errNoEnd     = errors.New("the archive is incomplete: it has no end marker, so the program that wrote it may have failed")
	errNoArchive = errors.New("the input is not a tar archive")
	errEmpty     = errors.New("the archive is empty, without even an end marker; the program that wrote it may have failed")
)

// archive reads the entries of a tar archive and notices when it was truncated between
// two of them, which tar.Reader mistakes for its end.
type archive struct {
	*tar.Reader
	from  *bufio.Reader
	read  int64 // bytes so far
	zeros int64 // how many of the last ones were zero
}

func newArchive(from io.Reader) *archive {
	a := &archive{from: bufio.NewReader(from)}
	a.Reader = tar.NewReader(archiveBytes{a})
	return a
}

// Next is like tar.Reader.Next. An archive ends with two blocks of zeros; one is
// enough, as for other programs.
func (a *archive) Next() (*tar.Header, error) {
	if a.read == 0 {
		if err := a.checkCompressed(); err != nil {
			return nil, err
		}
	}
	before := a.read
	header, err := a.Reader.Next()
	switch {
	case before == 0 && (errors.Is(err, tar.ErrHeader) || errors.Is(err, io.ErrUnexpectedEOF)):
		return nil, &SourceError{errNoArchive}
	case err != io.EOF:
		return header, err
	case a.read == 0:
		return nil, &SourceError{errEmpty}
	case a.zeros < tarBlock || a.read-before < tarBlock: // anything less is the last entry's padding
		return nil, &SourceError{errNoEnd}
	}
	return nil, err
}

// tarBlock is the size that everything in an archive is a multiple of.
const tarBlock = 512

// checkCompressed says what to do about an archive that is compressed.
func (a *archive) checkCompressed() error {
	begin, _ := a.from.Peek(tarBlock) // any error surfaces on the next read
	if len(begin) == tarBlock && bytes.HasPrefix(begin[257:], []byte("ustar")) {
		return nil // whatever its first name looks like
	}
	for _, kind := range []struct{ magic, program string }{
		{"\x1f\x8b", "gzip"}, {"BZh", "bzip2"}, {"\xfd7zXZ\x00", "xz"}, {"\x28\xb5\x2f\xfd", "zstd"},
	} {
		if bytes.HasPrefix(begin, []byte(kind.magic)) {
			return &SourceError{fmt.Errorf("the archive is compressed: send it through %s -dc first", kind.program)}
		}
	}
	return nil
}

// archiveBytes reads an archive and notes how it ends.
type archiveBytes struct{ a *archive }

func (b archiveBytes) Read(p []byte) (int, error) {
	n, err := b.a.from.Read(p)
	b.a.read += int64(n)
	if rest := len(bytes.TrimRight(p[:n], "\x00")); rest > 0 {
		b.a.zeros = int64(n - rest)
	} else {
		b.a.zeros += int64(n)
	}
	return n, err
}
