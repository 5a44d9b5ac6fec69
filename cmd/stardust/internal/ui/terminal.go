package ui

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"golang.org/x/term"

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
	fmt.Fprintf(t.text(), format, args...)
}

// Println writes a line of the command's result.
func (t *Terminal) Println(line string) {
	_, _ = io.WriteString(t.text(), line)
	_ = t.Out.WriteByte('\n')
}

// PrintJSON writes v as one line of JSON.
func (t *Terminal) PrintJSON(v any) error {
	encoder := json.NewEncoder(t.text())
	encoder.SetEscapeHTML(false)
	return encoder.Encode(v)
}

// text returns the writer for a result that is not a file's content. A pipe gets the result as it is.
func (t *Terminal) text() io.Writer {
	if t.OutTerminal {
		return escaping{t.Out}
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
