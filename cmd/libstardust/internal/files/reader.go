package files

import (
	"io"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/memorywait"
)

// Reader is a stream of a payload whose Read and ReadAt wait for memory, and hold none between
// calls. Calls of Read and Seek must not overlap.
type Reader struct {
	*stardust.PluginStream

	files *Files
}

// Reader wraps a stream that reads a payload.
func (f *Files) Reader(payload *stardust.PluginStream) *Reader { return &Reader{payload, f} }

// ReadAt implements io.ReaderAt.
func (r *Reader) ReadAt(p []byte, offset int64) (int, error) {
	return waitingReader{r.files, r.PluginStream}.ReadAt(p, offset)
}

// Read implements io.Reader. It reads by offset, since the stream's own Read would keep a chunk.
func (r *Reader) Read(p []byte) (int, error) {
	position, err := r.Seek(0, io.SeekCurrent)
	if err != nil {
		return 0, err
	}
	n, err := r.ReadAt(p, position)
	if _, failed := r.Seek(int64(n), io.SeekCurrent); failed != nil {
		return n, failed
	}
	return n, err
}

// waitingReader is a payload whose reads wait for memory.
type waitingReader struct {
	files   *Files
	payload io.ReaderAt
}

func (w waitingReader) ReadAt(p []byte, offset int64) (int, error) {
	return memorywait.ReadAt(w.files.patience, w.payload, p, offset)
}
