package serve

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stardustdb/stardust/cmd/stardust/internal/cli"
	"github.com/stardustdb/stardust/cmd/stardust/internal/ui"
	"github.com/stardustdb/stardust/internal/base/localname"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/gateway/api"
)

func newShareCommand(e *cli.Env) *cobra.Command {
	var link accounts.Link
	var server, database string
	var life time.Duration
	cmd := &cobra.Command{
		Use: "share ACCOUNTS PATH", Short: "Create a read-only link to a file or directory", GroupID: cli.GroupTransfer,
		Long: `Create a link that lets anyone who has it read a file or directory through a server.
The link works until it expires, or until that file or directory is deleted. It shows only
what PATH is now, which this command cannot check. If another file later takes that
name, the link does not show that one.

The link shows the current state, or a fixed revision with --at, and no other version.
Once a server has seen the link, that revision is not forgotten until the link ends.

A link opens only one database. If ACCOUNTS has served several, choose one with
--database.

share --list ACCOUNTS lists the links, including those made through the server. A link
whose file was deleted stays in the list until a server has noticed that.

share --revoke ACCOUNTS LINK revokes one link, by its ID or address. Without LINK, it
revokes all links.`,
		Example: `  stardust share accounts /photos/2026 --server https://files.example --expires 72h
  stardust share --list accounts
  stardust share --revoke accounts q3vx7k2mfa4d`,
		Args:              cli.RequireArguments(1, 2),
		ValidArgsFunction: cli.Complete(e, cli.CompleteLocal, cli.CompleteNothing),
	}
	revoke := cmd.Flags().Bool("revoke", false, "revoke the link with this ID or address, or else all links")
	list := cmd.Flags().Bool("list", false, "list the links: ID, end, maker and path")
	cmd.Flags().StringVar(&server, "server", "http://127.0.0.1:8080", "the server's address")
	cmd.Flags().Int64Var(&link.At, "at", 0, "pin the link to this revision")
	cli.AgeVar(cmd.Flags(), &life, "expires", 7*24*time.Hour, "how long the link works")
	cmd.Flags().StringVar(&database, "database", "", "the database's file, or its name where a server has several")
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		people, err := accounts.Open(args[0], *revoke)
		if err != nil {
			return err
		}
		switch {
		case *list && (*revoke || len(args) == 2), !*list && !*revoke && len(args) == 1:
			return ui.Usagef("share takes one of a path, --list and --revoke")
		case *list:
			listLinks(e, people)
			return nil
		case *revoke && len(args) == 1:
			e.Notice("without LINK, this revokes all links")
			return people.Revoke()
		case *revoke:
			return revokeLink(people, args[1])
		case args[1] == "":
			return ui.Usagef("PATH is empty; to share the whole database, write /")
		case life <= 0 || link.At < 0:
			return ui.Usagef("--expires and --at cannot be negative")
		}
		link.Root, link.Expires = localname.Stored(strings.Trim(args[1], "/")), e.Now().Add(life).UTC().Truncate(time.Second)
		link.Made = e.Now()
		chosen, err := chooseDatabase(people.Databases(), database)
		if err != nil {
			return err
		}
		link.Database, link.DatabaseID = chosen.Name, chosen.ID
		text, err := people.AddLink(&link)
		if err != nil {
			return err
		}
		prefix := strings.TrimRight(server, "/")
		if link.Database != "" {
			prefix += "/" + link.Database
		}
		e.Println(prefix + "/s/" + text + "/")
		return nil
	}
	return cmd
}

// listLinks prints a line for each link: its ID, end, maker and what it shows.
func listLinks(e *cli.Env, people *accounts.File) {
	for _, link := range people.Links(e.Now()) {
		shows := e.Name(cli.AbsolutePath(link.Root))
		if link.Database != "" {
			shows += " in " + e.Name(link.Database)
		}
		if link.At != 0 {
			shows += " at " + strconv.FormatInt(link.At, 10)
		}
		e.Printf("%s  %s  %-20s %s\n", link.ID, link.Expires.UTC().Format(time.RFC3339), cmp.Or(link.Maker, "-"), shows)
	}
	if people.HasSignedLinks() {
		e.Notice("links made by earlier releases are not listed; --revoke takes their addresses")
	}
}

// revokeLink ends a link given by its ID or address.
func revokeLink(people *accounts.File, link string) error {
	candidates := []string{link}
	if strings.Contains(link, api.LinkPath) {
		// Any segment may be the secret: a base path precedes it, and a file's path may follow.
		candidates = strings.FieldsFunc(link, func(c rune) bool { return strings.ContainsRune("/?#", c) })
	}
	for _, candidate := range candidates {
		if err := people.RevokeLink(strings.TrimSpace(candidate)); !errors.Is(err, accounts.ErrLink) {
			return err
		}
	}
	return fmt.Errorf("there is no such link; share --list shows their IDs")
}

// changeAccounts runs a change of accounts, and says so if it ended links that nobody can list.
func changeAccounts(e *cli.Env, people *accounts.File, change func() error) error {
	had := people.HasSignedLinks()
	err := change()
	if had && !people.HasSignedLinks() {
		e.Notice("links made by earlier releases have ended, since they do not say who made them")
	}
	return err
}
