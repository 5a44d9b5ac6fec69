//go:build !unix

package ui

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/term"
)

// OpenTerminal returns the terminal that the person types at.
func OpenTerminal() (*os.File, error) {
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return nil, errors.New("standard input is not a terminal")
	}
	return os.OpenFile("CONIN$", os.O_RDWR, 0)
}

// ReadHidden prints a prompt and reads a line without showing it. Here Ctrl-C itself ends
// the read.
func ReadHidden(ctx context.Context, tty *os.File, screen io.Writer, prompt string) (string, error) {
	fmt.Fprint(screen, prompt)
	defer fmt.Fprintln(screen)
	line, err := term.ReadPassword(int(tty.Fd()))
	return string(line), cmp.Or(ctx.Err(), err)
}
