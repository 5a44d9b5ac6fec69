package server

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/db/core"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/nodes"
)

// serveLink serves a request under a share link: the web page and the API, read-only.
func (s *Site) serveLink(w http.ResponseWriter, r *http.Request, rest string) {
	info := requestInfoOf(r.Context())
	info.service, info.user = "link", "link"
	text, path, slash := strings.Cut(rest, "/")
	if s.options.Accounts == nil {
		s.refuse(w, r, http.StatusNotFound, "", "this server has no links")
		return
	}
	// Only a real link may cost a request to the bucket, and whether it has ended depends on the latest state too.
	_, err := s.options.Accounts.CheckLink(text, s.options.Name, s.options.Now())
	if err == nil && !strings.HasPrefix(path, "static/") && !s.catchUp(w, r) {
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
	case strings.HasPrefix(path, "/v1/") && s.api != nil && !isWithin(path, sharesPath) && path != api.SessionPath:
		s.serve(s.api, w, s.withRevocation(r, g, link), path, g)
	case s.page != nil && isPage(path):
		s.serve(s.page, w, r, path, g)
	default:
		s.refuse(w, r, http.StatusNotFound, "", "there is nothing at this path")
	}
}

// KeepLinked keeps the revisions that links show from being forgotten, also those of later links,
// and notes in the accounts file which links have ended, until stop is called. It also lists the
// database there. [Server.Serve] calls it. Call it yourself if a policy is applied before that, or if
// there is no Server. While it is in force, another call does nothing.
func (s *Site) KeepLinked() (stop func()) {
	if s.options.Accounts == nil || !s.keepsLinked.CompareAndSwap(false, true) {
		return func() {}
	}
	s.noteDatabase()
	end, err := (*core.DB)(s.db).KeepNeeded("share link", s.revisionsNeededByLinks)
	if err != nil { // the database is closed already
		return func() {}
	}
	return func() {
		end()
		s.keepsLinked.Store(false)
	}
}

// revisionsNeededByLinks returns the revisions that the stored links need. It runs before each forget, so
// it sees the end of a link while the history still shows it.
func (s *Site) revisionsNeededByLinks() (needs []core.Need) {
	s.options.Accounts.Refresh() // a link may have been made just now, by another process
	links := slices.DeleteFunc(s.options.Accounts.Links(s.options.Now()), func(link accounts.Link) bool {
		isOwn, _ := s.owns(&link)
		return !isOwn
	})
	s.linkStates.keepOnly(links)
	for i, state := range s.linkStatesOf(links) {
		switch link := &links[i]; {
		case state.proof != 0: // keep the proof until the accounts file records the link's end
			needs = append(needs, core.Need{Revision: state.proof, Until: link.Expires})
			if state.source != 0 {
				needs = append(needs, core.Need{Revision: state.source, Until: link.Expires})
			}
		case link.At != 0 && !state.gone:
			needs = append(needs, core.Need{Revision: link.At, Until: link.Expires})
		}
	}
	return needs
}

// workingLinks returns the share links that have not ended and whose targets exist.
func (s *Site) workingLinks(links []accounts.Link) (working []accounts.Link) {
	for i, state := range s.linkStatesOf(links) {
		if state.gone {
			continue
		}
		// A link that cannot be checked is listed, so that it can be revoked.
		if _, there, err := s.linkTarget(&links[i]); there || err != nil {
			working = append(working, links[i])
		}
	}
	return working
}

// linkGrant returns what the text of a link grants, or nil.
func (s *Site) linkGrant(text string, now time.Time) *grant.Grant {
	link, err := s.options.Accounts.CheckLink(text, s.options.Name, now)
	if err != nil {
		return nil
	}
	if isOwn, err := s.owns(link); err != nil || !isOwn {
		s.logLinkError(err)
		return nil
	}
	links := []accounts.Link{*link}
	state := s.linkStatesOf(links)[0]
	if state.ended && link.ID == "" {
		_ = s.options.Accounts.RevokeLink(text) // a signed link; if this fails, the next request tries again
	}
	if state.gone {
		return nil
	}
	g, err := s.openLink(&links[0])
	if err := cmp.Or(state.err, err); err != nil {
		s.logLinkError(err)
		return nil
	}
	if g != nil && state.latest != 0 && !s.claim(link) { // without a revision, the target was not seen here
		return nil
	}
	return g
}

func (s *Site) logLinkError(err error) {
	if err != nil {
		s.options.Logger.Error("cannot check share link", "error", err)
	}
}

// openLink returns the grant of a link that has not ended, or nil if its target is not there.
func (s *Site) openLink(link *accounts.Link) (*grant.Grant, error) {
	if link.At != 0 {
		return &grant.Grant{Name: "link", Root: link.Root, At: link.At}, nil
	}
	entity, there, err := s.linkTarget(link)
	if err != nil || !there {
		return nil, err
	}
	if link.ID != "" && link.Entity == 0 && entity != 0 && !link.Made.IsZero() {
		// Forgetting may erase what tells the node's age. If this fails, the next request tries again.
		_ = s.options.Accounts.BindLink(link.ID, entity)
	}
	return &grant.Grant{Name: "link", Root: link.Root, PresentOnly: true}, nil
}

// linkTarget returns the node that a share link to the latest revision was made for, and whether that
// is at the link's path now. The target of a link to one revision is always there.
func (s *Site) linkTarget(link *accounts.Link) (entity int64, there bool, err error) {
	if link.At != 0 {
		return link.Entity, true, nil
	}
	now, err := entityAt(s.db.Tree(), link.Root)
	if err != nil || now == noEntity {
		return noEntity, false, err
	}
	if link.Entity == 0 && link.Made.IsZero() {
		return now, true, nil
	}
	shared, err := s.sharedEntity(link)
	return shared, shared == now, err
}

// sharedEntity returns the node that a share link to the latest revision was made for, or noEntity.
func (s *Site) sharedEntity(link *accounts.Link) (int64, error) {
	if link.Entity != 0 {
		return link.Entity, nil
	}
	made, err := s.links.at(s.db, link.Made)
	if err != nil {
		return noEntity, err
	}
	first, err := s.db.KeptFrom(made)
	if err != nil {
		return noEntity, err
	}
	entity, err := entityAt(first.Tree(), link.Root)
	// Entities and revisions share one sequence, so a higher one is younger than the link,
	// though forgetting may have put it into the first kept revision.
	if entity > made {
		return noEntity, err
	}
	return entity, err
}

// noEntity stands for the node of a path that has none.
const noEntity = -1

func entityAt(tree stardust.Tree, path string) (int64, error) {
	record, err := nodes.Resolve(tree, path)
	if isAbsent(err) {
		return noEntity, nil
	}
	return record.Entity, err
}

// isAbsent reports whether an error of Resolve says that nothing is there.
func isAbsent(err error) bool {
	return errors.Is(err, stardust.StatusNotFound) || errors.Is(err, stardust.StatusInvalidArgument)
}

// maxLinkRevisions bounds the cache of the revisions at which share links were made.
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
	revision, err := (*core.DB)(db).RevisionAt(made)
	if err != nil && !errors.Is(err, stardust.StatusNotFound) {
		return 0, err
	}
	for later, err := range db.Tree().Commits(revision + 1) { // later commits may have earlier times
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
