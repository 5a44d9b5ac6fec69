package server

import (
	"crypto/rand"
	"encoding/json"
	"net/http"
	"sync"
	"time"

	"github.com/stardustdb/stardust/gateway/grant"
)

const (
	cookieName  = "stardust_session"
	sessionLife = 12 * time.Hour
	maxSessions = 10_000
	maxLogin    = 4 << 10 // bytes of a login's document
)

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
	cookie, err := r.Cookie(cookieName)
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
	if cookie, err := r.Cookie(cookieName); err == nil {
		s.mu.Lock()
		delete(s.byID, cookie.Value)
		s.mu.Unlock()
	}
}

// serveSession logs in and out.
func (s *Site) serveSession(w http.ResponseWriter, r *http.Request) {
	cookie := &http.Cookie{
		Name: cookieName, Path: s.prefix + "/", HttpOnly: true, Secure: s.options.Secure,
		SameSite: http.SameSiteStrictMode, MaxAge: -1,
	}
	switch {
	case s.logins == nil:
		s.refuse(w, r, http.StatusNotFound, "", "this server has no users")
	case r.Method == http.MethodDelete:
		s.sessions.end(r)
		http.SetCookie(w, cookie)
		w.WriteHeader(http.StatusNoContent)
	case r.Method == http.MethodPost:
		user, ok := s.logIn(w, r)
		if !ok {
			return
		}
		cookie.Value, cookie.MaxAge = s.sessions.start(user, s.options.Now()), int(sessionLife/time.Second)
		http.SetCookie(w, cookie)
		w.WriteHeader(http.StatusNoContent)
	default:
		w.Header().Set("Allow", "POST, DELETE")
		s.refuse(w, r, http.StatusMethodNotAllowed, "", "use POST to log in and DELETE to log out")
	}
}

func (s *Site) logIn(w http.ResponseWriter, r *http.Request) (user credential, ok bool) {
	var in struct{ User, Password string }
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxLogin)).Decode(&in); err != nil {
		s.refuse(w, r, http.StatusBadRequest, "", `send {"user": NAME, "password": PASSWORD}`)
		return nil, false
	}
	// Never by a token: the session would have the rights of the user of its name.
	user, err := s.password(r, in.User, in.Password, s.options.Now())
	if err != nil {
		s.refuseLogin(w, r, err)
		return nil, false
	}
	noteOf(r.Context()).user = in.User
	return user, true
}
