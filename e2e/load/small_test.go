package load

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"time"
)

// rounds is how often measurements with and without an upload alternate, so that
// background load affects both.
const rounds = 5

// endless is a body that yields unique bytes until its context ends, and then an error.
type endless struct {
	ctx  context.Context //nolint:containedctx // of this body's request
	base []byte
	rest []byte
	n    uint64
	sent int64
}

func (b *endless) Read(p []byte) (int, error) {
	if err := b.ctx.Err(); err != nil {
		return 0, err
	}
	if len(b.rest) == 0 {
		b.n++
		b.rest = stamp(b.base, b.n)
	}
	n := copy(p, b.rest)
	b.rest = b.rest[n:]
	b.sent += int64(n)
	return n, nil
}

// slowest returns the 99th percentile read latency.
func slowest(t *testing.T, d time.Duration, to *target, names []string) (p99 time.Duration, reads int) {
	t.Helper()
	var took []time.Duration
	for end := time.Now().Add(d); time.Now().Before(end); {
		began := time.Now()
		if n, err := to.get(names[rand.IntN(len(names))]); err != nil || n != smallSize {
			t.Fatalf("%d bytes, %v", n, err)
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	return took[len(took)*99/100], len(took)
}

// smallSize is the size of the files read during the upload.
const smallSize = 4 << 10

// Small reads continue during an endless upload: their 99th percentile latency may grow
// at most fivefold.
func TestSmallReadsGoOnBesideALargeUpload(t *testing.T) {
	d := phase(t)
	s := start(t)
	to := plain(t.Context(), manyConnections(t), s.base+"v1/files/")
	base := make([]byte, bodySize)
	for i := range base {
		base[i] = byte(rand.Uint32())
	}
	names := make([]string, 500)
	for i := range names {
		names[i] = fmt.Sprintf("small-%d", i)
		if err := to.put(names[i], content(base, uint64(i))[:smallSize]); err != nil {
			t.Fatal(err)
		}
	}
	var ratios []float64
	for range rounds {
		without, _ := slowest(t, d/2, to, names)
		ctx, stop := context.WithCancel(t.Context())
		body, done := &endless{ctx: ctx, base: bytes.Clone(base)}, make(chan struct{})
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, s.base+"v1/files/large", io.NopCloser(body))
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			defer close(done)
			if answer, err := http.DefaultClient.Do(request); err == nil { // it ends with the body's error
				_ = answer.Body.Close()
			}
		}()
		with, reads := slowest(t, d/2, to, names)
		stop()
		<-done
		t.Logf("without %v, beside an upload of %d MiB %v (%d reads)", without, body.sent>>20, with, reads)
		ratios = append(ratios, float64(with)/float64(without))
	}
	slices.Sort(ratios)
	t.Logf("ratios: %.1f", ratios)
	if ratios[rounds/2] > 5 {
		t.Errorf("one small read in a hundred takes %.1f times as long beside a large upload", ratios[rounds/2])
	}
	if most := s.memory(); most > maxMemory {
		t.Errorf("%d MiB of memory", most>>20)
	}
}
