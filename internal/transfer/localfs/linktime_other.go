//go:build !linux && !darwin

package localfs

import (
	"errors"
	"fmt"
	"os"
	"time"
)

// SetLinkTime cannot set the time of a symbolic link here.
func SetLinkTime(*os.Root, string, time.Time) error {
	return fmt.Errorf("its time: %w", errors.ErrUnsupported)
}
