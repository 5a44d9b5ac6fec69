//go:build !linux

package localfs

import (
	"os"
	"time"
)

// SetLinkTime leaves the time of a symbolic link alone.
func SetLinkTime(*os.Root, string, time.Time) error { return nil }
