package draft

import "errors"

var (
	// ErrNotKept reports that the mirror's policy admits no local copy of an object, or has no capacity for the
	// copy.
	ErrNotKept = errors.New("the policy keeps no copy of the object")
	// ErrHungUp reports that [Feed.HangUp] has closed a GET before its end.
	ErrHungUp = errors.New("the GET was closed while the disk was stalled")
	// ErrRolledBack fails a read that has already returned bytes which were later found to be possibly corrupt.
	ErrRolledBack = errors.New("the download began again after some of its bytes were read")
	// ErrETagMismatch is the cause of a [MismatchError] when the ETag looks like an MD5, but the downloaded bytes
	// have another MD5.
	ErrETagMismatch = errors.New("the bytes do not have the MD5 that their ETag names")
	// ErrClosedBody is returned by a Read on a response body that has been closed.
	ErrClosedBody = errors.New("body is closed")
)

// StartOverError reports that a download must restart from the first byte.
type StartOverError struct {
	Cause         error
	ObjectChanged bool // the object has changed, so the restart needs no backoff
	// CorruptBlockSums has the block checksums of an object that arrived completely but failed its CRC check. They
	// reveal whether a retry receives the same corrupt bytes.
	CorruptBlockSums []uint32
}

func (e *StartOverError) Error() string { return "download must start over: " + e.Cause.Error() }
func (e *StartOverError) Unwrap() error { return e.Cause }

// GetFailedError reports that a feed's GET has failed. The draft itself remains usable.
type GetFailedError struct {
	Cause error
	// FailedAfterLastByte is true if the GET failed after delivering all its bytes. That may be a checksum error,
	// so the bytes may be corrupt.
	FailedAfterLastByte bool
}

func (e *GetFailedError) Error() string { return e.Cause.Error() }
func (e *GetFailedError) Unwrap() error { return e.Cause }

// MismatchError reports that a draft's bytes fail an inconclusive check. The check may not apply to this object, or
// the object in the remote may fail it too.
type MismatchError struct {
	Cause error
	Sum   []byte // the MD5 of the draft's bytes
}

func (e *MismatchError) Error() string { return e.Cause.Error() }
func (e *MismatchError) Unwrap() error { return e.Cause }
