package server

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/gateway/web"
)

// refuse answers with a problem document, or with a page if a browser asks for one.
func (s *Site) refuse(w http.ResponseWriter, r *http.Request, status int, code, message string) {
	if s.page != nil && status != http.StatusUnauthorized && r.Method == http.MethodGet && strings.HasPrefix(r.Header.Get("Accept"), "text/html") {
		web.Notice(w, s.prefix, status, message)
		return
	}
	word := stardust.StatusUnavailable
	switch status {
	case http.StatusNotFound:
		word = stardust.StatusNotFound
	case http.StatusBadRequest, http.StatusMethodNotAllowed:
		word = stardust.StatusInvalidArgument
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]string{ // fails only if the client is gone
		"status": word.String(), "code": code, "message": message,
		"type": "about:blank", "title": http.StatusText(status), "detail": message,
	})
}

// credential returns what a token, password or session grants at a time, nil for nothing.
type credential func(now time.Time) *grant.Grant

// authenticate returns what a request may do, and the credential that says so. It answers
// and returns nil when the sender may not use the site.
func (s *Site) authenticate(w http.ResponseWriter, r *http.Request) (*grant.Grant, credential) {
	now := s.options.Now()
	c, err := s.credential(r, now)
	if c != nil {
		if g := c(now); g != nil {
			return g, c
		}
	}
	if s.asksForBasic(r) {
		w.Header().Set("WWW-Authenticate", `Basic realm="Stardust", charset="UTF-8"`)
	} else if s.hasToken() {
		w.Header().Set("WWW-Authenticate", `Bearer realm="Stardust"`) // tells the page to ask for no name
	}
	if s.hasToken() {
		err = cmp.Or(err, errNoToken)
	}
	s.refuseLogin(w, r, cmp.Or(err, errNoCredential))
	return nil, nil
}

// asksForBasic reports whether a refused request gets the usual challenge. The page asks for the password itself, also when
// one of its pictures is refused, and a password would not count beside its cookie.
func (s *Site) asksForBasic(r *http.Request) bool {
	destination := r.Header.Get("Sec-Fetch-Dest")
	isOfPage := destination != "" && destination != "document" && !strings.HasPrefix(r.URL.Path, s.prefix+davPath)
	return !isOfPage && s.sessionID(r) == ""
}

// Why a request is not authenticated.
var (
	errNoCredential = errors.New("log in, or send a token: Authorization: Bearer TOKEN")
	errPassword     = errors.New("wrong user name or password")
	errToken        = errors.New("there is no such token")
	errRevoked      = errors.New("the user, token or session is no longer valid")
	errGuessing     = errors.New("too many wrong passwords came from this address: try again in a minute")
)

func (s *Site) refuseLogin(w http.ResponseWriter, r *http.Request, why error) {
	if errors.Is(why, errGuessing) {
		w.Header().Set("Retry-After", "60")
		s.refuse(w, r, http.StatusTooManyRequests, "too_many_failures", why.Error())
		return
	}
	s.refuse(w, r, http.StatusUnauthorized, "unauthenticated", why.Error())
}

// credential returns the credential that a request brings, nil if it has none.
func (s *Site) credential(r *http.Request, now time.Time) (credential, error) {
	if s.isOpen() || s.hasToken() && isOverUnixSocket(r) && !requestInfoOf(r.Context()).forwarded {
		return fullAccess, nil
	}
	header := r.Header.Get("Authorization")
	// WebDAV clients know only passwords, and may send a token as one.
	name, secret, basic := r.BasicAuth()
	// A browser keeps sending a password that it was once given, so the page's cookie overrides that, also once its session has ended.
	if id := s.sessionID(r); header == "" || basic && id != "" {
		return s.sessions.find(id), nil
	}
	if bearer, ok := strings.CutPrefix(header, "Bearer "); ok {
		secret = bearer
	}
	if s.hasToken() {
		return s.tokenCredential(secret)
	}
	// Tokens cannot be guessed, so a right one is never locked out, and a wrong one locks nobody out.
	token := func(now time.Time) *grant.Grant { return s.options.Accounts.CheckToken(secret, now) }
	if g := token(now); g != nil && (!basic || g.Name == name) {
		return token, nil
	}
	if basic {
		return s.passwordCredential(r, name, secret, now)
	}
	return nil, errToken
}

// passwordCredential returns the credential of a user with a password.
func (s *Site) passwordCredential(r *http.Request, name, password string, now time.Time) (credential, error) {
	defer s.failures.awaitTurn(clientKey(r))()
	if err := s.failures.recordAttempt(clientKey(r), now, nil); err != nil {
		return nil, err
	}
	c := s.logins.Current(name, now) // before the check, so that a change of password meanwhile ends the credential
	g, err := s.logins.Check(r.Context(), name, password, now)
	if err != nil && r.Context().Err() == nil {
		s.options.Logger.Error("cannot check password", "user", name, "error", err)
	}
	if g == nil && accounts.HasTokenForm(password) { // such as an outdated token in a WebDAV client
		return nil, errPassword
	}
	if g == nil {
		return nil, s.failures.recordAttempt(clientKey(r), now, errPassword)
	}
	return c, nil
}

// revocableBody fails once its sender has lost the grant. Otherwise a slow upload could be
// kept open, and commit long after the revocation.
type revocableBody struct {
	io.ReadCloser
	holds func() bool
}

func (b revocableBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if !b.holds() {
		return 0, errRevoked
	}
	return n, err
}

// clientKey returns the key under which the failed logins of a request's sender are counted.
func clientKey(r *http.Request) string {
	return limitKey(cmp.Or(requestInfoOf(r.Context()).client, peerAddress(r)))
}

// The number of failed attempts allowed per address per minute.
const (
	maxFailures  = 20
	failureSpan  = time.Minute
	maxAddresses = 10_000
)

// loginFailures counts wrong passwords by address.
type loginFailures struct {
	mu    sync.Mutex
	since time.Time
	count map[string]int
	lines map[string]*loginQueue
}

// loginQueue is the queue of password checks from one address.
type loginQueue struct {
	first  sync.Mutex
	length int // guarded by loginFailures.mu
}

func newLoginFailures() *loginFailures {
	return &loginFailures{count: map[string]int{}, lines: map[string]*loginQueue{}}
}

// awaitTurn waits until no other password from an address is being checked: guesses that are sent
// together would otherwise all be tried before the first is counted.
func (f *loginFailures) awaitTurn(from string) (done func()) {
	f.mu.Lock()
	l := cmp.Or(f.lines[from], &loginQueue{})
	f.lines[from] = l
	l.length++
	f.mu.Unlock()
	l.first.Lock()
	return func() {
		l.first.Unlock()
		f.mu.Lock()
		defer f.mu.Unlock()
		if l.length--; l.length == 0 {
			delete(f.lines, from)
		}
	}
}

// recordAttempt counts a failed login, and returns its error. Once an address has too many failures it returns errGuessing
// instead, even for the right password.
func (f *loginFailures) recordAttempt(from string, now time.Time, wrong error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now.Sub(f.since) > failureSpan {
		f.since = now
		clear(f.count)
	}
	if f.count[from] >= maxFailures {
		return errGuessing
	}
	if wrong == nil {
		return nil
	}
	if f.count[from] == 0 && len(f.count) >= maxAddresses {
		for other := range f.count { // refusing newcomers instead would lock everybody out
			delete(f.count, other)
			break
		}
	}
	f.count[from]++
	return wrong
}
