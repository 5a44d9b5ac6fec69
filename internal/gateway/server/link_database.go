package server

// Which database is a link for?
//
// Servers of different databases may share an accounts file, and a path, or even an entity, may exist in several of
// them. So a link has the ID of its database. The ID comes from the database's first commit, which replicas and
// restored backups have too. An empty database goes by the identity of its file, until it has a commit.

import (
	"cmp"
	"errors"
	"os"
	"sync"

	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
)

// databaseID returns the ID that new links of the site get, and the one that the database had while it was empty.
func (s *Site) databaseID() (id, former string, err error) {
	if known := s.identities.Load(); known != nil {
		return known[0], known[1], nil
	}
	lineage, file, err := (*core.DB)(s.db).Identities()
	if lineage != "" { // which never changes, and each request needs
		s.identities.Store(&[2]string{lineage, file})
	}
	return cmp.Or(lineage, file), file, err
}

// owns reports whether a link is for the site's database, or for none in particular. If the database cannot be read, it
// says yes with an error, so that the link's revision is kept.
func (s *Site) owns(link *accounts.Link) (bool, error) {
	if link.Database != s.options.Name {
		return false, nil
	}
	id, former, err := s.databaseID()
	return err != nil || link.IsFor(id) || link.IsFor(former), err
}

// claim gives a link without a database to the site's, and reports whether the link may open that. The first visit
// decides, and not the first server to start, because only the link's address says for which server it was made.
func (s *Site) claim(link *accounts.Link) bool {
	if link.ID == "" || link.DatabaseID != "" {
		return true
	}
	id, _, err := s.databaseID()
	if err != nil {
		return false
	}
	// If the accounts file cannot be written, the next request tries again.
	return !errors.Is(s.options.Accounts.ClaimLink(link.ID, id), accounts.ErrLink)
}

// noteDatabase lists the site's database in the accounts file, unless the site has done that with the present ID.
func (s *Site) noteDatabase() {
	s.noted.mu.Lock()
	defer s.noted.mu.Unlock()
	if s.options.Accounts == nil || s.noted.isFinal {
		return
	}
	id, former, err := s.databaseID()
	if err != nil || id == s.noted.id {
		return
	}
	s.noted.id, s.noted.isFinal = id, id != former
	host, _ := os.Hostname() // it only helps to tell the entries apart
	// Accounts may be read-only. Links from the command line then have no database until they are visited.
	_ = s.options.Accounts.NoteDatabase(accounts.Database{ID: id, Name: s.options.Name, Host: host, File: s.options.File}, former)
}

// notedDatabase is the ID that a site has listed in the accounts file.
type notedDatabase struct {
	mu      sync.Mutex
	id      string
	isFinal bool // the database has a commit, so its ID stays
}
