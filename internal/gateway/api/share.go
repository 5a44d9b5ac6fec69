package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/system"
	"github.com/stardustdb/stardust/internal/db/tree"
	"github.com/stardustdb/stardust/internal/gateway/accounts"
	"github.com/stardustdb/stardust/internal/gateway/grant"
	"github.com/stardustdb/stardust/internal/nodes"
)

const (
	sharesPath = "/v1/shares"
	// LinkPath is where the addresses of share links begin, after the site's prefix.
	LinkPath = "/s/"
)

// How long a link lasts, in seconds.
const (
	defaultLinkLife = 7 * 24 * 60 * 60
	maxLinkLife     = 365 * 24 * 60 * 60
)

const codeTooManyLinks = "too_many_links"

// ShareRequest says what a link is to show.
type ShareRequest struct {
	Seen

	Path    string `json:"path" doc:"The path of a file or directory; empty for the root."`
	At      int64  `json:"at,omitempty" minimum:"0" doc:"Show it as it was at this revision; 0 follows its changes."`
	Seconds int64  `json:"seconds,omitempty" minimum:"0" doc:"How long the link works: a week by default, and a year at most."`
}

// Share describes a link, without its secret.
type Share struct {
	ID      string    `json:"id" doc:"What revokes it."`
	Target  string    `json:"target" doc:"The path of what it shows. It begins with a slash."`
	At      int64     `json:"at,omitempty" doc:"The only revision that it shows."`
	Maker   string    `json:"maker,omitempty" doc:"The user or token that made it; absent for the command line."`
	Made    time.Time `json:"made"`
	Expires time.Time `json:"expires"`
}

// NewShare is a link that was just made.
type NewShare struct {
	Share
	Path string `json:"path" doc:"The link's address on this server. It is a secret, and is told only once."`
}

