//go:build !linux

package watch

import (
	"errors"
	"fmt"
	"syscall"
)

// limit returns a watch error, as a *LimitError if a system limit caused it.
func limit(path string, err error) error {
	if errors.Is(err, syscall.EMFILE) {
		return &LimitError{path, "of open files", err}
	}
	return fmt.Errorf("%s: cannot be watched: %w", path, err)
}
