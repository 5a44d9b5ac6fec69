package webdav

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/webdav"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/internal/base/status"
	"github.com/stardustdb/stardust/internal/nodes"
)

var errIfFails = errors.New("the header If does not hold: the lock has ended, or the file has changed")

// lockPath converts a name in a request to the path from the database's root, by which locks are kept.
func (f *fileSystem) lockPath(name string) string { return path.Join("/", f.grant.Path(name)) }

// href returns the URL of a locked path. A path outside the grant becomes the grant's top.
func (f *fileSystem) href(lockPath string) string {
	name, _ := f.grant.Relative(lockPath)
	return escape((&url.URL{Path: f.handler.options.Prefix + name}).EscapedPath())
}

// exists reports whether there is a node at a lock path. In doubt it reports true.
func (f *fileSystem) exists(lockPath string) bool {
	_, err := nodes.Resolve(f.tree, lockPath)
	return !errors.Is(err, stardust.StatusNotFound) && !errors.Is(err, stardust.StatusInvalidArgument)
}

// plannedChange returns the paths that a request would change, for the check against locks. It fails
// unless the request's If header holds. Adding or removing a name changes its directory, too.
func (f *fileSystem) plannedChange(r *http.Request, name, destination string) (*pendingChange, error) {
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	c := &pendingChange{user: f.grant.Name, client: fmt.Sprintf("%q %q %q", f.grant.Name, host, r.UserAgent()), exists: f.exists}
	add := func(lockPath string, deep, ofDirectory bool) {
		c.scopes = append(c.scopes, lockScope{lockPath, !deep})
		if ofDirectory {
			c.scopes = append(c.scopes, lockScope{path.Dir(lockPath), true})
		}
	}
	lockPath := f.lockPath(name)
	switch r.Method {
	case http.MethodPut, "MKCOL", "LOCK":
		f.existed = f.exists(lockPath)
		add(lockPath, false, !f.existed)
	case "PROPPATCH":
		add(lockPath, false, false)
	case http.MethodDelete, "MOVE":
		add(lockPath, true, true)
	}
	if destination != "" {
		add(f.lockPath(destination), true, !f.exists(f.lockPath(destination)))
	}
	lists, err := parseIf(strings.Join(r.Header.Values("If"), " "))
	if err != nil || len(lists) == 0 {
		return c, err
	}
	held := f.handler.locks.all()
	for _, list := range lists {
		for _, term := range list.terms {
			c.tokens = append(c.tokens, term.token)
		}
	}
	holds := func(look lookupFunc) bool {
		return slices.ContainsFunc(lists, func(list ifList) bool { return f.ifListHolds(list, name, c, held, look) })
	}
	if !holds(resolverOf(f.tree)) {
		return c, errIfFails
	}
	f.conditions = append(f.conditions, holds)
	return c, nil
}

// ifListHolds evaluates a list of the header If. It looks at a file only for an entity tag, so that a
// commit depends on nothing else.
func (f *fileSystem) ifListHolds(list ifList, own string, c *pendingChange, held []lock, look lookupFunc) bool {
	name, served := own, true
	if list.resource != "" {
		u, err := url.Parse(list.resource)
		if served = err == nil; served {
			name, err = f.handler.nameOf(u.Path)
			served = err == nil
		}
	}
	for _, term := range list.terms {
		var is bool
		if term.token == "" && served {
			record, _ := look(f.grant.Path(name)) // what is missing has no entity tag
			is = record.Entity != 0 && strings.TrimPrefix(term.etag, "W/") == etagOf(record)
		} else if i := slices.IndexFunc(held, func(one lock) bool { return one.Token == term.token }); i >= 0 && served {
			// Clients name the locks of a destination or a directory without their URLs, too.
			is = held[i].covers(f.lockPath(name)) || list.resource == "" && c.touches(held[i].lockScope)
		}
		if is == term.not {
			return false
		}
	}
	return true
}

