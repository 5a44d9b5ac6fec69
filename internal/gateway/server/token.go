package server

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/stardustdb/stardust/internal/gateway/grant"
)

// TokenParameter is the query parameter of a login address. A browser that opens a page of a [Server] with
// [Options.Token] in that parameter gets a session, and is sent on to the same address without it.
const TokenParameter = "token"

var (
	errNoToken    = errors.New("send this server's token, as a password or as Authorization: Bearer TOKEN; the server says at its start where the token is")
	errWrongToken = errors.New("that is not this server's token")
)

// fullAccess is the credential of whoever may use a site without accounts.
func fullAccess(time.Time) *grant.Grant { return &grant.Grant{Write: true} }

// hasToken reports whether the site's token takes the place of accounts.
func (s *Site) hasToken() bool { return s.options.Accounts == nil && s.options.Token != "" }

// isOpen reports whether the site lets everybody in.
func (s *Site) isOpen() bool { return s.options.Accounts == nil && s.options.Token == "" }

// tokenCredential returns the credential of whoever knows the site's token.
func (s *Site) tokenCredential(secret string) (credential, error) {
	got, want := sha256.Sum256([]byte(secret)), sha256.Sum256([]byte(s.options.Token)) // equal lengths hide the token's
	if subtle.ConstantTimeCompare(got[:], want[:]) != 1 {
		return nil, errWrongToken
	}
	return fullAccess, nil
}

// isLoginAddress reports whether a request asks for the server's first page, or a site's, with a token.
func (s *Server) isLoginAddress(r *http.Request) bool {
	return r.Method == http.MethodGet && r.URL.Query().Has(TokenParameter) && slices.ContainsFunc(s.sites, func(site *Site) bool {
		return site.hasToken() && (r.URL.Path == site.base+"/" || r.URL.Path == site.prefix+"/")
	})
}

// serveLoginAddress starts a session at each site whose token the address has. The redirect takes the token out of
// the browser's address bar. After a wrong token, the page asks for the right one.
func (s *Server) serveLoginAddress(w http.ResponseWriter, r *http.Request) {
	for _, site := range s.sites {
		if c, err := site.tokenCredential(r.URL.Query().Get(TokenParameter)); site.hasToken() && err == nil {
			site.startSession(w, r, c)
		}
	}
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Referrer-Policy", "no-referrer")
	http.Redirect(w, r, r.URL.EscapedPath(), http.StatusSeeOther)
}
