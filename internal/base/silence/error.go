package silence

import (
	"errors"
	"fmt"
	"time"
)

// Error says how long a server was silent. It is a net.Error, and so transient.
type Error time.Duration

// Error implements error.
func (e Error) Error() string { return fmt.Sprintf("the server was silent for %v", time.Duration(e)) }

// Timeout implements net.Error.
func (Error) Timeout() bool { return true }

// Temporary implements net.Error.
func (Error) Temporary() bool { return true }

// Before returns how long a request met silence before it failed with err, or zero.
func Before(err error) time.Duration {
	silent, _ := errors.AsType[Error](err)
	return time.Duration(silent)
}
