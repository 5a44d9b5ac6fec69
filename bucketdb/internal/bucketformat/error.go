package bucketformat

import (
	"errors"
	"fmt"
)

// Errors returned by decoders.
var (
	// ErrCorrupt means that an object's bytes differ from what was written.
	ErrCorrupt = errors.New("damaged")
	// ErrNewer means that an object was written by a newer release, in a format that this one cannot read.
	ErrNewer = errors.New("written by a newer version; upgrade to read it")
)

func corruptErrorf(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrCorrupt}, args...)...)
}
