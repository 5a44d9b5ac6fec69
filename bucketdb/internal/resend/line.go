package resend

import (
	"sync"
	"time"
)

const (
	// thinRate is the speed, in bytes per second, that is assumed of a line until an upload has measured it.
	thinRate = 50_000
	// longestSilence is how long a request may be silent however busy the line is.
	longestSilence = 20 * time.Second
	// A download fills the line if it has lasted for longer than slowDownload, and has moved within that time.
	slowDownload = time.Second
)

// line estimates for how long our own bytes may hold up a request. A driver cannot see that: a router or a proxy takes
// bytes long before it passes them on. All methods may be called concurrently.
type line struct {
	maxGrace time.Duration

	mu                sync.Mutex
	unanswered        int64   // bytes of the uploads that are under way
	rate              float64 // bytes per second that uploads can count on
	slowDownloadMoved time.Time
}

// newLine returns the line of calls that fail after a silence of timeout, or never if timeout is zero.
func newLine(timeout time.Duration) *line {
	longest := longestSilence
	if timeout > 0 {
		longest = min(longest, timeout-timeout/5) // the rest is for the second request
	}
	return &line{maxGrace: max(longest-After, 0), rate: thinRate}
}

// grace returns how much longer than [After] a request may be silent at present.
func (l *line) grace() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	seconds := float64(l.unanswered) / l.rate
	if seconds > l.maxGrace.Seconds() || time.Since(l.slowDownloadMoved) < slowDownload {
		return l.maxGrace
	}
	return time.Duration(seconds * float64(time.Second))
}

// beginUpload counts size bytes as under way, until end is called with the upload's error.
func (l *line) beginUpload(size int64) (end func(error)) {
	began := now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.unanswered += size
	return func(err error) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.unanswered -= size
		if err == nil && size > maxCopiedSize { // a small upload measures only the latency
			took := max(time.Since(began), time.Millisecond)
			l.rate = float64(size) / took.Seconds() / 2 // the next upload may be slower
		}
	}
}

// received notes that a download has moved, for which its reader has waited so long in all.
func (l *line) received(waited time.Duration) {
	if waited > slowDownload {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.slowDownloadMoved = now()
	}
}

func now() time.Time { return time.Now() } //nolint:forbidigo // measures elapsed time, so it needs the real clock
