package webdav

import (
	"errors"
	"net/http"
	"net/url"
	"path"
	"strings"
)

// errWithin says that a copy or move would never end, or remove its own source.
var errWithin = errors.New("a directory cannot be copied or moved into itself, nor over one that it is in")

var (
	errElsewhere = errors.New("the URL is not of this WebDAV server")
	errDots      = errors.New(`a path cannot have "." or ".." as a name`)
)

// nameOf returns the name that the path of a URL stands for.
func (h *Handler) nameOf(urlPath string) (string, error) {
	name, ok := strings.CutPrefix(urlPath, h.options.Prefix)
	switch {
	case !ok || name != "" && name[0] != '/' && !strings.HasSuffix(h.options.Prefix, "/"):
		return "", errElsewhere
	case strings.Contains("/"+name+"/", "/../"), strings.Contains("/"+name+"/", "/./"):
		return name, errDots
	}
	return name, nil
}

// namesOf returns the name of a request and, for a copy or move, that of its destination. An
// error comes with its status.
func (h *Handler) namesOf(r *http.Request) (name, destination string, status int, err error) {
	switch name, err = h.nameOf(r.URL.Path); {
	case errors.Is(err, errElsewhere):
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
	case errors.Is(err, errElsewhere), to.Host != "" && to.Host != r.Host:
		return "", "", http.StatusBadGateway, errElsewhere
	case !apart(r, name, destination):
		return "", "", http.StatusForbidden, errWithin
	}
	return name, destination, http.StatusConflict, err
}

// apart reports whether a copy or move is not between a directory and its contents. The protocol's
// library copies a directory into itself until the client disconnects, and removes the
// old destination before it moves anything there, the source with it.
func apart(r *http.Request, from, to string) bool {
	withSlashes := func(name string) string { return strings.TrimSuffix(path.Clean("/"+name), "/") + "/" }
	source, destination := withSlashes(from), withSlashes(to)
	if source != destination && r.Method == "COPY" && r.Header.Get("Depth") == "0" && strings.HasPrefix(destination, source) {
		return true // of the directory alone
	}
	return !strings.HasPrefix(destination, source) && !strings.HasPrefix(source, destination)
}
