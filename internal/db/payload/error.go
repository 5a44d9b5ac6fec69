package payload

import (
	"errors"
	"fmt"

	"github.com/stardustdb/stardust/internal/storage/catalog"
	"github.com/stardustdb/stardust/internal/storage/heap"
)

// The kinds of errors in this package. Error messages say what happened to what.
var (
	// ErrDamaged: stored bytes are not what they must be. See [IsDamage].
	ErrDamaged = errors.New("stored payload is damaged")
	// ErrNoMemory: the memory budget has no room.
	ErrNoMemory = errors.New("the memory budget has no room")
	// ErrClosed: the upload has finished or was closed, or the reader was closed.
	ErrClosed = errors.New("the stream is closed")
	// ErrGone: a chunk that an upload relied on is no longer stored.
	ErrGone = errors.New("a stored chunk is gone")
	// ErrForgotten: the payload was forgotten after it was opened.
	ErrForgotten = errors.New("the payload was forgotten")
	// ErrNotLocal: the file lacks the chunk, which is in a bucket.
	ErrNotLocal = errors.New("the content is not in the file")
	// ErrArgument: a position or whence makes no sense.
	ErrArgument = errors.New("invalid argument")
)

// IsDamage reports whether an error says that stored bytes or rows are damaged.
func IsDamage(err error) bool {
	return errors.Is(err, ErrDamaged) || errors.Is(err, heap.ErrCorrupt) || errors.Is(err, catalog.ErrCorrupt)
}

// problemError is an error that wraps its kind but prints only its own text.
type problemError struct {
	kind error
	text string
}

func (p *problemError) Error() string { return p.text }
func (p *problemError) Unwrap() error { return p.kind }

func fail(kind error, format string, args ...any) error {
	return &problemError{kind, fmt.Sprintf(format, args...)}
}
