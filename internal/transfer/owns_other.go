//go:build !unix

package transfer

import (
	"io/fs"

	"github.com/stardustdb/stardust/internal/attributes"
)

// owns reports false: ownership is unknown on this platform.
func (r *restorer) owns(fs.FileInfo, *attributes.Owner) bool { return false }

// deviceOf returns zero: devices are unknown on this platform.
func deviceOf(fs.FileInfo) uint64 { return 0 }
