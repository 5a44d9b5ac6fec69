package ui

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/term"

	"github.com/stardustdb/stardust/internal/base/logqueue"
	"github.com/stardustdb/stardust/internal/base/redact"
)

// Terminal is where a command reads and writes, and how much it says. Only one goroutine may
// use it at a time.
type Terminal struct {
	In  io.Reader
	Out *bufio.Writer // flushed when the command ends
	Err io.Writer

	OutTerminal bool
	ErrTerminal bool
	Now         func() time.Time

	Quiet   bool
	Verbose bool
}

// Standard returns the process's own streams and clock.
func Standard() Terminal {
	return Terminal{
		In:          os.Stdin,
		Out:         bufio.NewWriterSize(os.Stdout, 64<<10),
		Err:         os.Stderr,
		OutTerminal: term.IsTerminal(int(os.Stdout.Fd())),
		ErrTerminal: term.IsTerminal(int(os.Stderr.Fd())),
		Now:         time.Now,
	}
}

// CheckInput refuses a closed standard input, which would be stored as an empty file.
func (t *Terminal) CheckInput() error {
	if f, ok := t.In.(*os.File); ok && wasClosed(f) {
		return errors.New("standard input is closed; to store an empty file, redirect it with </dev/null")
	}
	return nil
}

// Printf writes a part of the command's result. A broken stream shows when run
// flushes it.
func (t *Terminal) Printf(format string, args ...any) {
	fmt.Fprintf(t.textWriter(), format, args...)
}

// Println writes a line of the command's result.
func (t *Terminal) Println(line string) {
	_, _ = io.WriteString(t.textWriter(), line)
	_ = t.Out.WriteByte('\n')
}

// PrintJSON writes v as one line of JSON.
func (t *Terminal) PrintJSON(v any) error {
	encoder := json.NewEncoder(t.textWriter())
	encoder.SetEscapeHTML(false)
	return encoder.Encode(v)
}

// textWriter returns the writer for a result that is not a file's content. A pipe gets the result as it is.
func (t *Terminal) textWriter() io.Writer {
	if t.OutTerminal {
		return escapingWriter{t.Out}
	}
	return t.Out
}

// Notice tells the person at the keyboard something besides the result.
func (t *Terminal) Notice(format string, args ...any) {
	if !t.Quiet {
		t.Warn(format, args...)
	}
}

// Warn is Notice of something that --quiet must not hide.
func (t *Terminal) Warn(format string, args ...any) {
	fmt.Fprintln(t.Err, Printable(redact.Text(fmt.Sprintf(format, args...))))
}

// Problem reports a nonfatal problem with a bucket.
func (t *Terminal) Problem(err error) { t.Notice("%s", Explain(err)) }

// Logger returns the log for the database.
func (t *Terminal) Logger() *slog.Logger {
	if !t.Verbose {
		return slog.New(slog.DiscardHandler)
	}
	return slog.New(slog.NewTextHandler(t.Err, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

// ServiceLogger returns the log of a long-running command: what an operator
// wants to know, on standard error.
func (t *Terminal) ServiceLogger() *slog.Logger {
	if t.Verbose {
		return t.Logger()
	}
	level := slog.LevelInfo
	if t.Quiet {
		level = slog.LevelWarn
	}
	return slog.New(slog.NewTextHandler(t.Err, &slog.HandlerOptions{Level: level}))
}

// flushTimeout bounds the wait for a standard error that has stalled.
const flushTimeout = 2 * time.Second

// QueueErr puts a queue in front of standard error, so that no request waits for a stalled disk or
// a full pipe. Call it before any logger is made.
func (t *Terminal) QueueErr() { t.Err = logqueue.NewWriter(t.Err) }

// FlushErr waits for the queue of [Terminal.QueueErr], if there is one, for at most two seconds.
func (t *Terminal) FlushErr() {
	queue, ok := t.Err.(*logqueue.Writer)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
	defer cancel()
	queue.Flush(ctx)
}

// exitBrokenPipe is what a shell reports of a process that SIGPIPE has ended.
const exitBrokenPipe = 128 + 13

// brokenPipeError says that nobody reads a standard stream any more, as after "| head".
type brokenPipeError struct{ stream *os.File }

func (b *brokenPipeError) Error() string { return b.stream.Name() + ": broken pipe" }

// watchedStream is a standard stream that stops the command when its reader is gone.
type watchedStream struct {
	file *os.File
	stop context.CancelCauseFunc
}

func (w watchedStream) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	if errors.Is(err, syscall.EPIPE) {
		w.stop(&brokenPipeError{w.file})
	}
	return n, err
}

// StopOnBrokenPipe returns a context that ends when the reader of a standard stream is gone. SIGPIPE would end the
// process at once, with its database open. Call exit in place of os.Exit: it lets the signal have its way then.
func (t *Terminal) StopOnBrokenPipe(ctx context.Context) (_ context.Context, exit func(code int)) {
	ctx, stop := context.WithCancelCause(ctx)
	t.Out.Reset(watchedStream{os.Stdout, stop})
	if !t.ErrTerminal {
		t.Err = watchedStream{os.Stderr, stop}
	}
	caught := make(chan os.Signal, 1) // not ignored, which child processes would inherit
	signal.Notify(caught, syscall.SIGPIPE)
	return ctx, func(code int) {
		signal.Stop(caught)
		broken, ok := errors.AsType[*brokenPipeError](context.Cause(ctx))
		if ok {
			_, _ = broken.stream.WriteString("\n") // raises the signal
			code = exitBrokenPipe
		}
		os.Exit(code)
	}
}

// PipeBroke reports whether a context of [Terminal.StopOnBrokenPipe] has ended for that reason, which needs no message.
func PipeBroke(ctx context.Context) bool {
	_, ok := errors.AsType[*brokenPipeError](context.Cause(ctx))
	return ok
}

// ErrForChild returns standard error as a child process should get it.
func (t *Terminal) ErrForChild() io.Writer {
	watched, ok := t.Err.(watchedStream)
	if ok {
		return watched.file
	}
	return t.Err
}
