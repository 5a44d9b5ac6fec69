package api

import (
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust/gateway/accounts"
)

// Site is the server around a handler; package server provides it. With one, the handler
// also serves logins and share links, and describes the server's own routes.
type Site struct {
	// Accounts keeps the links; without it there are none.
	Accounts *accounts.File
	// Working returns those of some stored links whose targets are still there. Nil means all.
	Working func([]accounts.Link) []accounts.Link
	// Database is the database's name, where the server has several.
	Database string
	// Base is what the server's paths begin with, and Prefix what precedes the handler's.
	// Neither ends in a slash.
	Base, Prefix string
	// Now is the clock. It must be set.
	Now func() time.Time
	// LogIn and LogOut answer the requests that begin and end a session. They must be set.
	LogIn  func(w http.ResponseWriter, r *http.Request, login Login)
	LogOut http.HandlerFunc
}

// Login is the request for a session.
type Login struct {
	User     string `json:"user"`
	Password string `json:"password"`
}

// SessionPath is where sessions begin and end. Its requests need no grant.
const SessionPath = "/v1/session"

func (h *Handler) addSite(site *Site) {
	if site.Prefix != "" {
		h.Document().Servers = []*huma.Server{{URL: site.Prefix}}
	}
	h.addSessions(site)
	h.addShares()
	for _, version := range []string{"", "-3.0"} {
		for _, format := range []string{"json", "yaml"} {
			id := "openapi" + strings.ReplaceAll(version, ".", "") + "-" + format
			h.Document().AddOperation(h.textOperation(id, openAPIPath+version+"."+format, "application/openapi+"+format, "Describe this interface."))
		}
	}
	for _, route := range [][2]string{
		{"healthz", "Say that the process is alive."},
		{"readyz", "Say whether the server takes requests."},
		{"metrics", "Read Prometheus metrics; the caller must have access to the whole database."},
	} {
		op := h.textOperation(route[0], "/"+route[0], "text/plain", route[1])
		if site.Prefix != site.Base {
			op.Servers = []*huma.Server{{URL: site.Base + "/"}}
		}
		h.Document().AddOperation(op)
	}
}

// textOperation describes a GET that huma or the server answers.
func (h *Handler) textOperation(id, path, contentType, summary string) *huma.Operation {
	responses := h.responses(nil, "200")
	responses["200"].Content = map[string]*huma.MediaType{contentType: {}}
	return &huma.Operation{OperationID: id, Method: http.MethodGet, Path: path, Tags: []string{"server"}, Summary: summary, Responses: responses}
}

func (h *Handler) addSessions(site *Site) {
	schema := h.schema(Login{})
	h.describe(huma.Operation{
		OperationID: "session-begin", Method: http.MethodPost, Path: SessionPath, Tags: []string{"access"},
		Summary:     "Log in with a password.",
		Description: "The cookie in the answer stands for the user for twelve hours.",
		RequestBody: jsonBody(schema), Responses: h.headerResponses("204", "Set-Cookie"),
	}, func(w http.ResponseWriter, r *http.Request) {
		var login Login
		if err := h.readSmall(w, r, schema, &login); err != nil {
			writeProblem(w, r, err)
			return
		}
		site.LogIn(w, r, login)
	})
	h.describe(huma.Operation{
		OperationID: "session-end", Method: http.MethodDelete, Path: SessionPath, Tags: []string{"access"},
		Summary: "Log out.", Responses: h.responses(nil, "204"),
	}, site.LogOut)
}
