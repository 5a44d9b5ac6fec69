// Package latest says which requests must see all that other machines have committed to a live database.
package latest

import (
	"net/http"
	"slices"
)

// IsNeeded reports whether a request may write, or has a condition.
func IsNeeded(r *http.Request) bool {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, "PROPFIND":
		conditions := []string{"If", "If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since", "If-Range"}
		return slices.ContainsFunc(conditions, func(name string) bool { return r.Header[name] != nil })
	}
	return true
}
