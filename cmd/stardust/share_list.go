package main

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/stardustdb/stardust/gateway/accounts"
	"github.com/stardustdb/stardust/gateway/api"
)

// listLinks prints a line for each link: its ID, end, maker and what it shows.
func listLinks(e *env, people *accounts.File) {
	for _, link := range people.Links(e.Now()) {
		shows := e.Name(absolute(link.Root))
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

// endingLinks runs a change of accounts, and says so if it ended links that nobody can list.
func endingLinks(e *env, people *accounts.File, change func() error) error {
	had := people.HasSignedLinks()
	err := change()
	if had && !people.HasSignedLinks() {
		e.Notice("links made by earlier releases have ended, since they do not say who made them")
	}
	return err
}
