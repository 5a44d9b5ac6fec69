package watch

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// limit returns a watch error, as a *LimitError if a system limit caused it.
func limit(path string, err error) error {
	switch {
	case errors.Is(err, unix.ENOSPC):
		return &LimitError{path, "fs.inotify.max_user_watches", err}
	case errors.Is(err, unix.EMFILE):
		return &LimitError{path, "fs.inotify.max_user_instances, or of open files,", err}
	}
	return fmt.Errorf("%s: cannot be watched: %w", path, err)
}
