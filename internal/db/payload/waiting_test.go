package payload

import (
	"bytes"
	"testing"

	"github.com/stardustdb/stardust/internal/testing/noise"
)

// recorder is a buffer that knows where each write ended.
type recorder struct {
	bytes.Buffer
	ends []int64
}

func (w *recorder) Write(p []byte) (int, error) {
	w.ends = append(w.ends, int64(w.Len()+len(p)))
	return w.Buffer.Write(p)
}

func TestADownloadSplitsNoBlock(t *testing.T) {
	p := newFixture(t, 64<<20)
	data := noise.Bytes(1, 8<<20)
	published := p.upload(t, data)
	for _, start := range []int64{0, 1, blockSize - 1, 5<<20 + 7} {
		r := p.open(t, published)
		r.EnableWaitForMemory()
		r.position = start
		var got recorder
		_, _, err := r.WriteTo(t.Context(), &got)
		if err != nil || !bytes.Equal(got.Bytes(), data[start:]) {
			t.Fatalf("from %d: wrong bytes: %v", start, err)
		}
		for _, end := range got.ends[:len(got.ends)-1] {
			at, err := r.locate(t.Context(), start+end)
			if err != nil || (start+end-at.start)%blockSize != 0 {
				t.Fatalf("from %d: a piece ends at byte %d of its chunk: %v", start, start+end-at.start, err)
			}
		}
	}
}

func TestADownloadThroughASmallBufferIsWhole(t *testing.T) {
	p := newFixture(t, 64<<20)
	p.copyBuffersInUse.Store(maxLargeCopyBuffers)
	data := noise.Bytes(1, 8<<20)
	r := p.open(t, p.upload(t, data))
	r.EnableWaitForMemory()
	var got bytes.Buffer
	_, _, err := r.WriteTo(t.Context(), &got)
	if err != nil || !bytes.Equal(got.Bytes(), data) {
		t.Errorf("%d bytes, or wrong ones: %v", got.Len(), err)
	}
}
