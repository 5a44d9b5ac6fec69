package sidecar

import (
	"io"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stardustdb/stardust/internal/faultfs"
	"github.com/stardustdb/stardust/internal/testing/simfs"
)

// throttler is a link to a bucket that refuses the next few requests.
type throttler struct{ next, refused atomic.Int64 }

func (l *throttler) RoundTrip(r *http.Request) (*http.Response, error) {
	if l.next.Add(-1) < 0 {
		return withoutReuse{}.RoundTrip(r)
	}
	l.refused.Add(1)
	if r.Body != nil {
		_, _ = io.Copy(io.Discard, r.Body)
		_ = r.Body.Close()
	}
	body := io.NopCloser(strings.NewReader("<Error><Code>SlowDown</Code></Error>"))
	return &http.Response{StatusCode: http.StatusServiceUnavailable, Header: http.Header{}, Body: body, Request: r}, nil
}

// refusals counts the requests that were refused. A nil throttler refuses none.
func (l *throttler) refusals() int64 {
	if l == nil {
		return 0
	}
	return l.refused.Load()
}

// weather is what goes wrong around a sidecar, or around a client that has none.
type weather struct {
	random  *rand.Rand
	link    throttler
	disk    *simfs.FS
	freezer freezer
	full    atomic.Bool
	// How often the disk has shown that it is full, and has held a call.
	refused, held atomic.Int64
}

const weatherDir = "/mirror"

func newWeather(seed uint64) *weather {
	return &weather{random: rand.New(rand.NewPCG(seed, 1)), disk: simfs.New()}
}

// surround puts a sidecar's directory on the weather's disk.
func (w *weather) surround(o *Options) {
	o.Dir, o.Mirror.DiskTimeout = weatherDir, 100*time.Millisecond
	o.Mirror.VFS = faultfs.New(w.disk, func(op faultfs.Op, _ string) error {
		if w.freezer.hold(op) {
			w.held.Add(1)
		}
		if w.full.Load() && op == faultfs.OpWrite {
			w.refused.Add(1)
			return syscall.ENOSPC
		}
		return nil
	})
}

// change comes before each step of a client. What it does to the disk lasts for several steps.
func (w *weather) change() {
	w.link.next.Store(0)
	switch w.random.IntN(60) {
	case 0, 1, 2, 3, 4, 5:
		w.link.next.Store(1 + w.random.Int64N(4))
	case 6, 7:
		w.freezer.freeze(w.random.IntN(2) == 0)
	case 8:
		w.full.Store(true)
	case 9, 10, 11, 12:
		w.flipBits(w.random.Uint32())
	case 13, 14, 15, 16, 17, 18, 19, 20:
		w.clear()
	}
}

func (w *weather) clear() {
	w.full.Store(false)
	w.freezer.thaw()
}

// flipBits flips a bit in each file of each copy.
func (w *weather) flipBits(place uint32) {
	for entry, err := range w.disk.List(weatherDir) {
		if err != nil {
			return // the disk has a fault of its own
		}
		name := filepath.Join(weatherDir, entry.Name)
		data, _ := w.disk.ReadFile(name) // none if it is gone
		if strings.Contains(name, ".obj") && len(data) > 0 && (place%3 == 0 || strings.HasSuffix(name, ".obj")) {
			data[int(place>>1)%len(data)] ^= 1
			w.disk.WriteFile(name, data)
		}
	}
}
