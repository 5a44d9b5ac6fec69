package ui

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"
)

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
