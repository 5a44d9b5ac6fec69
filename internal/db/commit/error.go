package commit

import "errors"

// ErrClosed is the error of a write that came after the queue's end.
var ErrClosed = errors.New("the database is closed")

// ErrHeld is the error of a write while writes are held.
var ErrHeld = errors.New("writes to the database are on hold; try again when they are released")
