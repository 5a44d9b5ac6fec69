package server

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/gateway/accounts"
	"github.com/stardustdb/stardust/gateway/grant"
)

// Link lifetimes.
const (
	defaultLink = 7 * 24 * time.Hour
	maxLinkLife = 365 * 24 * time.Hour
)

// serveLink serves what a link shows: the page and the interface, for reading.
func (s *Site) serveLink(w http.ResponseWriter, r *http.Request, rest string) {
	note := noteOf(r.Context())
	note.service, note.user = "link", "link"
	text, path, slash := strings.Cut(rest, "/")
	note.path = s.prefix + linkPath + "…/" + path
	if s.options.Accounts == nil {
		s.refuse(w, r, http.StatusNotFound, "", "this server has no links")
		return
	}
	link := func(now time.Time) *grant.Grant { return s.linkGrant(text, now) }
	g := link(s.options.Now())
	if g == nil {
		s.refuse(w, r, http.StatusNotFound, "", "this link is wrong or has expired")
		return
	}
	if !slash {
		http.Redirect(w, r, r.URL.Path+"/", http.StatusTemporaryRedirect)
		return
	}
	w.Header().Set("Referrer-Policy", "no-referrer") // the address is the secret
	path = "/" + path
	switch {
	case strings.HasPrefix(path, "/v1/") && s.api != nil && path != sharesPath && path != sessionPath:
		s.serve(s.api, w, s.revocable(r, g, link), path, g)
	case s.page != nil && isPage(path):
		s.serve(s.page, w, r, path, g)
	default:
		s.refuse(w, r, http.StatusNotFound, "", "there is nothing at this path")
	}
}

// linkGrant returns what the text of a link grants, or nil.
func (s *Site) linkGrant(text string, now time.Time) *grant.Grant {
	link, err := s.options.Accounts.CheckLink(text, s.options.Name, now)
	if err != nil {
		return nil
	}
	g := &grant.Grant{Name: "link", Root: link.Root, At: link.At, Since: link.At}
	if link.At == 0 {
		if g.Since, err = s.links.first(s.db, link.Made); err != nil {
			s.options.Logger.Error("cannot find first revision of share link", "error", err)
			return nil
		}
	}
	return g
}

// maxLinkRevisions bounds what a linkRevisions remembers.
const maxLinkRevisions = 1024

// linkRevisions remembers which revision was the latest when a link was made, since
// finding out reads every later commit.
type linkRevisions struct {
	mu    sync.Mutex
	known map[time.Time]int64
}

// first returns the first revision that a link shows. It is one that is kept: what a commit
// did is told against the kept revision before it, which must not be hidden.
func (l *linkRevisions) first(db *stardust.DB, made time.Time) (int64, error) {
	revision, err := l.at(db, made)
	if err != nil || revision == 0 {
		return 0, err
	}
	kept, err := db.KeptFrom(revision)
	if err != nil {
		return 0, err
	}
	return kept.Revision(), nil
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
	if revision >= latest.Revision() {
		return revision, nil // a replica that is behind may yet get commits from before the link
	}
	if l.known == nil || len(l.known) >= maxLinkRevisions {
		l.known = make(map[time.Time]int64)
	}
	l.known[made.UTC()] = revision
	return revision, nil
}

// share makes a link to what its maker may read.
func (s *Site) share(w http.ResponseWriter, r *http.Request, g *grant.Grant) {
	switch {
	case r.Method != http.MethodPost:
		w.Header().Set("Allow", "POST")
		s.refuse(w, r, http.StatusMethodNotAllowed, "", "POST makes a link")
		return
	case s.options.Accounts == nil:
		s.refuse(w, r, http.StatusForbidden, "", "links are signed with a key from the accounts file: start the server with --users")
		return
	}
	var in struct {
		Path    string
		At      int64
		Seconds int64
	}
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxLogin)).Decode(&in); err != nil || in.At < 0 || in.Seconds < 0 {
		s.refuse(w, r, http.StatusBadRequest, "", `send {"path": PATH, "at": REVISION, "seconds": LIFE}`)
		return
	}
	life := time.Duration(min(in.Seconds, int64(maxLinkLife/time.Second))) * time.Second
	if life == 0 {
		life = defaultLink
	}
	expires := s.options.Now().Add(life).UTC().Truncate(time.Second)
	text, err := s.options.Accounts.Sign(&accounts.Link{Root: g.Path(strings.Trim(in.Path, "/")), At: in.At, Database: s.options.Name, Expires: expires, Made: s.options.Now()})
	if err != nil {
		s.options.Logger.Error("a link cannot be signed", "error", err)
		s.refuse(w, r, http.StatusInternalServerError, "", "the link cannot be signed; the server's log says why")
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusCreated)
	_ = json.NewEncoder(w).Encode(map[string]any{"path": s.prefix + linkPath + text + "/", "expires": expires}) // fails only if the client is gone
}