func (h *Handler) addShareRoutes() {
	schema := h.schema(ShareRequest{})
	h.addRawRoute(huma.Operation{
		OperationID: "share-make", Method: http.MethodPost, Path: sharesPath, Tags: []string{"access"},
		Summary:     "Make a link that lets anyone read a file or directory.",
		Description: "The link ends when it expires or is revoked, with its maker's account, and when what it shows is deleted. One that follows changes also ends when that is moved.",
		RequestBody: jsonBody(schema), Responses: h.responses(h.schema(NewShare{}), "201"),
	}, func(w http.ResponseWriter, r *http.Request) {
		made, err := h.createShare(w, r, schema)
		if err != nil {
			writeProblem(w, r, err)
			return
		}
		writeValue(w, r, http.StatusCreated, made)
	})
	h.addRawRoute(huma.Operation{
		OperationID: "shares-list", Method: http.MethodGet, Path: sharesPath, Tags: []string{"access"},
		Summary:     "List the links that work, the oldest first.",
		Description: "A caller who may write to the whole database sees all of them, and others their own.",
		Responses:   h.responses(h.schema([]Share{}), "200"),
	}, serveUncached(h.listShares))
	h.addRawRoute(huma.Operation{
		OperationID: "share-revoke", Method: http.MethodDelete, Path: sharesPath + "/{id}", Tags: []string{"access"},
		Summary:    "Revoke a link that the caller may list.",
		Parameters: []*huma.Param{{Name: "id", In: "path", Required: true, Schema: &huma.Schema{Type: "string"}}},
		Responses:  h.responses(nil, "204"),
	}, func(w http.ResponseWriter, r *http.Request) {
		if err := h.revokeShare(r); err != nil {
			writeProblem(w, r, err)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	})
}

// checkMayShare refuses a request that has no account.
func (h *Handler) checkMayShare(ctx context.Context) error {
	switch g := grant.From(ctx); {
	case h.options.Site.Accounts == nil:
		return newProblem(stardust.StatusUnavailable, "", "links are kept in the accounts file: start the server with --users", http.StatusForbidden)
	case g.Name == "" || isShareLinkRequest(ctx):
		return newProblem(stardust.StatusUnavailable, codeForbidden, "only users and tokens have links", http.StatusForbidden)
	}
	return nil
}

func (h *Handler) createShare(w http.ResponseWriter, r *http.Request, schema *huma.Schema) (*NewShare, error) {
	ctx, site := r.Context(), h.options.Site
	if err := h.checkMayShare(ctx); err != nil {
		return nil, err
	}
	var in ShareRequest
	if err := h.readSmallJSON(w, r, schema, &in); err != nil {
		return nil, err
	}
	if in.At < 0 || in.Seconds < 0 {
		return nil, badRequest("at, seconds: cannot be negative")
	}
	latest, err := h.db.Snapshot()
	if err != nil {
		return nil, err
	}
	view, err := h.objectsAt(ctx, in.At)
	if err != nil {
		return nil, err
	}
	g := grant.From(ctx)
	path := g.Path(trimSlashes(in.Path))
	record, err := nodes.Resolve(stardust.Tree(view), path)
	if in.At == 0 { // after the lookup, so that the link's entity is the one that was seen
		err = cmp.Or(h.requireUnchanged(ctx, in.claims(ctx, tree.NodeOnly, in.Path)), err)
	}
	if err != nil {
		return nil, err
	}
	now, life := site.Now().UTC(), time.Duration(min(cmp.Or(in.Seconds, defaultLinkLife), maxLinkLife))*time.Second
	link := &accounts.Link{
		Root: path, Entity: record.Entity, At: in.At, Revision: latest.Revision(), Database: site.Database,
		Made: now, Expires: now.Add(life).Truncate(time.Second), Maker: g.Name, MakerAccount: g.Account,
	}
	if link.DatabaseID, err = site.databaseID(); err != nil {
		return nil, err
	}
	text, err := site.Accounts.AddLink(link)
	switch {
	case errors.Is(err, accounts.ErrTooManyLinks):
		return nil, newProblem(stardust.StatusUnavailable, codeTooManyLinks, err.Error(), http.StatusTooManyRequests)
	case errors.Is(err, accounts.ErrLink):
		return nil, newProblem(stardust.StatusUnavailable, codeForbidden, "this user or token may no longer read it", http.StatusForbidden)
	case err != nil:
		return nil, explainReadOnlyAccounts(err)
	}
	return &NewShare{newShare(g, link), site.Prefix + LinkPath + text + "/"}, nil
}

func (s *Site) databaseID() (string, error) {
	if s.DatabaseID == nil {
		return "", nil
	}
	return s.DatabaseID()
}

func newShare(g *grant.Grant, l *accounts.Link) Share {
	target, _ := g.Relative(l.Root)
	return Share{ID: l.ID, Target: target, At: l.At, Maker: l.Maker, Made: l.Made.UTC(), Expires: l.Expires.UTC()}
}

// managedLinks returns the links that a request may list and revoke, also those that have ended.
func (h *Handler) managedLinks(ctx context.Context) ([]accounts.Link, error) {
	if err := h.checkMayShare(ctx); err != nil {
		return nil, err
	}
	g, site := grant.From(ctx), h.options.Site
	databaseID, err := site.databaseID()
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(site.Accounts.AllLinks(site.Now()), func(link accounts.Link) bool {
		managed := link.MadeBy(g) || g.Write && !g.Bounded()
		return link.Database != site.Database || !link.IsFor(databaseID) || !managed
	}), nil
}

func (h *Handler) listShares(r *http.Request) ([]Share, error) {
	links, err := h.managedLinks(r.Context())
	if err != nil {
		return nil, err
	}
	links = slices.DeleteFunc(links, func(link accounts.Link) bool { return link.Ended })
	if working := h.options.Site.Working; working != nil {
		links = working(links)
	}
	list := make([]Share, len(links))
	for i := range links {
		list[i] = newShare(grant.From(r.Context()), &links[i])
	}
	return list, nil
}

func (h *Handler) revokeShare(r *http.Request) error {
	links, err := h.managedLinks(r.Context())
	if err != nil {
		return err
	}
	id, err := r.PathValue("id"), accounts.ErrLink
	if slices.ContainsFunc(links, func(link accounts.Link) bool { return link.ID == id }) {
		err = h.options.Site.Accounts.RevokeLink(id)
	}
	if errors.Is(err, accounts.ErrLink) {
		return newProblem(stardust.StatusNotFound, "", "id: there is no such link; GET "+sharesPath+" lists them", http.StatusNotFound)
	}
	return explainReadOnlyAccounts(err)
}

// explainReadOnlyAccounts explains that links cannot be stored, if err says that the accounts file is read-only. It returns other
// errors, and nil, unchanged.
func explainReadOnlyAccounts(err error) error {
	if !system.IsReadOnly(err) {
		return err
	}
	return &stardust.Error{
		Status: stardust.StatusUnavailable, Code: stardust.CodeReadOnly, Err: err,
		Message: "links are kept in the accounts file, and the server may not write to its directory",
	}
}
