package bucket

import (
	"bytes"
	"errors"
	"sync/atomic"
)

// loan lends bytes to a store for the time of one call. An HTTP client keeps the last request of each idle
// connection, and would otherwise keep a whole pack in memory with it.
type loan struct{ reader atomic.Pointer[bytes.Reader] }

var errLoanEnded = errors.New("the body was read after its write had returned")

func lend(data []byte) *loan {
	l := new(loan)
	l.reader.Store(bytes.NewReader(data))
	return l
}

// ReadAt implements io.ReaderAt.
func (l *loan) ReadAt(p []byte, off int64) (int, error) {
	reader := l.reader.Load()
	if reader == nil {
		return 0, errLoanEnded
	}
	return reader.ReadAt(p, off)
}

func (l *loan) end() { l.reader.Store(nil) }
