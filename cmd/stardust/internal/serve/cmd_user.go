package serve

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/open"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
)

func newUserCommand(e *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "user", Short: "Manage a server's users and passwords", GroupID: cli.GroupCare,
		Long: `Manage a server's users. The accounts file, passed to serve with --users, stores a
hash of each password (argon2id). A running server picks up changes within a second.`,
		Args: cli.RequireArguments(0, -1), RunE: cli.RunGroup,
		ValidArgsFunction: cli.Complete(e, cli.CompleteNothing),
	}
	cmd.AddCommand(newUserAddCommand(e), newUserLsCommand(e), newUserRmCommand(e))
	return cmd
}

// grantFlags say what a user or token may do.
type grantFlags struct {
	readOnly bool
	root     string
}

func (f *grantFlags) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.readOnly, "read-only", false, "grant read-only access")
	cmd.Flags().StringVar(&f.root, "root", "", "restrict access to this directory, such as /team")
}

// check refuses an empty --root, which usually comes from a variable that is not set.
func (f *grantFlags) check(cmd *cobra.Command) error {
	if f.root == "" && cmd.Flags().Changed("root") {
		return ui.Usagef("--root is empty; to grant the whole database, write /")
	}
	return nil
}

func printGrant(e *cli.Env, name string, write bool, root, more string) {
	e.Printf("%-20s %-10s /%s%s\n", name, describeAccess(write), root, more)
}

func describeAccess(write bool) string {
	if write {
		return "read-write"
	}
	return "read-only"
}

func newUserAddCommand(e *cli.Env) *cobra.Command {
	var f grantFlags
	cmd := &cobra.Command{
		Use: "add ACCOUNTS NAME", Short: "Add or update a user, reading the password from the terminal or standard input",
		Long: `Add a user, or give one a new password, read from the terminal or a line of standard
input. An existing user keeps the restrictions that no flag changes: --read-only=false
and --root / lift them.`,
		Example: `  stardust user add accounts ann
  stardust user add accounts guest --read-only --root /public <password-file`,
		Args: cli.RequireArguments(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.check(cmd); err != nil {
				return err
			}
			people, err := accounts.Open(args[0], true)
			if err != nil {
				return err
			}
			password, err := readPassword(cmd.Context(), e, args[1])
			if err != nil {
				return err
			}
			return changeAccounts(e, people, func() error {
				user, err := people.UpdateUser(args[1], password, func(u *accounts.User) {
					if cmd.Flags().Changed("read-only") {
						u.Write = !f.readOnly
					}
					u.Root = cmp.Or(localname.Stored(f.root), u.Root)
				})
				if err == nil {
					e.Notice("%s may log in, with %s access to %s", user.Name, describeAccess(user.Write), ui.Quote(cli.AbsolutePath(user.Root)))
				}
				return err
			})
		},
	}
	f.addFlags(cmd)
	return cmd
}

// readPassword asks for a password at a terminal, twice, and otherwise reads a
// line.
func readPassword(ctx context.Context, e *cli.Env, name string) (string, error) {
	file, ok := e.In.(*os.File)
	if !ok || !term.IsTerminal(int(file.Fd())) {
		line, err := open.ReadSecretLine(cli.InterruptibleReader(ctx, io.LimitReader(e.In, 4096)))
		return line, ui.About("the password on standard input", err)
	}
	first, err := ui.ReadHidden(ctx, file, e.Err, "Password of "+name+": ")
	if err != nil {
		return "", ui.About("the terminal", err)
	}
	second, err := ui.ReadHidden(ctx, file, e.Err, "The same again: ")
	if err == nil && first != second {
		return "", fmt.Errorf("the two entries do not match; nothing was changed")
	}
	return first, ui.About("the terminal", err)
}

func newUserLsCommand(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "ls ACCOUNTS", Short: "List the users", Args: cli.RequireArguments(1, 1), Example: "  stardust user ls accounts",
		RunE: func(_ *cobra.Command, args []string) error {
			people, err := accounts.Open(args[0], false)
			if err != nil {
				return err
			}
			for _, u := range people.Users() {
				printGrant(e, u.Name, u.Write, u.Root, "")
			}
			return nil
		},
	}
}

func newUserRmCommand(e *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use: "rm ACCOUNTS NAME", Short: "Remove a user and its share links", Args: cli.RequireArguments(2, 2), Example: "  stardust user rm accounts ann",
		RunE: func(_ *cobra.Command, args []string) error {
			people, err := accounts.Open(args[0], false)
			if err != nil {
				return err
			}
			return changeAccounts(e, people, func() error { return people.RemoveUser(args[1]) })
		},
	}
}
