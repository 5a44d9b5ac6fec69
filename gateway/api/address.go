package api

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// checkAddress refuses what net/http would silently read as another address: it redirects a
// path with dots to where they lead, and drops the parameters that it cannot decode.
func checkAddress(address *url.URL) error {
	for name := range strings.SplitSeq(address.Path, "/") {
		if name == "." || name == ".." {
			return badRequest(fmt.Sprintf("path: %q is not a name", name))
		}
	}
	if _, err := url.ParseQuery(address.RawQuery); err != nil {
		return badRequest(fmt.Sprintf("query: %.200s", err))
	}
	return nil
}

// checkQuery refuses a parameter that is given with two values, or is neither true nor false.
func checkQuery(query url.Values, parameters []*huma.Param) error {
	for _, p := range parameters {
		if p.In != "query" || p.Schema.Type == "array" {
			continue
		}
		for _, value := range query[p.Name] {
			if value != query.Get(p.Name) {
				return badRequest(p.Name + ": is given more than once")
			}
			if _, err := strconv.ParseBool(value); err != nil && value != "" && p.Schema.Type == "boolean" {
				return badRequest(fmt.Sprintf("%s: %.80q is neither true nor false", p.Name, value))
			}
		}
	}
	return nil
}
