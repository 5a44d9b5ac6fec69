package container

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/ncruces/go-sqlite3"
	"github.com/ncruces/go-sqlite3/vfs"
)

// sideLog is the file of a write-ahead log, as one connection has it open. A
// log that SQLite must not see looks empty, and one that is missing is made when
// it is first written.
type sideLog struct {
	c     *Container
	file  *os.File
	named bool // its name is known to be durable

	// SQLite writes each frame in two pieces. Adjacent ones wait here, to be written together.
	pending   []byte
	pendingAt int64
	// last is the latest piece. It waits apart, since a page may come before the header that precedes it.
	last   []byte
	lastAt int64
}

// mostPending bounds those, in bytes.
const mostPending = 256 << 10

// open returns the file, or nil when there is none to see.
func (l *sideLog) open(create bool) (*os.File, error) {
	if l.file != nil || l.c.logHidden() {
		return l.file, nil
	}
	flag := os.O_RDWR
	if l.c.readOnly {
		flag = os.O_RDONLY
	}
	if create {
		flag |= os.O_CREATE
	}
	f, err := l.c.openLog(flag)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	l.file = f
	return f, nil
}

// ReadAt implements vfs.File.
func (l *sideLog) ReadAt(p []byte, off int64) (int, error) {
	if err := l.flush(); err != nil {
		return 0, writeError(err)
	}
	f, err := l.open(false)
	if err != nil {
		return 0, vfs.SystemError(err, sqlite3.IOERR_READ)
	}
	if f == nil {
		return 0, io.EOF
	}
	return l.c.plainLog(f).ReadAt(p, off)
}

// WriteAt implements vfs.File.
func (l *sideLog) WriteAt(p []byte, off int64) (int, error) {
	f, err := l.open(true)
	if err != nil {
		return 0, err
	}
	if f == nil {
		return 0, ErrReadOnly
	}
	if l.c.keys != nil {
		return l.writeSealed(f, p, off)
	}
	return l.write(p, off)
}

// write writes bytes of the file, at the latest with the next flush.
func (l *sideLog) write(p []byte, off int64) (int, error) {
	precedes := len(l.last) > 0 && off+int64(len(p)) == l.lastAt
	if precedes {
		l.last, l.lastAt = slices.Insert(l.last, 0, p...), off
		return len(p), nil
	}
	if err := l.queueLast(); err != nil {
		return 0, err
	}
	l.last, l.lastAt = append(l.last, p...), off
	return len(p), nil
}

// queueLast adds the latest piece to the pending ones, which it writes first unless they are adjacent.
func (l *sideLog) queueLast() error {
	p := l.last
	l.last = l.last[:0]
	if l.lastAt != l.pendingAt+int64(len(l.pending)) || len(l.pending) >= mostPending {
		if err := l.writePending(); err != nil {
			return err
		}
		l.pendingAt = l.lastAt
	}
	l.pending = append(l.pending, p...)
	return nil
}

// flush writes all that waits, or drops it if that fails: SQLite then gives up its transaction.
func (l *sideLog) flush() error {
	if err := l.queueLast(); err != nil {
		return err
	}
	return l.writePending()
}

func (l *sideLog) writePending() error {
	if len(l.pending) == 0 {
		return nil
	}
	p := l.pending
	l.pending = l.pending[:0]
	return l.c.writeLog(l.file, p, l.pendingAt)
}

// writeSealed writes to the log of an encrypted file. SQLite writes whole
// units, except at the end of some syncs.
func (l *sideLog) writeSealed(f *os.File, p []byte, off int64) (n int, err error) {
	for n < len(p) {
		u := unitAt(off + int64(n))
		begin := off + int64(n) - u.off
		plain := p[n:min(int64(len(p)), int64(n)+u.size-begin)]
		m := len(plain)
		if int64(m) < u.size {
			if err := l.flush(); err != nil {
				return n, err
			}
			whole := make([]byte, u.size)
			if _, err := (&logReader{f, l.c.keys}).ReadAt(whole, u.off); err != nil && !isEOF(err) {
				return n, err
			}
			copy(whole[begin:], plain)
			plain = whole
		}
		sealed, at := u.seal(l.c.keys, plain), u.at
		if u.number == 0 {
			sealed, at = append([]byte(logKind), sealed...), 0
		}
		if _, err := l.write(sealed, at); err != nil {
			return n, err
		}
		n += m
	}
	return n, nil
}

// Truncate implements vfs.File.
func (l *sideLog) Truncate(size int64) error {
	l.pending, l.last = l.pending[:0], l.last[:0] // of a transaction that was rolled back, if anything: a commit is written at once
	f, err := l.open(false)
	if f == nil || err != nil {
		return err
	}
	if l.c.keys != nil {
		size = sealedLogSize(size)
	}
	return l.c.truncateLog(f, size)
}

// Sync implements vfs.File. The first one makes the log's name durable too.
func (l *sideLog) Sync(vfs.SyncFlag) error {
	f, err := l.open(false)
	if f == nil || err != nil {
		return err
	}
	if err := syncFile(f); err != nil || l.named || l.c.Placed() != nil {
		return err
	}
	err = syncDir(l.c.dir(), nil)
	l.named = err == nil
	return err
}

// Size implements vfs.File.
func (l *sideLog) Size() (int64, error) {
	f, err := l.open(false)
	if f == nil || err != nil {
		return 0, err
	}
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	if l.c.keys != nil {
		return plainLogSize(info.Size()), nil
	}
	return info.Size(), nil
}

// Close implements vfs.File.
func (l *sideLog) Close() error {
	if l.file == nil {
		return nil
	}
	return l.file.Close()
}

// Lock implements vfs.File. SQLite locks the main database only.
func (l *sideLog) Lock(vfs.LockLevel) error { return nil }

// Unlock implements vfs.File.
func (l *sideLog) Unlock(vfs.LockLevel) error { return nil }

// CheckReservedLock implements vfs.File.
func (l *sideLog) CheckReservedLock() (bool, error) { return false, nil }

// SectorSize implements vfs.File.
func (l *sideLog) SectorSize() int { return PageSize }

// DeviceCharacteristics implements vfs.File.
func (l *sideLog) DeviceCharacteristics() vfs.DeviceCharacteristic {
	return vfs.IOCAP_POWERSAFE_OVERWRITE
}

// plainLog returns the log as SQLite sees it.
func (c *Container) plainLog(log *os.File) io.ReaderAt {
	if c.keys != nil {
		return &logReader{log, c.keys}
	}
	return log
}

// logSize returns the size in bytes of a log file with so many frames.
func (c *Container) logSize(frames uint64) int64 {
	size := logHeader + int64(frames)*frameSize
	if c.keys != nil {
		return sealedLogSize(size)
	}
	return size
}

func (c *Container) writeLog(log *os.File, p []byte, at int64) error {
	return c.hook.run(Op{Kind: OpWrite, WAL: true, Offset: at, Data: [][]byte{p}}, func() error {
		_, err := log.WriteAt(p, at)
		return err
	})
}

func (c *Container) truncateLog(log *os.File, size int64) error {
	return c.hook.run(Op{Kind: OpTruncate, WAL: true, Offset: size}, func() error { return log.Truncate(size) })
}

func (c *Container) syncLog(log *os.File) error {
	return c.hook.run(Op{Kind: OpSync, WAL: true}, func() error { return syncFile(log) })
}
