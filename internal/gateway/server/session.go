package server

import (
	"crypto/rand"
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

// cookieName returns the name of the session's cookie. Browsers share cookies among the ports of a host, so
// with one name, a login at one server would end the session at another.
func cookieName(r *http.Request) string {
	const name = "stardust_session"
	_, port, _ := net.SplitHostPort(r.Host)
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return name
	}
	return name + "_" + port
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

// find returns the credential of a request's cookie, nil if it has none.
func (s *sessions) find(r *http.Request) credential {
	cookie, err := r.Cookie(cookieName(r))
	if err != nil {
		return nil
	}
	return func(now time.Time) *grant.Grant {
		s.mu.Lock()
		one, ok := s.byID[cookie.Value]
		s.mu.Unlock()
		if !ok || now.After(one.expires) {
			return nil
		}
		return one.user(now)
	}
}

func (s *sessions) end(r *http.Request) {
	if cookie, err := r.Cookie(cookieName(r)); err == nil {
		s.mu.Lock()
		delete(s.byID, cookie.Value)
		s.mu.Unlock()
	}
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
	s.sessions.end(r)
	s.setCookie(w, r, "", -1)
	w.WriteHeader(http.StatusNoContent)
}

func (s *Site) setCookie(w http.ResponseWriter, r *http.Request, value string, seconds int) {
	http.SetCookie(w, &http.Cookie{
		Name: cookieName(r), Value: value, MaxAge: seconds, Path: s.prefix + "/",
		HttpOnly: true, Secure: s.options.Secure || forwardedTLS(r), SameSite: http.SameSiteStrictMode,
	})
}