// refuseChange answers with an error of conditions or locks.
func (f *fileSystem) refuseChange(w http.ResponseWriter, err error) {
	if locked, ok := errors.AsType[*lockedError](err); ok {
		reason := "lock-token-submitted"
		if f.method == "LOCK" {
			reason = "no-conflicting-lock"
		}
		writeXML(w, http.StatusLocked, "error", "<D:"+reason+"><D:href>"+f.href(locked.root)+"</D:href></D:"+reason+">")
		return
	}
	status := http.StatusInternalServerError
	switch {
	case errors.Is(err, errIfHeader):
		status = http.StatusBadRequest
	case errors.Is(err, errIfFails), errors.Is(err, errChangedUnderLock), errors.Is(err, errNoSuchLock) && f.method == "LOCK":
		status = http.StatusPreconditionFailed
	case errors.Is(err, errNoSuchLock):
		status = http.StatusConflict
	case errors.Is(err, errNotHolder):
		status = http.StatusForbidden
	case errors.Is(err, errTooManyLocks):
		status = http.StatusInsufficientStorage
	default:
		f.handler.options.Logger.Error("webdav: cannot save locks", "error", err)
		err = errors.New("the server cannot save its locks")
	}
	http.Error(w, err.Error(), status)
}

// writeXML answers with an element of the namespace DAV:.
func writeXML(w http.ResponseWriter, status int, element, inner string) {
	w.Header().Set("Content-Type", "application/xml; charset=utf-8")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, `<?xml version="1.0" encoding="utf-8"?>`+"\n<D:"+element+` xmlns:D="DAV:">`+inner+"</D:"+element+">") // fails only if the client is gone
}

// copy answers COPY. The protocol's library copies file by file, so it is given one revision to read.
func (f *fileSystem) copy(w http.ResponseWriter, r *http.Request, name, destination string) {
	unpin, err := f.pinSource(name)
	for status.HasCode(err, stardust.CodeForgotten) { // a newer revision has replaced the forgotten one
		unpin, err = f.pinSource(name)
	}
	if err != nil {
		f.refuse(w, "copy", name, err)
		return
	}
	defer unpin()
	f.write(w, r, name, destination)
}

// pinSource makes the latest revision the source of a COPY. Copying a directory may take long, so then it pins that
// revision.
func (f *fileSystem) pinSource(name string) (unpin func(), _ error) {
	now, err := f.handler.db.Snapshot()
	if err != nil {
		return nil, err
	}
	f.source = now.Tree().WithContext(f.ctx)
	top, _ := nodes.Resolve(f.source, f.grant.Path(name)) // the copy meets the same error
	if top.Kind != stardust.KindDirectory {
		return func() {}, nil
	}
	return now.Pin(f.ctx)
}

// write lets the WebDAV library serve a writing request, unless a lock forbids the change. It then
// updates the locks of the changed paths.
func (f *fileSystem) write(w http.ResponseWriter, r *http.Request, name, destination string) {
	h := f.handler
	c, err := f.plannedChange(r, name, destination)
	if err == nil {
		err = h.locks.beginChange(c, nil)
	}
	if err != nil {
		f.refuseChange(w, err)
		return
	}
	defer h.locks.endChange(c)
	if err := f.requireLockedContent(r, c); err != nil {
		f.refuseChange(w, err)
		return
	}
	r.Header.Del("If")
	answer := &statusWriter{ResponseWriter: w, files: f}
	(&webdav.Handler{
		Prefix: h.options.Prefix, FileSystem: f, LockSystem: noLockSystem{},
		Logger: func(r *http.Request, err error) {
			if err != nil {
				h.options.Logger.Debug("webdav", "method", r.Method, "path", r.URL.Path, "error", err)
			}
		},
	}).ServeHTTP(answer, r)
	switch {
	case !answer.succeeded:
	case r.Method == http.MethodDelete:
		err = h.locks.afterRemove(f.lockPath(name))
	case r.Method == "MOVE":
		err = h.locks.afterReplace(f.lockPath(name), f.lockPath(destination), c.client)
	case r.Method == "COPY":
		err = h.locks.afterReplace("", f.lockPath(destination), c.client)
	}
	if err != nil {
		h.options.Logger.Error("webdav: cannot save locks", "error", err)
	}
}

