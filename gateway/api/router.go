package api

import "net/http"

// router is a ServeMux that remembers its patterns, each of which the OpenAPI document must have.
type router struct {
	http.ServeMux

	patterns []string
}

// HandleFunc adds a route.
func (r *router) HandleFunc(pattern string, serve func(http.ResponseWriter, *http.Request)) {
	r.patterns = append(r.patterns, pattern)
	r.ServeMux.HandleFunc(pattern, serve)
}
