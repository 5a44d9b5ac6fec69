package patience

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
// An error means that reading the payload failed. The response has begun by then, so
// the only way to tell the client is to close the connection.
func Serve(w http.ResponseWriter, r *http.Request, modified time.Time, reader *Reader) error {
	if strings.TrimSpace(r.Header.Get("Range")) == "bytes=-0" {
		// For a zero-length suffix range, http.ServeContent answers with a range that
		// ends before it begins.
		r.Header.Set("Range", "bytes="+strconv.FormatInt(reader.Size(), 10)+"-")
	}
	content := &content{reader: reader}
	http.ServeContent(&sender{w}, r, "", modified, content)
	return content.err
}

// content remembers that a read failed, which http.ServeContent does not report.
type content struct {
	reader *Reader
	err    error
}

func (c *content) note(err error) error {
	if e, ok := errors.AsType[*stardust.Error](err); ok && e.Status != stardust.StatusCanceled {
		c.err = err
	}
	return err
}

func (c *content) Read(p []byte) (int, error) {
	n, err := c.reader.Read(p)
	return n, c.note(err)
}

func (c *content) Seek(offset int64, whence int) (int64, error) {
	return c.reader.Seek(offset, whence)
}

// sender sends a payload in larger writes than http.ServeContent would.
type sender struct{ http.ResponseWriter }

// Unwrap lets http.ResponseController reach the connection.
func (s *sender) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// ReadFrom implements io.ReaderFrom, which io.CopyN uses.
func (s *sender) ReadFrom(from io.Reader) (int64, error) {
	part, ok := from.(*io.LimitedReader)
	if ok {
		if c, ok := part.R.(*content); ok {
			n, err := c.reader.WriteN(s.ResponseWriter, part.N)
			part.N -= n
			return n, c.note(err)
		}
	}
	return io.Copy(struct{ io.Writer }{s.ResponseWriter}, from)
}
