package ui

import (
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/vbauerster/cupwriter"
	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/stardustdb/stardust"
)

// barStep is how many bytes pass between two updates of a bar.
const barStep = 256 << 10

// Bar shows bytes done, their rate and the time left, on standard error and only
// when that is a terminal; elsewhere it does nothing. All methods but done may
// be called concurrently; Done ends it, once, and waits for its goroutines.
type Bar struct {
	out      io.Writer
	progress *mpb.Progress // nil when nothing is shown
	bar      *mpb.Bar
	current  atomic.Int64
	shown    atomic.Int64
}

// NewBar starts a bar; total 0 means that SetTotal follows.
func (t *Terminal) NewBar(label string, total int64) *Bar {
	b := &Bar{out: t.Err}
	if !t.ErrTerminal || t.Quiet {
		return b
	}
	b.progress = mpb.New(mpb.WithConsoleWriter(newConsole(t.Err)), mpb.WithAutoRefresh())
	r := barLabels{start: t.Now(), now: t.Now}
	b.bar = b.progress.New(0,
		mpb.BarStyle().Lbound("[").Filler("=").Tip(">").Padding(" ").Rbound("]"),
		mpb.PrependDecorators(decor.Name(label+"  "), decor.Any(r.amountDone)),
		mpb.AppendDecorators(decor.NewPercentage("%d", decor.WC{W: 5}), decor.Any(r.speed, decor.WC{W: 12}), decor.Any(r.timeLeft, decor.WC{W: 14})))
	b.SetTotal(total)
	return b
}

// SetTotal says how many bytes there will be, as far as is known.
func (b *Bar) SetTotal(n int64) {
	if b.bar != nil {
		b.bar.SetTotal(n, false)
	}
}

// Set says how many bytes are done.
func (b *Bar) Set(n int64) {
	if b.bar != nil && n-b.shown.Load() >= barStep {
		b.shown.Store(n)
		b.bar.SetCurrent(n)
	}
}

// Add says that more bytes are done.
func (b *Bar) Add(n int64) { b.Set(b.current.Add(n)) }

// Printf prints a line above the bar.
func (b *Bar) Printf(format string, args ...any) {
	line := []byte(Printable(fmt.Sprintf(format, args...)) + "\n")
	if b.progress != nil {
		if _, err := b.progress.Write(line); err == nil {
			return
		}
	}
	_, _ = b.out.Write(line) // a failure of standard error cannot be reported
}

// Done ends the bar at what was reached, n bytes.
func (b *Bar) Done(n int64) {
	if b.progress == nil {
		return
	}
	b.bar.SetCurrent(n)
	b.bar.SetTotal(n, true)
	b.progress.Wait()
}

// countingReader advances a progress bar by the bytes that are read.
type countingReader struct {
	r io.Reader
	b *Bar
}

func (c countingReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.b.Add(int64(n))
	return n, err
}

// countingWriter advances a progress bar by the bytes that are written.
type countingWriter struct{ b *Bar }

func (c countingWriter) Write(p []byte) (int, error) {
	c.b.Add(int64(len(p)))
	return len(p), nil
}

// Reader returns a reader that counts the bytes of r as done.
func (b *Bar) Reader(r io.Reader) io.Reader { return countingReader{r, b} }

// Writer returns a writer that counts what it is given as done, and discards it.
func (b *Bar) Writer() io.Writer { return countingWriter{b} }

// Count returns how many bytes were added.
func (b *Bar) Count() int64 { return b.current.Load() }

// Visible reports whether the bar is drawn.
func (b *Bar) Visible() bool { return b.progress != nil }

// Scan shows the progress of a pass over a file, such as a check.
func (b *Bar) Scan(p stardust.ScanProgress) {
	b.SetTotal(p.TotalBytes)
	b.Set(p.Bytes)
}

// barLabels says in words how far a bar is, how fast it goes, and how long it will
// take. Its methods are the bar's decorators.
type barLabels struct {
	start time.Time
	now   func() time.Time
}

func (r barLabels) amountDone(s decor.Statistics) string {
	return Size(s.Current) + " / " + Size(s.Total) + " "
}

func (r barLabels) speed(s decor.Statistics) string {
	seconds := r.now().Sub(r.start).Seconds()
	if seconds <= 0 {
		return ""
	}
	return Size(int64(float64(s.Current)/seconds)) + "/s"
}

func (r barLabels) timeLeft(s decor.Statistics) string {
	if s.Completed || s.Current <= 0 || s.Total < s.Current {
		return ""
	}
	elapsed := r.now().Sub(r.start)
	left := time.Duration(float64(elapsed) * float64(s.Total-s.Current) / float64(s.Current))
	return left.Round(time.Second).String() + " left"
}

// console is where bars are drawn. Terminals that don't know their size, as some in
// containers and scripts do, are assumed to have the classic size; the library would
// draw nothing on them.
type console struct{ *cupwriter.Writer }

func newConsole(out io.Writer) console { return console{cupwriter.New(out, false)} }

// GetTermSize returns the columns and rows of the terminal.
func (c console) GetTermSize() (width, height int, err error) {
	width, height, err = c.Writer.GetTermSize()
	if width <= 0 || height <= 0 {
		width, height = 80, 24
	}
	return width, height, err
}
