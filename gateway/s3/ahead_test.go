package s3

import (
	"bytes"
	"errors"
	"io"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"github.com/stardustdb/stardust/internal/testing/noise"
	"github.com/stardustdb/stardust/objectstore/memory"
)

// A long body arrives intact, even in odd-sized pieces. If the body fails or ends early, or
// the client disconnects, the result is an error along with what was already sent.
func TestALongBodyIsSentWhileItIsRead(t *testing.T) {
	content := noise.Bytes(1, minReadAheadSize+12345)
	failed := errors.New("failed")
	for what, c := range map[string]struct {
		body io.Reader
		sent int
		err  error
	}{
		"whole":         {bytes.NewReader(content), len(content), nil},
		"in odd pieces": {iotest.HalfReader(bytes.NewReader(content)), len(content), nil},
		"longer":        {io.MultiReader(bytes.NewReader(content), strings.NewReader("more")), len(content), nil},
		"short":         {bytes.NewReader(content[:3*aheadBuffer+1]), 3 * aheadBuffer, io.ErrUnexpectedEOF},
		"failing":       {io.MultiReader(bytes.NewReader(content[:aheadBuffer]), iotest.ErrReader(failed)), aheadBuffer, failed},
	} {
		recorder := httptest.NewRecorder()
		w := &response{w: recorder, timeout: -1, ahead: &readAheadPool{}}
		err := w.send(c.body, int64(len(content)))
		if !errors.Is(err, c.err) || c.err == nil && err != nil {
			t.Errorf("%s: %v", what, err)
		}
		if got := recorder.Body.Bytes(); !bytes.Equal(got, content[:c.sent]) || w.sent != int64(c.sent) {
			t.Errorf("%s: %d bytes, sent %d", what, len(got), w.sent)
		}
	}
	w := &response{w: gone{httptest.NewRecorder()}, timeout: -1, ahead: &readAheadPool{}}
	if err := w.send(bytes.NewReader(content), int64(len(content))); !errors.Is(err, io.ErrClosedPipe) || w.sent != 10 {
		t.Errorf("a client that went away: %v, sent %d", err, w.sent)
	}
}

// gone is a client that goes away.
type gone struct{ *httptest.ResponseRecorder }

func (gone) Write([]byte) (int, error) { return 10, io.ErrClosedPipe }

func TestStalledClientsHoldBoundedMemoryAndAllAreServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		content := noise.Bytes(1, minReadAheadSize)
		h, err := NewHandler(memory.New(nil), Options{Bucket: "bucket", Anonymous: true})
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // the second wave finds the buffers given back
			resume := make(chan struct{})
			var clients sync.WaitGroup
			bodies := make([]*bytes.Reader, maxReadAheadBodies+3)
			for i := range bodies {
				bodies[i] = bytes.NewReader(content)
				clients.Go(func() {
					client := &stalled{httptest.NewRecorder(), resume, content}
					w := &response{w: client, timeout: -1, buffers: &h.buffers, ahead: &h.ahead}
					if err := w.send(bodies[i], minReadAheadSize); err != nil || len(client.wants) > 0 {
						t.Errorf("%d bytes before the end: %v", len(client.wants), err)
					}
				})
			}
			synctest.Wait()
			held := 0
			for _, body := range bodies {
				held += len(content) - body.Len()
			}
			if want := maxReadAheadBodies*aheadDepth*aheadBuffer + 3*copyBufferSize; held != want {
				t.Errorf("%d bytes were read and not sent, want %d", held, want)
			}
			close(resume)
			clients.Wait()
		}
	})
}

// stalled is a client that takes nothing until it resumes, and then only what it wants.
type stalled struct {
	*httptest.ResponseRecorder
	resume chan struct{}
	wants  []byte
}

func (s *stalled) Write(p []byte) (int, error) {
	<-s.resume
	if !bytes.HasPrefix(s.wants, p) {
		return 0, errors.New("other bytes")
	}
	s.wants = s.wants[len(p):]
	return len(p), nil
}

// Drivers report a wrong checksum together with the last bytes.
func TestABodyThatFailsItsChecksumIsNotCompleted(t *testing.T) {
	wrong := errors.New("wrong checksum")
	buffers := &sync.Pool{New: func() any { return new(make([]byte, copyBufferSize)) }}
	for _, size := range []int64{1000, minReadAheadSize} {
		w := &response{w: httptest.NewRecorder(), timeout: -1, buffers: buffers, ahead: &readAheadPool{}}
		body := iotest.DataErrReader(io.MultiReader(bytes.NewReader(make([]byte, size)), iotest.ErrReader(wrong)))
		if err := w.send(body, size); !errors.Is(err, wrong) || w.sent == size {
			t.Errorf("%d of %d bytes were sent: %v", w.sent, size, err)
		}
	}
}
