package container

import (
	"encoding/binary"
	"errors"
	"io"

	"github.com/stardustdb/stardust/internal/storage/seal"
)

// The log of an encrypted file begins with logKind, and stores SQLite's log in
// separately encrypted units: the log's header, then each frame's header and page, as
// SQLite writes them. A unit is bound to its number.
const (
	logKind = "\x89Stardust WAL\r\n\x1a"

	sealedLogHeader = int64(len(logKind)) + logHeader + seal.Overhead
	sealedHeader    = frameHeader + seal.Overhead
	sealedFrame     = frameSize + 2*seal.Overhead
)

// logUnit is a range of a log that is encrypted as a whole.
type logUnit struct {
	number int64
	off    int64 // in the log as SQLite sees it
	size   int64
	at     int64 // in the file
}

// unitAt returns the unit that holds an offset of the log as SQLite sees it.
func unitAt(off int64) logUnit {
	if off < logHeader {
		return logUnit{0, 0, logHeader, int64(len(logKind))}
	}
	frame := (off - logHeader) / frameSize
	u := logUnit{1 + 2*frame, logHeader + frame*frameSize, frameHeader, sealedLogHeader + frame*sealedFrame}
	if off >= u.off+frameHeader {
		return logUnit{u.number + 1, u.off + frameHeader, PageSize, u.at + sealedHeader}
	}
	return u
}

// plainLogSize returns how much of a log SQLite sees, given the file's size. A partial
// unit does not count.
func plainLogSize(size int64) int64 {
	if size < sealedLogHeader {
		return 0
	}
	frames, rest := (size-sealedLogHeader)/sealedFrame, (size-sealedLogHeader)%sealedFrame
	n := logHeader + frames*frameSize
	if rest >= sealedHeader {
		n += frameHeader
	}
	return n
}

// sealedLogSize is the reverse of plainLogSize.
func sealedLogSize(size int64) int64 {
	if size == 0 {
		return 0
	}
	last := unitAt(size - 1)
	return last.at + last.size + seal.Overhead
}

// logReader reads the log of an encrypted file as if it were a plain one. A unit that
// fails to decrypt reads as zeros, which match none of SQLite's checksums: as after a
// crash, that is the log's end, and an error where a page must be. It may be used
// concurrently.
type logReader struct {
	file io.ReaderAt
	keys *seal.Keys
}

// ReadAt implements io.ReaderAt.
func (r *logReader) ReadAt(p []byte, off int64) (n int, err error) {
	var buffer [sealedFrame]byte
	for n < len(p) {
		u := unitAt(off + int64(n))
		// A frame's header and page are read at once when both are wanted.
		raw := buffer[:u.size+seal.Overhead]
		if u.size == frameHeader && int64(len(p)-n) > u.off+u.size-off-int64(n) {
			raw = buffer[:]
		}
		got, err := r.file.ReadAt(raw, u.at)
		if got < len(raw) && !errors.Is(err, io.EOF) {
			return n, err
		}
		for rest := raw[:got]; len(rest) > 0 && n < len(p); {
			sealed := u.size + seal.Overhead
			if int64(len(rest)) < sealed {
				return n, io.EOF
			}
			n += copy(p[n:], r.open(u, rest[:sealed])[off+int64(n)-u.off:])
			rest = rest[sealed:]
			u = unitAt(u.off + u.size)
		}
		if got < len(raw) && n < len(p) {
			return n, io.EOF
		}
	}
	return n, nil
}

// open decrypts a unit in place and returns its content.
func (r *logReader) open(u logUnit, sealed []byte) []byte {
	message := sealed[seal.SaltSize:]
	plain, err := r.keys.Log.At(sealed[:seal.SaltSize]).Open(message[:0], message, 0, u.context())
	if err != nil {
		clear(message)
		return message[:u.size]
	}
	return plain
}

func (u logUnit) context() []byte {
	return binary.LittleEndian.AppendUint64(nil, uint64(u.number))
}

// seal returns the encrypted bytes stored for a unit.
func (u logUnit) seal(keys *seal.Keys, plain []byte) []byte {
	s := keys.Log.New()
	p := make([]byte, 0, int64(len(logKind))+u.size+seal.Overhead)
	return s.Seal(append(p, s.Salt()...), plain, 0, u.context())
}
