//go:build unix

package load

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stardustdb/stardust/internal/testing/need"
)

// rounds is how often measurements with and without an upload alternate, so that
// background load affects both.
const rounds = 3

// endless is a body that yields unique bytes until its context ends, and then an error.
type endless struct {
	ctx  context.Context //nolint:containedctx // of this body's request
	base []byte
	rest []byte
	n    uint64
	sent atomic.Int64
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
	b.sent.Add(int64(n))
	return n, nil
}

// slowest returns the 99th percentile latency of reads that go on until done.
func slowest(t *testing.T, to *target, names []string, done func() bool) (p99 time.Duration, reads int) {
	t.Helper()
	var took []time.Duration
	for len(took) == 0 || !done() {
		began := time.Now()
		if n, err := to.get(names[rand.IntN(len(names))]); err != nil || n != smallSize {
			t.Fatalf("%d bytes, %v", n, err)
		}
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	return took[len(took)*99/100], len(took)
}

// The sizes of the files that are read, and of the upload meanwhile.
const smallSize, largeSize = 4 << 10, 10 << 30

// Small reads continue during an upload of 10 GiB: their 99th percentile latency may grow
// at most fivefold.
func TestSmallReadsGoOnBesideALargeUpload(t *testing.T) {
	need.BeforeRelease(t)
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
		began := time.Now()
		without, _ := slowest(t, to, names, func() bool { return time.Since(began) > d/2 })
		ctx, stop := context.WithCancel(t.Context())
		body, done := &endless{ctx: ctx, base: bytes.Clone(base)}, make(chan struct{})
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, s.base+"v1/files/large", io.NopCloser(body))
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			defer close(done)
			defer stop()
			if answer, err := http.DefaultClient.Do(request); err == nil { // it ends with the body's error
				_ = answer.Body.Close()
			}
		}()
		with, reads := slowest(t, to, names, func() bool { return body.sent.Load() >= largeSize || ctx.Err() != nil })
		stop()
		<-done
		if body.sent.Load() < largeSize {
			t.Fatalf("the upload ended after %d MiB", body.sent.Load()>>20)
		}
		t.Logf("without %v, beside an upload of %d MiB %v (%d reads)", without, body.sent.Load()>>20, with, reads)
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
