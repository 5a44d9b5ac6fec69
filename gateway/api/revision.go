package api

import (
	"errors"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/stardustdb/stardust"
	"github.com/stardustdb/stardust/history"
)

// revisionName is a revision in a query, as history.Resolve takes it.
type revisionName string

// Schema implements huma.SchemaProvider.
func (revisionName) Schema(huma.Registry) *huma.Schema { return revisionSchema() }

func revisionSchema() *huma.Schema {
	return &huma.Schema{AnyOf: []*huma.Schema{
		integerSchema(0),
		{Type: "string", Description: "A tag, latest, or a time such as 2026-12-26T14:30:05Z; without an offset, in the server's zone."},
	}}
}

// revision returns the number of a revision, zero if none is named. Whether the request may
// see it is for the caller to check. A name that cannot be read gets the given HTTP status.
func (h *Handler) revision(parameter string, name revisionName, refusal int) (int64, error) {
	if name == "" {
		return 0, nil
	}
	number, err := history.Resolve(h.db, string(name), time.Now()) //nolint:forbidigo // the present of whoever asks
	if e, ok := errors.AsType[*stardust.Error](err); ok && e.Status == stardust.StatusInvalidArgument {
		return 0, newProblem(e.Status, "", parameter+": "+e.Message, refusal)
	}
	return number, err
}

// revisionOf is revision for a parameter that huma does not read.
func (h *Handler) revisionOf(r *http.Request, parameter string) (int64, error) {
	return h.revision(parameter, revisionName(r.URL.Query().Get(parameter)), http.StatusBadRequest)
}
