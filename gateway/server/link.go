package server

import (
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/accounts"
	"github.com/stardustdb/stardust/gateway/api"
	"github.com/stardustdb/stardust/gateway/grant"
)

// serveLink serves what a link shows: the page and the interface, for reading.
func (s *Site) serveLink(w http.ResponseWriter, r *http.Request, rest string) {
	note := noteOf(r.Context())
	note.service, note.user = "link", "link"
	text, path, slash := strings.Cut(rest, "/")
	if s.options.Accounts == nil {
		s.refuse(w, r, http.StatusNotFound, "", "this server has no links")
		return
	}
	link := func(now time.Time) *grant.Grant { return s.linkGrant(text, now) }
	g := link(s.options.Now())
	if g == nil {
		s.refuse(w, r, http.StatusNotFound, "", "this link is wrong, has expired or was revoked, or what it showed is gone")
		return
	}
	if !slash {
		http.Redirect(w, r, r.URL.Path+"/", http.StatusTemporaryRedirect)
		return
	}
	w.Header().Set("Referrer-Policy", "no-referrer") // the address is the secret
	path = "/" + path
	switch {
	case strings.HasPrefix(path, "/v1/") && s.api != nil && !within(path, sharesPath) && path != api.SessionPath:
		s.serve(s.api, w, s.revocable(r, g, link), path, g)
	case s.page != nil && isPage(path):
		s.serve(s.page, w, r, path, g)
	default:
		s.refuse(w, r, http.StatusNotFound, "", "there is nothing at this path")
	}
}

// KeepLinked keeps the revisions that links show from being forgotten, also those of later links,
// until stop is called. [Server.Serve] calls it. Call it yourself if a policy is applied before
// that, or if there is no Server. While it is in force, another call does nothing.
func (s *Site) KeepLinked() (stop func()) {
	if s.options.Accounts == nil || !s.keepsLinked.CompareAndSwap(false, true) {
		return func() {}
	}
	needs := func() (list []stardust.Need) {
		s.options.Accounts.Refresh() // a link may have been made just now, by another process
		for _, link := range s.options.Accounts.Links(s.options.Now()) {
			if link.At != 0 && link.Database == s.options.Name {
				list = append(list, stardust.Need{Revision: link.At, Until: link.Expires})
			}
		}
		return list
	}
	end, err := s.db.KeepNeeded("share link", needs)
	if err != nil { // the database is closed already
		return func() {}
	}
	return func() {
		end()
		s.keepsLinked.Store(false)
	}
}

// linkGrant returns what the text of a link grants, or nil.
func (s *Site) linkGrant(text string, now time.Time) *grant.Grant {
	link, err := s.options.Accounts.CheckLink(text, s.options.Name, now)
	if err != nil {
		return nil
	}
	g := &grant.Grant{Name: "link", Root: link.Root, At: link.At, Since: link.At, HideRemoved: link.At == 0}
	made, err := s.links.at(s.db, link.Made)
	var gone bool
	switch {
	case err != nil:
	case link.At != 0:
		gone, err = s.deletedSince(link, made)
	default:
		g.Since, gone, err = s.follow(link, made)
	}
	if err != nil {
		s.options.Logger.Error("cannot check share link", "error", err)
	}
	if err != nil || gone {
		return nil
	}
	return g
}

// follow returns the first revision that a link to the present shows, given the one at which
// it was made, and whether its node has left its path. The revision is one that is kept: what
// a commit did is told against the kept revision before it, which must not be hidden.
func (s *Site) follow(link *accounts.Link, made int64) (since int64, gone bool, err error) {
	first, err := s.db.KeptFrom(made)
	if err != nil {
		return 0, false, err
	}
	now, err := s.db.Tree().Resolve(link.Root)
	switch {
	case err != nil:
	case link.Entity != 0:
		gone = now.Entity != link.Entity
	case !link.Made.IsZero():
		var then stardust.Record
		then, err = first.Tree().Resolve(link.Root)
		// Entities and revisions share one sequence, so a higher one is younger than the link,
		// though forgetting may have put it into the first kept revision.
		gone = now.Entity != then.Entity || now.Entity > made
		if err == nil && !gone && link.ID != "" && now.Entity != 0 {
			// Forgetting may erase what tells the node's age. If this fails, the next request tries again.
			_ = s.options.Accounts.BindLink(link.ID, now.Entity)
		}
	}
	if isAbsent(err) {
		return 0, true, nil
	}
	return first.Revision(), gone, err
}

// deletedSince reports whether the node of a link to one revision was deleted after the link
// was made. One that was gone by then was shared on purpose.
func (s *Site) deletedSince(link *accounts.Link, made int64) (bool, error) {
	var shared stardust.Record
	pinned, err := s.db.AsOf(link.At)
	if err == nil {
		shared, err = pinned.Tree().Resolve(link.Root)
	}
	if err != nil || shared.Entity == 0 || link.Made.IsZero() {
		return false, nil //nolint:nilerr // the request meets the same error, and tells it
	}
	versions, err := s.db.Tree().History(shared.Entity)
	if err != nil {
		return false, err
	}
	return versions[len(versions)-1].Until > made, nil
}

// isAbsent reports whether an error of Resolve says that nothing is there.
func isAbsent(err error) bool {
	return errors.Is(err, stardust.StatusNotFound) || errors.Is(err, stardust.StatusInvalidArgument)
}

// maxLinkRevisions bounds what a linkRevisions remembers.
const maxLinkRevisions = 1024

// linkRevisions remembers which revision was the latest when a link was made, since
// finding out reads every later commit.
type linkRevisions struct {
	mu    sync.Mutex
	known map[time.Time]int64
}

func (l *linkRevisions) at(db *stardust.DB, made time.Time) (int64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if revision, ok := l.known[made.UTC()]; ok {
		return revision, nil
	}
	latest, err := db.Snapshot()
	if err != nil {
		return 0, err
	}
	revision, err := db.RevisionAt(made)
	if err != nil && !errors.Is(err, stardust.StatusNotFound) {
		return 0, err
	}
	for later, err := range db.Transactions(revision + 1) { // they may be dated earlier
		if err != nil {
			return 0, err
		}
		if later.Time.After(made) {
			break
		}
		revision = later.ID
	}
	if revision >= latest.Revision() {
		return revision, nil // a replica that is behind may yet get commits from before the link
	}
	if l.known == nil || len(l.known) >= maxLinkRevisions {
		l.known = make(map[time.Time]int64)
	}
	l.known[made.UTC()] = revision
	return revision, nil
}
