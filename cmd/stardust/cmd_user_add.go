package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/stardustdb/stardust/gateway/accounts"
)

func newUserAddCommand(e *env) *cobra.Command {
	var f grantFlags
	cmd := &cobra.Command{
		Use: "add ACCOUNTS NAME", Short: "Add or update a user, reading the password from the terminal or standard input",
		Example: `  stardust user add accounts ann
  stardust user add accounts guest --read-only --root /public <password-file`,
		Args: arguments(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			people, err := accounts.Open(args[0], true)
			if err != nil {
				return err
			}
			password, err := e.readPassword(cmd.Context(), args[1])
			if err != nil {
				return err
			}
			if err := people.SetUser(accounts.User{Name: args[1], Write: !f.readOnly, Root: f.root}, password); err != nil {
				return err
			}
			e.notice("%s may log in", args[1])
			return nil
		},
	}
	f.add(cmd)
	return cmd
}

// readPassword asks for a password at a terminal, twice, and otherwise reads a
// line.
func (e *env) readPassword(ctx context.Context, name string) (string, error) {
	file, ok := e.in.(*os.File)
	if !ok || !term.IsTerminal(int(file.Fd())) {
		line, err := bufio.NewReader(interruptible(ctx, io.LimitReader(e.in, 4096))).ReadString('\n')
		if err == io.EOF && line != "" {
			err = nil
		}
		return strings.TrimRight(line, "\r\n"), about("the password on standard input", err)
	}
	first, err := readHidden(ctx, file, e.err, "Password of "+name+": ")
	if err != nil {
		return "", about("the terminal", err)
	}
	second, err := readHidden(ctx, file, e.err, "The same again: ")
	if err == nil && first != second {
		return "", fmt.Errorf("the two entries do not match; nothing was changed")
	}
	return first, about("the terminal", err)
}
