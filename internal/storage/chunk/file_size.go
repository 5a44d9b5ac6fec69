package chunk

import (
	"syscall"

	"github.com/stardustdb/stardust/internal/base/status"
)

// MaxFileSize is the size of the largest file that can be written, in bytes. It is that of ext4. Storing a file hashes
// all of it, zeros too, so without a limit a slip in a program's arithmetic would keep a commit busy for years.
const MaxFileSize int64 = 16 << 40

// CheckFileSize returns an error with the code too_large, which wraps syscall.EFBIG, if adding length bytes at an offset
// would make a file larger than MaxFileSize. Neither number may be negative.
func CheckFileSize(offset, length int64) error {
	if offset <= MaxFileSize-length {
		return nil
	}
	return &status.Error{Status: status.InvalidArgument, Code: status.CodeTooLarge, Message: "a file can have at most 16 TiB", Err: syscall.EFBIG}
}
