package container

import (
	"errors"
	"io"
	"io/fs"
	"os"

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
}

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
	f, err := l.open(false)
	if err != nil {
		return 0, vfs.SystemError(err, sqlite3.IOERR_READ)
	}
	if f == nil {
		return 0, io.EOF
	}
	if l.c.keys != nil {
		return (&logReader{f, l.c.keys}).ReadAt(p, off)
	}
	return f.ReadAt(p, off)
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
	return l.write(f, p, off)
}

// write writes bytes of the file. All that goes to the disk passes the hook here.
func (l *sideLog) write(f *os.File, p []byte, off int64) (n int, err error) {
	err = l.c.hook.run(Op{Kind: OpWrite, WAL: true, Offset: off, Data: [][]byte{p}}, func() (err error) {
		n, err = f.WriteAt(p, off)
		return err
	})
	return n, err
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
		if _, err := l.write(f, sealed, at); err != nil {
			return n, err
		}
		n += m
	}
	return n, nil
}

// Truncate implements vfs.File.
func (l *sideLog) Truncate(size int64) error {
	f, err := l.open(false)
	if f == nil || err != nil {
		return err
	}
	if l.c.keys != nil {
		size = sealedLogSize(size)
	}
	return l.c.hook.run(Op{Kind: OpTruncate, WAL: true, Offset: size}, func() error { return f.Truncate(size) })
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
