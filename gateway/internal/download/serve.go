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
	content := &content{SectionReader: io.NewSectionReader(reader, 0, reader.Size()), reader: reader}
	s := &sender{ResponseWriter: w}
	http.ServeContent(s, r, "", modified, content)
	if content.err == nil || s.held == 0 {
		s.begin()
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

// content remembers that a read failed, which http.ServeContent does not report.
type content struct {
	*io.SectionReader // has the position, and seeks without the database
	reader            *stardust.Reader
	err               error
}

func (c *content) recordError(err error) error {
	if e, ok := errors.AsType[*stardust.Error](err); ok && e.Status != stardust.StatusCanceled {
		c.err = err
	}
	return err
}

func (c *content) Read(p []byte) (int, error) {
	n, err := c.SectionReader.Read(p)
	return n, c.recordError(err)
}

// writeN writes at most limit bytes from the position on.
func (c *content) writeN(w io.Writer, limit int64) (int64, error) {
	at, _ := c.Seek(0, io.SeekCurrent) // these seeks of a section cannot fail
	if _, err := c.reader.Seek(at, io.SeekStart); err != nil {
		return 0, err
	}
	n, err := c.reader.WriteN(w, limit)
	_, _ = c.Seek(n, io.SeekCurrent)
	return n, err
}

// sender sends a payload in larger writes than http.ServeContent would, and announces success
// only once it has bytes to send.
type sender struct {
	http.ResponseWriter
	held int // the status that is held back until the first bytes, or zero
}

func (s *sender) WriteHeader(status int) {
	if s.held = status; status != http.StatusOK && status != http.StatusPartialContent {
		s.begin()
	}
}

func (s *sender) begin() {
	if s.held != 0 {
		s.ResponseWriter.WriteHeader(s.held)
		s.held = 0
	}
}

func (s *sender) Write(p []byte) (int, error) {
	s.begin()
	return s.ResponseWriter.Write(p)
}

// Unwrap lets http.ResponseController reach the connection.
func (s *sender) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// ReadFrom implements io.ReaderFrom, which io.CopyN uses.
func (s *sender) ReadFrom(from io.Reader) (int64, error) {
	part, ok := from.(*io.LimitedReader)
	if ok {
		if c, ok := part.R.(*content); ok {
			n, err := c.writeN(s, part.N)
			part.N -= n
			return n, c.recordError(err)
		}
	}
	return io.Copy(struct{ io.Writer }{s}, from)
}
