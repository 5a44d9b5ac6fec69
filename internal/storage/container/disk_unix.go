//go:build linux || darwin

package container

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// writePieces writes the pieces consecutively, starting at off. It needs only one system call unless the kernel
// writes less than everything.
func writePieces(f *os.File, off int64, pieces [][]byte) error {
	return transferPieces(f, off, pieces, "pwritev", unix.Pwritev, f.WriteAt)
}

// readPieces fills the pieces from consecutive bytes. It returns io.EOF if the file
// ends too early.
func readPieces(f *os.File, off int64, pieces [][]byte) error {
	return transferPieces(f, off, pieces, "preadv", unix.Preadv, f.ReadAt)
}

// transferPieces reads or writes the pieces at off. It calls the vectored system call all once, and then transfers
// any remainder piece by piece with one. name is the system call's name for errors.
func transferPieces(f *os.File, off int64, pieces [][]byte, name string, all func(int, [][]byte, int64) (int, error), one func([]byte, int64) (int, error)) error {
	if len(pieces) == 1 {
		_, err := one(pieces[0], off)
		return err
	}
	n, err := all(int(f.Fd()), pieces, off)
	for errors.Is(err, unix.EINTR) {
		n, err = all(int(f.Fd()), pieces, off)
	}
	if err != nil {
		return &os.PathError{Op: name, Path: f.Name(), Err: err}
	}
	for _, p := range pieces {
		if n < len(p) {
			if _, err := one(p[n:], off+int64(n)); err != nil {
				return err
			}
			n = len(p)
		}
		off += int64(len(p))
		n -= len(p)
	}
	return nil
}
