package draft

import "errors"

var (
	// ErrNotKept says that the policy admits no copy of an object, or has no room for it.
	ErrNotKept = errors.New("the policy keeps no copy of the object")
	// ErrTakenBack fails a read that has returned bytes which may be wrong.
	ErrTakenBack = errors.New("the download began again after some of its bytes were read")
	// ErrETag is the cause of a doubt about bytes that do not have the MD5 which their ETag seems to name.
	ErrETag = errors.New("the bytes do not have the MD5 that their ETag names")
	// ErrClosedBody is the error of a Read after Close.
	ErrClosedBody = errors.New("body is closed")
)

// StartOverError says that a download must begin again from the first byte.
type StartOverError struct {
	Cause   error
	Changed bool // the object changed, so there is nothing to wait for
	// Wrong are the block checksums of an object that arrived whole, and fails its CRC.
	Wrong []uint32
}

func (e *StartOverError) Error() string { return "download must start over: " + e.Cause.Error() }
func (e *StartOverError) Unwrap() error { return e.Cause }

// BrokenError says that a feed's GET has failed, and the draft has not.
type BrokenError struct {
	Cause error
	// Disowned says that it failed after the last byte, so that its bytes may be wrong.
	Disowned bool
}

func (e *BrokenError) Error() string { return e.Cause.Error() }
func (e *BrokenError) Unwrap() error { return e.Cause }

// DoubtError says that a draft's bytes fail a check that may itself be wrong, or that the remote's own
// bytes may fail too.
type DoubtError struct {
	Cause error
	Sum   []byte // the MD5 of the bytes
}

func (e *DoubtError) Error() string { return e.Cause.Error() }
func (e *DoubtError) Unwrap() error { return e.Cause }
