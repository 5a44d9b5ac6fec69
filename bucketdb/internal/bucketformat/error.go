package bucketformat

import (
	"errors"
	"fmt"
)

// Errors returned by decoders.
var (
	// ErrCorrupt: the bytes are not what was written.
	ErrCorrupt = errors.New("damaged")
	// ErrNewer: a newer version wrote them.
	ErrNewer = errors.New("written by a newer version; upgrade to read it")
)

func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{ErrCorrupt}, args...)...)
}
