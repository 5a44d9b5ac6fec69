//go:build unix

package ui

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// OpenTerminal returns the terminal that the person types at, whatever standard input
// is.
func OpenTerminal() (*os.File, error) { return os.OpenFile("/dev/tty", os.O_RDWR, 0) }

// ReadHidden prints a prompt and reads a line without showing it. It is term.ReadPassword,
// except that it ends with ctx, and leaves the terminal as it was then, too.
func ReadHidden(ctx context.Context, tty *os.File, screen io.Writer, prompt string) (string, error) {
	fd := int(tty.Fd())
	before, err := unix.IoctlGetTermios(fd, getTermios)
	if err != nil {
		return "", err
	}
	hidden := *before
	hidden.Lflag = hidden.Lflag&^unix.ECHO | unix.ICANON | unix.ISIG
	hidden.Iflag |= unix.ICRNL
	if err := unix.IoctlSetTermios(fd, setTermios, &hidden); err != nil {
		return "", err
	}
	defer func() { _ = unix.IoctlSetTermios(fd, setTermios, before) }() // it fails if the terminal is gone
	fmt.Fprint(screen, prompt)
	defer fmt.Fprintln(screen)
	var line []byte
	for {
		if err := awaitInput(ctx, fd); err != nil {
			return "", err
		}
		var key [1]byte // what follows the line is for the next reader
		switch _, err := tty.Read(key[:]); {
		case err != nil:
			return "", err
		case key[0] == '\n':
			return string(line), nil
		case key[0] == '\b':
			line = line[:max(0, len(line)-1)]
		case key[0] != '\r':
			line = append(line, key[0])
		}
	}
}

// awaitInput waits until a terminal has something to read, or ctx ends. It uses select
// because on macOS neither poll nor read deadlines work with /dev/tty.
func awaitInput(ctx context.Context, fd int) error {
	const setSize = 1024 // select cannot watch later descriptors; the read then waits instead
	for ctx.Err() == nil && fd < setSize {
		var set unix.FdSet
		set.Set(fd)
		patience := unix.NsecToTimeval(int64(50 * time.Millisecond))
		n, err := unix.Select(fd+1, &set, nil, nil, &patience)
		if err != nil && err != unix.EINTR {
			return err
		}
		if n > 0 {
			break
		}
	}
	return ctx.Err()
}
