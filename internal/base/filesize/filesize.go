// Package filesize has the size of the largest file, which every writer checks.
package filesize

import (
	"syscall"

	"github.com/stardustdb/stardust/internal/base/status"
)

// Max is the size of the largest file that can be written, in bytes. It is that of ext4. Storing a file hashes
// all of it, zeros too, so without a limit a slip in a program's arithmetic would keep a commit busy for years.
const Max int64 = 16 << 40

// Check returns an error with the code too_large, which wraps syscall.EFBIG, if adding length bytes at an offset
// would make a file larger than Max. Neither number may be negative.
func Check(offset, length int64) error {
	if offset <= Max-length {
		return nil
	}
	return &status.Error{Status: status.InvalidArgument, Code: status.CodeTooLarge, Message: "a file can have at most 16 TiB", Err: syscall.EFBIG}
}
