// Package download answers HTTP requests with payloads.
package download

import (
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
)

// Serve answers a request with a payload, or with what its ranges and conditions
// select, as http.ServeContent does: the header has the type and the ETag already, and
// modified may be zero.
//
// An error means that reading the payload failed. If it is an [UnsentError], the caller can
// still answer; otherwise the only way to tell the client is to close the connection.
func Serve(w http.ResponseWriter, r *http.Request, modified time.Time, reader *stardust.Reader) error {
	if strings.TrimSpace(r.Header.Get("Range")) == "bytes=-0" {
		// For a zero-length suffix range, http.ServeContent answers with a range that
		// ends before it begins.
		r.Header.Set("Range", "bytes="+strconv.FormatInt(reader.Size(), 10)+"-")
	}
	content := &payloadReader{SectionReader: io.NewSectionReader(reader, 0, reader.Size()), reader: reader}
	s := &payloadSender{ResponseWriter: w}
	http.ServeContent(s, r, "", modified, content)
	if content.err == nil || s.held == 0 {
		s.sendHeldStatus()
		return content.err
	}
	for _, name := range []string{"Cache-Control", "Content-Disposition", "Content-Length", "Content-Range", "Content-Type", "ETag", "Last-Modified"} {
		w.Header().Del(name) // these headers describe the payload, not the error
	}
	return &UnsentError{content.err}
}

// UnsentError is the failure to read a payload before the response began.
type UnsentError struct{ Err error }

// Error implements error.
func (e *UnsentError) Error() string { return e.Err.Error() }

// payloadReader reads a payload for http.ServeContent. It remembers that a read failed, which
// http.ServeContent does not report.
type payloadReader struct {
	*io.SectionReader // has the position, and seeks without the database
	reader            *stardust.Reader
	err               error
}

func (c *payloadReader) recordError(err error) error {
	if e, ok := errors.AsType[*stardust.Error](err); ok && e.Status != stardust.StatusCanceled {
		c.err = err
	}
	return err
}

func (c *payloadReader) Read(p []byte) (int, error) {
	n, err := c.SectionReader.Read(p)
	return n, c.recordError(err)
}

// writeN writes at most limit bytes from the position on.
func (c *payloadReader) writeN(w io.Writer, limit int64) (int64, error) {
	at, _ := c.Seek(0, io.SeekCurrent) // these seeks of a section cannot fail
	if _, err := c.reader.Seek(at, io.SeekStart); err != nil {
		return 0, err
	}
	n, err := (*core.Stream)(c.reader).WriteN(w, limit)
	_, _ = c.Seek(n, io.SeekCurrent)
	return n, err
}

// payloadSender sends a payload in larger writes than http.ServeContent would, and announces success
// only once it has bytes to send.
type payloadSender struct {
	http.ResponseWriter
	held int // the status that is held back until the first bytes, or zero
}

func (s *payloadSender) WriteHeader(status int) {
	if s.held = status; status != http.StatusOK && status != http.StatusPartialContent {
		s.sendHeldStatus()
	}
}

func (s *payloadSender) sendHeldStatus() {
	if s.held != 0 {
		s.ResponseWriter.WriteHeader(s.held)
		s.held = 0
	}
}

func (s *payloadSender) Write(p []byte) (int, error) {
	s.sendHeldStatus()
	return s.ResponseWriter.Write(p)
}

// Unwrap lets http.ResponseController reach the connection.
func (s *payloadSender) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// ReadFrom implements io.ReaderFrom, which io.CopyN uses.
func (s *payloadSender) ReadFrom(from io.Reader) (int64, error) {
	part, ok := from.(*io.LimitedReader)
	if ok {
		if c, ok := part.R.(*payloadReader); ok {
			n, err := c.writeN(s, part.N)
			part.N -= n
			return n, c.recordError(err)
		}
	}
	return io.Copy(struct{ io.Writer }{s}, from)
}
