package watch

import (
	"errors"
	"fmt"
	"os"
)

// marker is a pipe that is watched, too: the change caused by writing to it
// arrives after all earlier changes.
type marker struct {
	read, write *os.File
	path        string
}

// newMarker returns a marker, or nil if no pipe can be made.
func newMarker() *marker {
	read, write, err := os.Pipe()
	if err != nil {
		return nil
	}
	return &marker{read, write, fmt.Sprintf("/proc/self/fd/%d", write.Fd())}
}

func (m *marker) touch() error {
	_, err := m.write.Write([]byte{0})
	return err
}

func (m *marker) close() { _ = errors.Join(m.read.Close(), m.write.Close()) } // the pipe holds no data that matters
