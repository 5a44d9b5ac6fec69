package container

import (
	"errors"
	"fmt"
)

// ShortError is [ErrTruncated] for a file whose proper length is known.
type ShortError struct {
	// Want is how many bytes the file should have, at least.
	Want   int64
	detail string
}

func (e *ShortError) Error() string { return fmt.Sprintf("%v: %s", ErrTruncated, e.detail) }

// Unwrap returns ErrTruncated.
func (e *ShortError) Unwrap() error { return ErrTruncated }

// Lengthen appends zeros to a file until it has size bytes, and never shortens it. Checksums and digests
// reveal the zeros as damage. It returns a *LockedError while a writer has the file, or an error of package fs.
func Lengthen(path string, size int64) (err error) {
	w, err := lockWreck(path, true)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	now, err := w.Size()
	if err != nil || now >= size {
		return err
	}
	f, _, err := openFile(w.Path(), false)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Close())
}
