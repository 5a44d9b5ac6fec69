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

// apart refuses a copy or move between a directory and its contents. The protocol's
// library copies a directory into itself until the client disconnects, and removes the
// old destination before it moves anything there, the source with it.
func (h *Handler) apart(r *http.Request) error {
	if r.Method != "COPY" && r.Method != "MOVE" {
		return nil
	}
	to, err := url.Parse(r.Header.Get("Destination"))
	if err != nil {
		return nil // the library refuses it
	}
	place := func(p string) string {
		return strings.TrimSuffix(path.Clean("/"+strings.TrimPrefix(p, h.options.Prefix)), "/") + "/"
	}
	source, destination := place(r.URL.Path), place(to.Path)
	if source != destination && r.Method == "COPY" && r.Header.Get("Depth") == "0" && strings.HasPrefix(destination, source) {
		return nil // of the directory alone
	}
	if strings.HasPrefix(destination, source) || strings.HasPrefix(source, destination) {
		return errWithin
	}
	return nil
}
