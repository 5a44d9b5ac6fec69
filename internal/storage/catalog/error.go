package catalog

import (
	"errors"
	"fmt"

	"github.com/ncruces/go-sqlite3"

	"github.com/stardustdb/stardust/internal/base/status"
)

// ErrCorrupt is wrapped by every error that means stored metadata is damaged.
var ErrCorrupt = errors.New("stored metadata is damaged")

// ErrNewer is wrapped by the error of tables that a newer version made.
var ErrNewer = errors.New("the tables have a newer format")

// ErrFull is wrapped by errors that mean the disk is full.
var ErrFull = errors.New("disk is full")

func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...))
}

// translate marks SQLite's errors that mean damage or a full disk.
func translate(err error) error {
	switch {
	case err == nil, errors.Is(err, ErrCorrupt), errors.Is(err, ErrFull):
		return err
	case errors.Is(err, sqlite3.CORRUPT), errors.Is(err, sqlite3.NOTADB),
		errors.Is(err, sqlite3.IOERR_DATA), errors.Is(err, sqlite3.IOERR_CORRUPTFS),
		errors.Is(err, sqlite3.IOERR_SHORT_READ):
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	case errors.Is(err, sqlite3.FULL), errors.Is(err, sqlite3.IOERR_SHMSIZE): // no room for its shared memory
		return fmt.Errorf("%w: %w", ErrFull, err)
	case errors.Is(err, sqlite3.PROTOCOL), errors.Is(err, sqlite3.BUSY_RECOVERY):
		return &status.Error{Status: status.Conflict, Code: status.CodeInUse, Message: "another process has not finished opening the file, and may be stopped", Err: err}
	}
	return err
}
