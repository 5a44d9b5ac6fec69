// Package source reads from a mirror's remote store. A [Get] is a response body that detects a stalled connection.
// A [Reader] reads ranges of one object version. A [Retrier] retries the remote calls that the mirror makes on its
// own behalf.
package source

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/stardustdb/stardust/internal/base/silence"
	"github.com/stardustdb/stardust/objectstore"
)

// CopyBufferSize is how many bytes of a body are held in memory at a time while the body is copied.
const CopyBufferSize = 256 << 10

// Get is the response body of a GET to the remote, with a stall timeout. Only one goroutine may use it at a time.
// The zero value is closed.
type Get struct {
	body          io.ReadCloser
	Offset, End   int64 // object offsets of the next byte and of the body's end
	IsWholeObject bool  // requested without a range, so the store's driver verifies the checksum
	stallTimer    *silence.Timer
	isTimerPaused bool // the timer is paused while received bytes are processed
}

// Open sends the GET, with stall as its stall timeout. [Get.Close] closes the Body of the returned result.
func (s *Get) Open(ctx context.Context, remote objectstore.Store, path objectstore.Path, options *objectstore.GetOptions, stall time.Duration) (*objectstore.GetResult, error) {
	call := WithStallTimeout(ctx, stall)
	result, err := remote.Get(call, path, options)
	if err != nil {
		err = WrapStallError(call, err)
		call.Stop()
		return nil, err
	}
	call.Reset()
	*s = Get{body: result.Body, Offset: result.Start, End: result.End, IsWholeObject: options.Range == nil, stallTimer: call}
	if result.Body == nil {
		call.Stop()
	}
	return result, nil
}

// read reads into p, which must not be longer than the rest of the body. It returns io.ErrUnexpectedEOF if the body
// ends early.
func (s *Get) read(p []byte) (int, error) {
	if s.isTimerPaused {
		s.stallTimer.Reset()
	}
	n, err := s.body.Read(p)
	s.Offset += int64(n)
	s.isTimerPaused = n > 0
	if s.isTimerPaused {
		s.stallTimer.Pause()
	}
	switch {
	case err == io.EOF && s.Offset < s.End:
		err = fmt.Errorf("body ended at byte %d of %d: %w", s.Offset, s.End, io.ErrUnexpectedEOF)
	case err == io.EOF:
		err = nil // checkEnd will see the EOF again
	}
	return n, WrapStallError(s.stallTimer, err)
}

// ReadAndCheckEnd reads into p. After the last byte it also checks that the body ends without an error, and then
// closes the Get.
func (s *Get) ReadAndCheckEnd(p []byte) (n int, err error) {
	if s.Offset < s.End {
		n, err = s.read(p)
	}
	if err == nil {
		err = s.checkEnd()
	}
	return n, err
}

// checkEnd does nothing until all bytes have been read. It then reads the body's EOF and closes the Get. In place
// of EOF, the driver may return an error which reports that the bytes were corrupt.
func (s *Get) checkEnd() error {
	if s.Offset < s.End {
		return nil
	}
	if s.isTimerPaused {
		s.stallTimer.Reset()
	}
	var one [1]byte
	n, err := io.ReadFull(s.body, one[:])
	switch {
	case n > 0:
		return fmt.Errorf("body is longer than its %d bytes", s.End)
	case err != io.EOF:
		return WrapStallError(s.stallTimer, err)
	}
	s.Close()
	return nil
}

// Unread pushes back p, the bytes that were read last, so that the next read returns them again. It also works
// after the Get was closed at the end of its body.
func (s *Get) Unread(p []byte) {
	rest := s.body
	if rest == nil {
		rest = io.NopCloser(bytes.NewReader(nil))
		s.stallTimer = WithStallTimeout(context.Background(), 0)
	}
	s.Offset -= int64(len(p))
	s.body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(p), rest), rest}
}

// IsOpen reports whether there is a body to read.
func (s *Get) IsOpen() bool { return s.body != nil }

// Close closes the body, if there is one.
func (s *Get) Close() {
	if s.body != nil {
		_ = s.body.Close()
		s.body = nil
		s.stallTimer.Stop()
	}
}

// Read implements io.Reader.
func (s *Get) Read(p []byte) (int, error) {
	if err := s.stallTimer.Err(); err != nil {
		return 0, WrapStallError(s.stallTimer, err) // a Body is not required to check its context
	}
	return s.read(p)
}

// ReadAll reads the rest of the body and closes the Get. It allocates memory as bytes arrive, instead of trusting
// the size that the remote announced.
func (s *Get) ReadAll() ([]byte, error) {
	defer s.Close()
	if s.body == nil {
		return nil, errors.New("the remote gave no body")
	}
	var data bytes.Buffer
	data.Grow(int(min(max(0, s.End-s.Offset), CopyBufferSize)))
	for s.Offset < s.End {
		if _, err := data.ReadFrom(io.LimitReader(s, s.End-s.Offset)); err != nil {
			return nil, err
		}
	}
	if err := s.checkEnd(); err != nil {
		return nil, err
	}
	return data.Bytes(), nil
}
