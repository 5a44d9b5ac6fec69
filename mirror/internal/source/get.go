// Package source reads from a mirror's remote: a [Get] that notices a stalled connection, a
// [Reader] that stays within one version, and a [Retrier] for the mirror's own calls.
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

// CopySize is how much of a body is held in memory at a time, in bytes.
const CopySize = 256 << 10

// Get is a remote body that one goroutine reads. The zero value is closed.
type Get struct {
	body    io.ReadCloser
	At, End int64 // the next byte and the end, as offsets in the object
	Whole   bool  // it was asked for without a range, so its driver checks it
	call    *silence.Timer
	paused  bool // the timer is paused while received bytes are processed
}

// Open makes the GET, with stall as its stall timeout. Close closes the
// result's Body.
func (s *Get) Open(ctx context.Context, remote objectstore.Store, path objectstore.Path, options *objectstore.GetOptions, stall time.Duration) (*objectstore.GetResult, error) {
	call := Watch(ctx, stall)
	result, err := remote.Get(call, path, options)
	if err != nil {
		err = ExplainStall(call, err)
		call.Stop()
		return nil, err
	}
	call.Reset()
	*s = Get{body: result.Body, At: result.Start, End: result.End, Whole: options.Range == nil, call: call}
	if result.Body == nil {
		call.Stop()
	}
	return result, nil
}

// read reads into p, which is not longer than what is left. An early end is
// io.ErrUnexpectedEOF.
func (s *Get) read(p []byte) (int, error) {
	if s.paused {
		s.call.Reset()
	}
	n, err := s.body.Read(p)
	s.At += int64(n)
	s.paused = n > 0
	if s.paused {
		s.call.Pause()
	}
	switch {
	case err == io.EOF && s.At < s.End:
		err = fmt.Errorf("body ended at byte %d of %d: %w", s.At, s.End, io.ErrUnexpectedEOF)
	case err == io.EOF:
		err = nil // finish will see it again
	}
	return n, ExplainStall(s.call, err)
}

// ReadToEnd is read, and finish with the last bytes. It closes a source that has ended well.
func (s *Get) ReadToEnd(p []byte) (n int, err error) {
	if s.At < s.End {
		n, err = s.read(p)
	}
	if err == nil {
		err = s.finish()
	}
	return n, err
}

// finish checks, once everything was read, that the body ends there: it may
// report that its bytes were wrong.
func (s *Get) finish() error {
	if s.At < s.End {
		return nil
	}
	if s.paused {
		s.call.Reset()
	}
	var one [1]byte
	n, err := io.ReadFull(s.body, one[:])
	switch {
	case n > 0:
		return fmt.Errorf("body is longer than its %d bytes", s.End)
	case err != io.EOF:
		return ExplainStall(s.call, err)
	}
	s.Close()
	return nil
}

// Unread puts back the bytes that were read last, also if the body has ended with them.
func (s *Get) Unread(p []byte) {
	rest := s.body
	if rest == nil {
		rest = io.NopCloser(bytes.NewReader(nil))
		s.call = Watch(context.Background(), 0)
	}
	s.At -= int64(len(p))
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
		s.call.Stop()
	}
}

// Read implements io.Reader.
func (s *Get) Read(p []byte) (int, error) {
	if err := s.call.Err(); err != nil {
		return 0, ExplainStall(s.call, err) // a Body need not look at its context
	}
	return s.read(p)
}

// ReadAll reads the rest and closes the source. Its memory grows with the bytes
// that come, not by the size that was promised.
func (s *Get) ReadAll() ([]byte, error) {
	defer s.Close()
	if s.body == nil {
		return nil, errors.New("the remote gave no body")
	}
	var data bytes.Buffer
	data.Grow(int(min(max(0, s.End-s.At), CopySize)))
	for s.At < s.End {
		if _, err := data.ReadFrom(io.LimitReader(s, s.End-s.At)); err != nil {
			return nil, err
		}
	}
	if err := s.finish(); err != nil {
		return nil, err
	}
	return data.Bytes(), nil
}
