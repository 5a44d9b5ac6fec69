package server

import (
	"crypto/rand"
	"encoding/hex"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/api"
	"github.com/stardustdb/stardust/internal/gateway/grant"
)

const (
	sessionLife = 12 * time.Hour
	maxSessions = 10_000
)

// loggedOut is the value of the cookie after a logout. A browser cannot be told to forget a password that it was given for
// Basic authentication, so the cookie says that this password no longer counts. Both last until the browser is closed.
const loggedOut = "none"

// cookieName returns the name of the session's cookie. Browsers share cookies among the ports of a host, and the sites of a
// server get each other's. With one name, a login at one would end the session at another.
func (s *Site) cookieName(r *http.Request) string {
	name := "stardust_session"
	_, port, _ := net.SplitHostPort(r.Host)
	if _, err := strconv.ParseUint(port, 10, 16); err == nil {
		name += "_" + port
	}
	if s.prefix != "" {
		name += "_" + hex.EncodeToString([]byte(s.prefix))
	}
	return name
}

// sessionID returns the value of a request's cookie, which is empty if it has none.
func (s *Site) sessionID(r *http.Request) string {
	cookie, err := r.Cookie(s.cookieName(r))
	if err != nil {
		return ""
	}
	return cookie.Value
}

// session is somebody who is logged in.
type session struct {
	user    credential
	expires time.Time
}

// sessions holds the logins made through the web page. They end with the process.
type sessions struct {
	mu   sync.Mutex
	byID map[string]session
}

func newSessions() *sessions { return &sessions{byID: map[string]session{}} }

func (s *sessions) start(user credential, now time.Time) string {
	id := rand.Text()
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.byID) >= maxSessions {
		for old, one := range s.byID {
			if now.After(one.expires) || len(s.byID) >= maxSessions {
				delete(s.byID, old)
			}
		}
	}
	s.byID[id] = session{user, now.Add(sessionLife)}
	return id
}

// find returns the credential of a session. It grants nothing if there is no such session.
func (s *sessions) find(id string) credential {
	return func(now time.Time) *grant.Grant {
		s.mu.Lock()
		one, ok := s.byID[id]
		s.mu.Unlock()
		if !ok || now.After(one.expires) {
			return nil
		}
		return one.user(now)
	}
}

func (s *sessions) end(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.byID, id)
}

// serveSession hands a request about its session to the API, which calls logIn or logOut.
func (s *Site) serveSession(w http.ResponseWriter, r *http.Request) {
	switch {
	case s.isOpen():
		s.refuse(w, r, http.StatusNotFound, "", "this server has no users")
	case r.Method != http.MethodPost && r.Method != http.MethodDelete:
		w.Header().Set("Allow", "POST, DELETE")
		s.refuse(w, r, http.StatusMethodNotAllowed, "", "use POST to log in and DELETE to log out")
	default:
		s.serve(s.api, w, r, api.SessionPath, &grant.Grant{})
	}
}

func (s *Site) logIn(w http.ResponseWriter, r *http.Request, login api.Login) {
	var user credential
	var err error
	if s.hasToken() {
		user, err = s.tokenCredential(login.Password)
	} else { // never by an account's token: the session would have the rights of the user of its name
		user, err = s.passwordCredential(r, login.User, login.Password, s.options.Now())
	}
	if err != nil {
		s.refuseLogin(w, r, err)
		return
	}
	if !s.hasToken() { // beside a token, the name may be anything, even the token
		requestInfoOf(r.Context()).user = login.User
	}
	s.startSession(w, r, user)
	w.WriteHeader(http.StatusNoContent)
}

func (s *Site) startSession(w http.ResponseWriter, r *http.Request, user credential) {
	s.setCookie(w, r, s.sessions.start(user, s.options.Now()), int(sessionLife/time.Second))
}

func (s *Site) logOut(w http.ResponseWriter, r *http.Request) {
	for _, site := range append([]*Site{s}, s.neighbors...) {
		site.sessions.end(site.sessionID(r))
		site.setCookie(w, r, loggedOut, 0)
	}
	w.WriteHeader(http.StatusNoContent)
}

// setCookie sets the cookie for the whole server, so that a logout at another site learns the session's ID. With zero seconds,
// the cookie lasts until the browser is closed.
func (s *Site) setCookie(w http.ResponseWriter, r *http.Request, value string, seconds int) {
	http.SetCookie(w, &http.Cookie{
		Name: s.cookieName(r), Value: value, MaxAge: seconds, Path: s.base + "/",
		HttpOnly: true, Secure: s.options.Secure || forwardedTLS(r), SameSite: http.SameSiteStrictMode,
	})
}