// noLockSystem is a webdav.LockSystem that allows everything, for a request that has passed our own locks. The library's
// lock system does not handle moves and deletes.
type noLockSystem struct{}

func (noLockSystem) Create(time.Time, webdav.LockDetails) (string, error) { return "", nil }
func (noLockSystem) Unlock(time.Time, string) error                       { return nil }

func (noLockSystem) Confirm(time.Time, string, string, ...webdav.Condition) (func(), error) {
	return func() {}, nil
}

func (noLockSystem) Refresh(time.Time, string, time.Duration) (webdav.LockDetails, error) {
	return webdav.LockDetails{}, webdav.ErrNoSuchLock
}

// errNestedCopy says that a copy or move would never end, or remove its own source.
var errNestedCopy = errors.New("a directory cannot be copied or moved into itself, nor over one that it is in")

var (
	errForeignURL = errors.New("the URL is not of this WebDAV server")
	errDots       = errors.New(`a path cannot have "." or ".." as a name`)
)

// nameOf converts the path of a URL to a file's name in the WebDAV file system.
func (h *Handler) nameOf(urlPath string) (string, error) {
	name, ok := strings.CutPrefix(urlPath, h.options.Prefix)
	switch {
	case !ok || name != "" && name[0] != '/' && !strings.HasSuffix(h.options.Prefix, "/"):
		return "", errForeignURL
	case strings.Contains("/"+name+"/", "/../"), strings.Contains("/"+name+"/", "/./"):
		return name, errDots
	}
	return name, nil
}

// namesOf returns the name of a request and, for a copy or move, that of its destination. An
// error comes with its status.
func (h *Handler) namesOf(r *http.Request) (name, destination string, status int, err error) {
	switch name, err = h.nameOf(r.URL.Path); {
	case errors.Is(err, errForeignURL):
		return "", "", http.StatusNotFound, err
	case err != nil:
		return "", "", http.StatusConflict, err // as for other names that the tree refuses
	case r.Method != "COPY" && r.Method != "MOVE":
		return name, "", 0, nil
	}
	to, err := url.Parse(r.Header.Get("Destination"))
	if overwrite := r.Header.Get("Overwrite"); err != nil || to.Path == "" || overwrite != "" && overwrite != "T" && overwrite != "F" {
		return "", "", http.StatusBadRequest, errors.New("the header Destination must be a URL, and Overwrite T or F")
	}
	switch destination, err = h.nameOf(to.Path); {
	case errors.Is(err, errForeignURL), to.Host != "" && to.Host != r.Host:
		return "", "", http.StatusBadGateway, errForeignURL
	case !areDisjoint(r, name, destination):
		return "", "", http.StatusForbidden, errNestedCopy
	}
	return name, destination, http.StatusConflict, err
}

// areDisjoint reports whether a copy or move is not between a directory and its contents. The protocol's
// library copies a directory into itself until the client disconnects, and removes the
// old destination before it moves anything there, the source with it.
func areDisjoint(r *http.Request, from, to string) bool {
	withSlashes := func(name string) string { return strings.TrimSuffix(path.Clean("/"+name), "/") + "/" }
	source, destination := withSlashes(from), withSlashes(to)
	if source != destination && r.Method == "COPY" && r.Header.Get("Depth") == "0" && strings.HasPrefix(destination, source) {
		return true // Depth 0 copies the directory without its contents
	}
	return !strings.HasPrefix(destination, source) && !strings.HasPrefix(source, destination)
}
