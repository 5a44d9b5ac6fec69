//go:build !unix

package localfs

import (
	"io/fs"

	"github.com/stardustdb/stardust/internal/base/attributes"
)

// Owns reports false: ownership is unknown on this platform.
func (r *Restorer) Owns(fs.FileInfo, *attributes.Owner) bool { return false }

// DeviceOf returns zero: devices are unknown on this platform.
func DeviceOf(fs.FileInfo) uint64 { return 0 }
