package s3

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stardustdb/stardust/gateway/s3/internal/document"
	"github.com/stardustdb/stardust/internal/gateway/admission"
	"github.com/stardustdb/stardust/internal/gateway/s3err"
	"github.com/stardustdb/stardust/objectstore"
)

// sendfileStep is how much the kernel is given to send before the stall timer
// starts again: at 8 MiB a minute a client is slow but alive.
const sendfileStep = 8 << 20

// response writes the answer to one request, and records its status and size.
type response struct {
	w       http.ResponseWriter
	id      string // the request's id, for the client and the log
	head    bool   // no body is sent
	http1   bool
	timeout time.Duration
	buffers *sync.Pool     // the Handler's buffers for copying
	ahead   *readAheadPool // the Handler's buffers for reading ahead

	status int   // the status that was sent, or 0
	sent   int64 // bytes of the body
	broken bool  // the body cannot be completed
}

// writeStatus sends the header.
func (w *response) writeStatus(status int) {
	w.status = status
	w.w.WriteHeader(status)
}

// writeEmpty sends an empty success response.
func (w *response) writeEmpty() {
	w.w.Header().Set("Content-Length", "0")
	w.writeStatus(http.StatusOK)
}

// writeDocument sends an XML document. A HEAD request gets the headers only.
func (w *response) writeDocument(status int, d any) error {
	b, err := document.Marshal(d)
	if err != nil {
		return err
	}
	header := w.w.Header()
	header.Set("Content-Type", "application/xml")
	header.Set("Content-Length", strconv.Itoa(len(b)))
	w.writeStatus(status)
	if !w.head {
		_ = w.write(b) // a client that went away is no error of ours
	}
	return nil
}

// send streams n bytes of an object's body to the client, after the header.
func (w *response) send(body io.Reader, n int64) error {
	if n == 0 {
		return nil
	}
	if body == nil {
		return fmt.Errorf("the store returned no body")
	}
	if file, ok := body.(objectstore.FileBody); ok && w.http1 {
		return w.sendFile(file.File(), n)
	}
	if direct, ok := body.(directBody); ok {
		if sent, err := direct.WriteN(bodyWriter{w}, n); err != nil || sent < n {
			return fmt.Errorf("the body, %d bytes before its end: %w", n-sent, cmp.Or(err, io.ErrUnexpectedEOF))
		}
		return nil
	}
	if n >= minReadAheadSize {
		return w.copyWithReadAhead(body, n)
	}
	return w.copyBody(body, n)
}

// directBody is a body that manages its own buffers, and writes up to n bytes itself.
type directBody interface {
	WriteN(w io.Writer, n int64) (int64, error)
}

// bodyWriter is a response's body as an io.Writer.
type bodyWriter struct{ *response }

func (w bodyWriter) Write(p []byte) (int, error) {
	before := w.sent
	err := w.write(p)
	return int(w.sent - before), err
}

// sendFile has net/http send from the file itself: through io.CopyN it sees an
// *os.File and uses sendfile where the system has it.
func (w *response) sendFile(file *os.File, n int64) error {
	for n > 0 {
		if w.timeout > 0 {
			_ = http.NewResponseController(w.w).SetWriteDeadline(time.Now().Add(w.timeout)) //nolint:forbidigo // the network knows no other clock
		}
		sent, err := io.CopyN(w.w, file, min(n, sendfileStep))
		w.sent += sent
		n -= sent
		if err != nil {
			return fmt.Errorf("sending the body: %w", asClientTimeout(err))
		}
	}
	return nil
}

// copyBody sends through a pooled buffer. It stops at n bytes and fails when
// the body has fewer.
func (w *response) copyBody(body io.Reader, n int64) error {
	buffer := w.buffers.Get().(*[]byte)
	defer w.buffers.Put(buffer)
	for n > 0 {
		piece := (*buffer)[:min(n, int64(len(*buffer)))]
		if err := objectstore.ReadFull(body, piece); err != nil {
			return fmt.Errorf("reading the body, %d bytes before its end: %w", n, err)
		}
		if err := w.write(piece); err != nil {
			return err
		}
		n -= int64(len(piece))
	}
	return nil
}

// write sends bytes of the body.
func (w *response) write(p []byte) error {
	n, err := admission.Send(w.w, w.http1, w.timeout, p)
	w.sent += int64(n)
	if err != nil {
		return fmt.Errorf("sending the body: %w", asClientTimeout(err))
	}
	return nil
}

// asClientTimeout marks a write that timed out as the client's failure.
func asClientTimeout(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return s3err.RequestTimeout.Wrap(err)
	}
	return err
}

const (
	// minReadAheadSize is the minimum size of a body that is read and sent concurrently.
	// Verifying the data as it is read takes as long as sending it.
	minReadAheadSize = 4 << 20
	// A body that is read ahead goes through aheadDepth buffers of aheadBuffer bytes. With less, the reader and the
	// sender spend their time waking each other (docs/design/decisions/sidecar.md).
	aheadDepth, aheadBuffer = 4, 512 << 10
	// maxReadAheadBodies is how many bodies are read ahead at a time. Further ones take turns at
	// reading and sending: so many keep the cores busy anyway.
	maxReadAheadBodies = 16
)

// readAheadPool has the buffers of the bodies that are read ahead. Its zero value is ready.
type readAheadPool struct {
	taken atomic.Int32
	pool  sync.Pool // of *aheadBuffers
}

type aheadBuffers [aheadDepth][aheadBuffer]byte

// take returns the buffers for one body, or nil if all are in use.
func (m *readAheadPool) take() *aheadBuffers {
	if m.taken.Add(1) > maxReadAheadBodies {
		m.taken.Add(-1)
		return nil
	}
	if b, ok := m.pool.Get().(*aheadBuffers); ok {
		return b
	}
	return new(aheadBuffers)
}

func (m *readAheadPool) release(b *aheadBuffers) {
	m.pool.Put(b)
	m.taken.Add(-1)
}

// readAheadPiece is one buffer that was read ahead from a body, or the error of that read.
type readAheadPiece struct {
	data []byte
	err  error
}

// copyWithReadAhead sends n bytes of a body, and reads the next pieces while it sends one. It returns once it no longer reads
// the body.
func (w *response) copyWithReadAhead(body io.Reader, n int64) error {
	buffers := w.ahead.take()
	if buffers == nil {
		return w.copyBody(body, n)
	}
	defer w.ahead.release(buffers)
	free, full := make(chan []byte, aheadDepth), make(chan readAheadPiece, aheadDepth)
	for i := range buffers {
		free <- buffers[i][:]
	}
	go readAhead(body, n, free, full)
	defer func() {
		close(free)
		for range free { // take the free buffers away, so that the reader starts no further read
		}
		for range full { // wait for the reader to end
		}
	}()
	for n > 0 {
		next := <-full
		if next.err != nil {
			return fmt.Errorf("reading the body, %d bytes before its end: %w", n, next.err)
		}
		if err := w.write(next.data); err != nil {
			return err
		}
		n -= int64(len(next.data))
		free <- next.data[:cap(next.data)]
	}
	return nil
}

// readAhead fills the buffers that become free, until n bytes are read, a read
// fails, or free is closed. It closes full.
func readAhead(body io.Reader, n int64, free <-chan []byte, full chan<- readAheadPiece) {
	defer close(full)
	for buffer := range free {
		if n == 0 {
			return
		}
		data := buffer[:min(n, int64(len(buffer)))]
		err := objectstore.ReadFull(body, data)
		full <- readAheadPiece{data, err} // there is room for every buffer
		if err != nil {
			return
		}
		n -= int64(len(data))
	}
}
